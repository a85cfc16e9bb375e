/** Collects what a broker reports to the controller in its registration and its heartbeats. `BrokerLifecycle` sends it. */

import { tooOld } from '../../cluster/raft/errors.ts';
import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import type { Platform } from '../../platform/ports.ts';
import type { HealthReport } from '../../protocol/messages/broker-heartbeat.ts';
import type { BrokerRegistrationRequest } from '../../protocol/messages/broker-registration.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { NodeConfig } from '../config/config.ts';
import type { DiskHealth } from '../health/disk-health.ts';
import type { PeerProber } from '../health/peer-prober.ts';
import type { ControllerLink } from '../peers/controller-link.ts';
import type { AgreedSettings } from './agreed-settings.ts';
import { BrokerLifecycle } from './broker-lifecycle.ts';
import type { LogRuns } from './log-runs.ts';
import type { MetadataStore } from './metadata-store.ts';

/** The public members of the node. */
interface Node {
  readonly config: NodeConfig;
  readonly directoryId: string;
  readonly settings: AgreedSettings;
  readonly store: MetadataStore;
  readonly raft: RaftNode;
  readonly logs: LogDirectory;
  /** It is created after the lifecycle, so only callbacks may read it. */
  readonly replicas: ReplicaManager;
}

/** The private members of the node. */
interface Parts {
  readonly ports: Pick<Platform, 'clock' | 'timers' | 'crash' | 'logger'>;
  readonly incarnationId: string;
  readonly link: ControllerLink;
  readonly runs: LogRuns;
  readonly prober: PeerProber;
  readonly diskHealth: DiskHealth;
  listeners(): BrokerRegistrationRequest['listeners'];
}

/** Creates the lifecycle that sends this node's reports. */
export function createLifecycle(node: Node, parts: Parts): BrokerLifecycle {
  const { config, settings, store, raft, logs } = node;
  const { ports, incarnationId, link, runs, listeners } = parts;
  const { nodeId, limits, rack, machine, catalogueVersion } = config;
  return new BrokerLifecycle({
    ...ports,
    brokerId: nodeId,
    catalogueVersion,
    controller: link,
    heartbeatMs: limits.brokerHeartbeatMs,
    // A broker that cannot reach a controller for this long assumes that it has been fenced. No broker is
    // fenced during a controller election, so the session timeout is extended by two elections, in case the
    // first ends in a split vote.
    isolationTimeoutMs: limits.brokerSessionTimeoutMs + 2 * limits.electionTimeoutMs,
    metadataIndex: () => store.image.index,
    confirmOwnController: () =>
      raft.role === 'leader' && store.image.rules.usesSessionAge(store.image)
        ? raft.confirmLeadership()
        : undefined,
    corruptReplicas: () => node.replicas.corruptReplicas(),
    runId: runs.id,
    logEnds: () => node.replicas.logEnds(),
    health: () => healthReport(node, parts),
    unreportedSettings: () => settings.unreported,
    machine: machine ?? null,
    onFenced: (fenced) => node.replicas.setFenced(fenced),
    onTooOld: () => ports.crash(tooOld(catalogueVersion)),
    registration: () => {
      const clusterId = raft.quorumId;
      if (clusterId === undefined) return undefined;
      return {
        brokerId: nodeId,
        clusterId,
        incarnationId,
        directoryId: node.directoryId,
        listeners: listeners(),
        rack: rack ?? null,
        settings: settings.own,
        // Report an unclean shutdown only in this process's first registration. If the broker already has
        // an epoch, it is re-registering without a restart, and the controller already knows of that
        // shutdown.
        cleanShutdown: logs.cleanShutdown || node.replicas.brokerEpoch >= 0,
        lostJournal: logs.lostJournal && node.replicas.brokerEpoch < 0,
        runIds: runs.reported,
        catalogueVersion,
      };
    },
  });
}

function healthReport({ logs, replicas }: Node, { prober, diskHealth }: Parts): HealthReport {
  const { syncMs, isBusy, isBulk } = diskHealth.report();
  const { isStarved, isContended } = prober.timerDelays;
  return {
    unreachable: isStarved ? [] : prober.unreachable(),
    fencedButAlive: isStarved ? [] : prober.fencedButAlive(),
    // Without `acks=all`, a bulk load can outrun healthy followers.
    lagging: isContended || isBulk ? [] : replicas.laggingBrokers(),
    syncMs,
    isBusy: isBusy || isStarved,
    isDiskFull: logs.isDiskFull,
  };
}
