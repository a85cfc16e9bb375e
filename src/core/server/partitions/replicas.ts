/** Connects replication to a node's logs, metadata, peers and controller. */

import { frozenAppendError } from '../../cluster/metadata/sections/freezes.ts';
import type { Platform } from '../../platform/ports.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { AlterPartition } from '../../protocol/messages/alter-partition.ts';
import { Fetch } from '../../protocol/messages/fetch.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { MetadataCatchUp } from '../apis/metadata-catch-up.ts';
import type { NodeConfig } from '../config/config.ts';
import type { BrokerLifecycle } from '../membership/broker-lifecycle.ts';
import type { MetadataStore } from '../membership/metadata-store.ts';
import type { ControllerLink } from '../peers/controller-link.ts';
import type { Peers } from '../peers/peers.ts';
import { copyRateOf } from './assignments.ts';
import { isLeader, type LeadershipOptions } from './leadership.ts';

/** The public members of the node. */
interface Node {
  readonly config: NodeConfig;
  readonly store: MetadataStore;
  readonly logs: LogDirectory;
}

/** The private members of the node. */
interface Parts {
  readonly ports: Pick<Platform, 'clock' | 'timers' | 'random' | 'crash' | 'logger'> & {
    readonly meter: Platform['meter'];
  };
  readonly peers: Peers;
  readonly link: ControllerLink;
  readonly catchUp: Pick<MetadataCatchUp, 'confirm'>;
  readonly lifecycle: Pick<BrokerLifecycle, 'goOffline' | 'poke'>;
  /** See `LogRuns.isFirst`. */
  readonly isFirstRun: boolean;
}

export function createReplicas(
  { config, store, logs }: Node,
  { ports, peers, link, catchUp, lifecycle, isFirstRun }: Parts,
): ReplicaManager {
  const { nodeId, limits } = config;
  const leadership: LeadershipOptions = {
    nodeId,
    brokerEpoch: () => replicas.brokerEpoch,
    image: () => store.image,
    confirmMetadata: () => catchUp.confirm(),
    alterPartition: (request) => link.send(AlterPartition, request),
  };
  const replicas: ReplicaManager = new ReplicaManager({
    ...ports,
    nodeId,
    logs,
    limits: {
      replicaLagTimeMaxMs: limits.replicaLagTimeMaxMs,
      fetchBytesMax: limits.fetchBytesMax,
      remoteFetchBytesMax: config.tieredStorage.cacheBytesMax,
    },
    alterPartition: leadership.alterPartition,
    isLeader: (partition, leaderEpoch) => isLeader(leadership, partition, leaderEpoch),
    fetchFrom: (brokerId, request, timeoutMs) => peers.call('fetch', brokerId, Fetch, request, timeoutMs),
    onCannotLead: () => {
      // The controller knows whether other disks have room. If none has, a new leader could not even serve reads.
      const isReported = logs.isDiskFull && store.featureLevel() >= FEATURE_LEVEL.degradedBrokers;
      if (!isReported) lifecycle.goOffline();
    },
    frozenError: (topicId) => frozenAppendError(store.image, topicId),
    hasIdleFetches: () => store.featureLevel() >= FEATURE_LEVEL.idleFetches,
    canReportCorruption: () => store.featureLevel() >= FEATURE_LEVEL.offlineReplicas,
    isCorruptionKnown: (partition) => store.image.isCorrupt(nodeId, partition),
    rackOf: (brokerId) =>
      store.featureLevel() >= FEATURE_LEVEL.fetchFromFollower
        ? (store.image.brokers.get(brokerId)?.rack ?? null)
        : null,
    degradationOf: (brokerId) => store.image.broker(brokerId)?.degradation,
    copyBytesPerSecMax: () => copyRateOf(store.image, nodeId),
    isFirstRun,
    recordsUncleanElections: () => store.featureLevel() >= FEATURE_LEVEL.outdatedReplicas,
    onOutdatedLeader: () => lifecycle.poke(),
    onCorruptionChanged: () => lifecycle.poke(),
  });
  return replicas;
}
