/** Connects tiered storage to a node's logs, replicas and metadata. */

import type { RaftNode } from '../../cluster/raft/raft-node.ts';
import { type Erasure, intervalWithin } from '../../platform/erasure.ts';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import type { Platform } from '../../platform/ports.ts';
import { AlterRemoteLog } from '../../protocol/messages/alter-remote-log.ts';
import type { LogDirectory } from '../../storage/log/log-directory.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import { RemoteReader } from '../../storage/tiering/read/remote-reader.ts';
import { Tiering } from '../../storage/tiering/tiering.ts';
import type { NodeConfig } from '../config/config.ts';
import type { AgreedSettings } from '../membership/agreed-settings.ts';
import type { Identity } from '../membership/identity.ts';
import type { MetadataStore } from '../membership/metadata-store.ts';
import type { ControllerLink } from '../peers/controller-link.ts';

interface NodeParts {
  readonly config: NodeConfig;
  readonly store: MetadataStore;
  readonly logs: LogDirectory;
  readonly replicas: ReplicaManager;
  readonly raft: RaftNode;
  readonly settings: AgreedSettings;
}

/** Creates the node's tiered storage. */
export function createTiering(
  { config, store: metadata, logs, replicas, raft, settings }: NodeParts,
  erasure: Erasure | undefined,
  platform: Platform,
  link: ControllerLink,
  identity: () => Identity,
): Tiering {
  const { objectStore: store, meter } = platform;
  const logger = boundedLogger(platform.logger, platform.clock);
  const { cacheBytesMax, readsMax, endpoint } = config.tieredStorage;
  return new Tiering({
    ...platform,
    nodeId: config.nodeId,
    erasure,
    limits: {
      ...config.limits,
      retentionCheckMs: intervalWithin(erasure, config.limits.retentionCheckMs),
      // Only a full sweep finds the objects of failed uploads.
      tieredSweepIntervalMs: Math.min(
        config.limits.tieredSweepIntervalMs,
        erasure?.holdMs ?? Number.POSITIVE_INFINITY,
      ),
    },
    logs,
    remote: store && {
      store,
      address: endpoint && `${store.location} at ${endpoint}`,
      reader: new RemoteReader({ store, logger, meter, cacheBytesMax, readsMax }),
    },
    image: () => metadata.image,
    clusterId: () => {
      if (raft.clusterId === undefined) throw new Error('the node has not joined a cluster yet');
      return raft.clusterId;
    },
    relocatedTo: () => identity().location?.relocation && identity().location?.configured,
    directory: {
      disk: platform.disk,
      path: config.dataDir,
      directoryId: identity().directoryId,
      get delayMs() {
        return settings.config.tieredStorage.ownershipDelayMs;
      },
      isRegistered: () => metadata.image.broker(config.nodeId)?.epoch === replicas.brokerEpoch,
    },
    alterRemoteLog: (request) => link.send(AlterRemoteLog, request),
    ledEpochOf: (topicId, index) => {
      const partition = replicas.partition(topicId, index);
      return partition?.led && !replicas.isFenced ? partition.assignment.leaderEpoch : undefined;
    },
    isController: () => raft.role === 'leader',
  });
}
