/** Assembles the server side of queues: the scheduler of delayed records, job tracking, and the share partitions. */

import type { Erasure } from '../platform/erasure.ts';
import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Platform } from '../platform/ports.ts';
import { Metadata } from '../protocol/messages/metadata.ts';
import { DiscardShareRecords } from '../protocol/messages/share-records.ts';
import { WriteShareState } from '../protocol/messages/write-share-state.ts';
import { checkAdd } from '../queues/jobs/command-checks.ts';
import { JobTracker } from '../queues/jobs/tracker.ts';
import { Scheduler } from '../queues/scheduler/scheduler.ts';
import { FormerLeaders } from '../queues/share/former-leaders.ts';
import { ShareMover } from '../queues/share/mover.ts';
import { ShareRetention } from '../queues/share/retention.ts';
import { ShareService } from '../queues/share/service.ts';
import { StateWriter } from '../queues/share/state-writer.ts';
import type { LogDirectory } from '../storage/log/log-directory.ts';
import type { ReplicaManager } from '../storage/replication/replica-manager.ts';
import type { MetadataCatchUp } from './apis/metadata-catch-up.ts';
import type { NodeConfig } from './config/config.ts';
import { CopyEraser } from './copies/copy-eraser.ts';
import type { BrokerLifecycle } from './membership/broker-lifecycle.ts';
import type { MetadataStore } from './membership/metadata-store.ts';
import type { NodeService } from './node-service.ts';
import type { ControllerLink } from './peers/controller-link.ts';
import type { NodeSender } from './peers/node-sender.ts';

const PEER_TIMEOUT_MS = 3000;

/** The public members of the node. */
interface Node {
  readonly config: NodeConfig;
  readonly platform: Pick<Platform, 'disk'>;
  readonly erasure: Erasure | undefined;
  readonly store: MetadataStore;
  readonly logs: LogDirectory;
  readonly replicas: ReplicaManager;
}

/** The private members of the node. */
interface Parts {
  readonly ports: Pick<Platform, 'clock' | 'timers' | 'random' | 'crash' | 'logger'> & {
    readonly meter: Platform['meter'];
  };
  readonly sender: NodeSender;
  readonly link: ControllerLink;
  readonly lifecycle: BrokerLifecycle;
  readonly catchUp: Pick<MetadataCatchUp, 'confirm'>;
}

export function createQueues(
  { config, store, logs, replicas, platform, erasure }: Node,
  { ports, sender, link, lifecycle, catchUp }: Parts,
): {
  readonly scheduler: Scheduler;
  readonly jobs: JobTracker;
  readonly shares: ShareService;
  readonly services: readonly NodeService[];
} {
  const image = () => store.image;
  const scheduler = new Scheduler({
    ...ports,
    nodeId: config.nodeId,
    image,
    replicas,
    slabs: logs.slabs,
    checkAdd,
    delayedRecordsMax: config.limits.delayedRecordsMax,
    hasReserve: config.edition !== undefined,
    sendToCoordinator: (api, request) => link.send(api, request, PEER_TIMEOUT_MS, 'forward'),
    leaders: sender.leaders('produce', PEER_TIMEOUT_MS),
  });
  const leaseMs = config.limits.brokerSessionTimeoutMs;
  const formerLeaders = new FormerLeaders({
    ...ports,
    nodeId: config.nodeId,
    leaseMs,
    image,
    appliedIndex: async (id) => {
      const request = { topics: [], allowAutoTopicCreation: false };
      return (await sender.on('control')(id, Metadata, request, PEER_TIMEOUT_MS)).metadataOffset ?? -1;
    },
  });
  const shares = new ShareService({
    ...ports,
    image,
    replicas,
    limits: config.limits,
    mover: new ShareMover({ ...ports, image, writer: (name) => scheduler.writer(name) }),
    hasLease: () => lifecycle.sessionAgeMs < leaseMs && !formerLeaders.mayDeliver,
    writeState: (request) => link.send(WriteShareState, request),
  });
  const stateWriter = new StateWriter({
    ...ports,
    meter: ports.meter ?? silentMeter,
    writeState: (request) => link.send(WriteShareState, request),
  });
  const jobs = new JobTracker({
    ...ports,
    nodeId: config.nodeId,
    image,
    replicas,
    slabs: logs.slabs,
    bytesMax: config.limits.trackedJobsBytesMax,
    erasure,
    disk: platform.disk,
    spareDiskBytes: () => logs.spareBytes,
    leaders: sender.leaders('produce', PEER_TIMEOUT_MS),
    hasLease: () => lifecycle.sessionAgeMs < leaseMs,
    confirmImage: () => catchUp.confirm(),
    stateWriter,
    writer: (name) => scheduler.writer(name),
    sendDiscard: (leaderId, request) =>
      sender.on('produce')(leaderId, DiscardShareRecords, request, PEER_TIMEOUT_MS),
  });
  const retention = new ShareRetention({
    ...ports,
    image,
    replicas,
    logs,
    erasure,
    intervalMs: Math.min(config.limits.retentionCheckMs, (erasure?.batchMs ?? Number.POSITIVE_INFINITY) / 4),
  });
  const services: NodeService[] = [
    // Share partitions write through the scheduler, so it closes after them.
    scheduler,
    stateWriter,
    jobs,
    // It must know of a handover before the share partitions deliver records as the new leader.
    formerLeaders,
    shares,
    { start: () => retention.start(), close: () => retention.stop() },
  ];
  if (erasure) {
    const leaders = sender.leaders('produce', PEER_TIMEOUT_MS);
    services.push(new CopyEraser({ ...ports, erasure, image, replicas, logs, leaders }));
  }
  return { scheduler, jobs, shares, services };
}
