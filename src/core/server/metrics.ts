import { sampledGroups } from '../cluster/coordinator/usage.ts';
import type { MetadataImage } from '../cluster/metadata/image.ts';
import { gauge } from '../platform/metrics/declare.ts';
import type { HttpResponse, Meter, Sample } from '../platform/ports.ts';
import { CLUSTER_NAME } from '../protocol/access/access.ts';
import { countOffsets } from '../protocol/recovery/offset-gaps.ts';
import type { ReplicaManager } from '../storage/replication/replica-manager.ts';
import type { HttpCall, HttpRoute } from '../transport/http/http-router.ts';
import type { HttpAccess } from './apis/auth/http-access.ts';

export const SERVER_METRICS = {
  ready: gauge('odradek_ready', {
    help: '1 if the node is ready to serve requests, otherwise 0; /readyz reports what it is waiting for',
    worry: 'it stays 0',
  }),
  erasureOverdue: gauge('odradek_erasure_overdue', {
    help: 'Partitions and other stores of this node that may hold deleted data after erasureDeadlineMs; the log names them, with the reason',
    worry: 'it is above 0',
  }),
  settingDiffers: gauge('odradek_setting_differing_nodes', {
    labels: ['setting'],
    help: 'Nodes whose value of a config key that must agree differs from that of this node; absent while all agree. The log and "odradek cluster describe" show the values',
    worry: 'it is above 0 outside a rolling restart',
  }),
  memoryBudget: gauge('odradek_memory_budget_bytes', {
    labels: ['kind'],
    help: 'Memory from which the node derives its limits: its part of the container or machine (total), and the V8 heap limit (heap)',
  }),
  memoryShare: gauge('odradek_memory_share_bytes', {
    labels: ['limit'],
    help: 'Memory that the effective value of a config key allows',
  }),
  placeholders: gauge('odradek_config_placeholders', {
    help: 'Keys of the config file for which the node uses or accepts the text of a placeholder instead of its variable, as builds before 1.0.0 did',
    worry: 'it stays above 0 after an upgrade; the log names the keys',
  }),
  controllerId: gauge('odradek_controller_id', {
    help: 'The node id of the active controller as known to this node, or -1 if there is none',
    worry: 'nodes disagree, or it stays -1',
  }),
  fenced: gauge('odradek_broker_fenced', {
    help: '1 if this broker is fenced and serves no partitions, because it is starting or its controller session has expired',
    worry: 'it stays 1',
  }),
  peerUnreachable: gauge('odradek_peer_unreachable', {
    labels: ['peer', 'step'],
    help: "1 for each live peer that this node's probes fail to reach, with the step that fails",
    worry: 'it is present: a firewall, an MTU mismatch, DNS or a certificate breaks the link',
  }),
  clockSkew: gauge('odradek_clock_skew_seconds', {
    help: "How far this machine's clock is ahead of the time that the cluster uses. It is 0 within 5 seconds, and negative if the clock is behind",
    worry:
      'it is not 0: the node uses the time of the majority, but a second wrong clock could outvote the right one',
  }),
  clockAgreed: gauge('odradek_clock_agreed', {
    help: '1 if a majority of the voters supports the time that this node uses',
    worry: 'it is 0 for 15 minutes: nothing expires on this node',
  }),
  groupLag: gauge('odradek_group_lag_records', {
    labels: ['group', 'topic', 'partition'],
    help: "Consumer lag: records between a group's committed offset and the high watermark. Each partition's leader reports it, and includes at most 10,000 empty groups",
    worry: 'it keeps growing',
  }),
} as const;

/**
 * Samples the lag of every group in the partitions that this node leads. Every node knows all committed
 * offsets from its image, but only the leader of a partition knows its high watermark. So each lag is
 * reported exactly once.
 */
export function sampleGroupLag(image: MetadataImage, replicas: ReplicaManager, sample: Sample): void {
  for (const group of sampledGroups(image)) {
    for (const [topicId, offsets] of group.offsets) {
      for (const [partition, { offset }] of offsets) {
        const replica = replicas.partition(topicId, partition);
        if (!replica?.led || !replica.log) continue;
        const { highWatermark, logStartOffset } = replica.log;
        // Records already deleted by retention do not count as lag.
        const lag = countOffsets(replica.assignment.gaps, Math.max(offset, logStartOffset), highWatermark);
        sample(SERVER_METRICS.groupLag, lag, group.id, replica.assignment.topicName, String(partition));
      }
    }
  }
}

/**
 * Serves `/metrics` to callers authorized to describe the cluster. Without a meter, the route does not exist.
 */
export function metricsRoutes(meter: Meter | undefined, access: HttpAccess): HttpRoute[] {
  if (!meter) return [];
  const handle = async (call: HttpCall): Promise<HttpResponse> => {
    const rejection = await access.rejection(call, 'describe', 'cluster', CLUSTER_NAME);
    return rejection ?? { status: 200, ...(await meter.scrape()) };
  };
  return [{ method: 'GET', path: '/metrics', handle }];
}
