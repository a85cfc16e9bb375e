/** The settings of the active controller. Every limit has its unit in its name. */

import type { TopicPolicy } from './topics/topic-policy.ts';

export interface ControllerConfig {
  /** The id of the node on which this controller runs. */
  readonly nodeId: number;
  /**
   * A broker is fenced after this long without a heartbeat. Time during which the controller's own process
   * was paused or overloaded does not count, because it could not read heartbeats.
   */
  readonly brokerSessionTimeoutMs: number;
  /** The longest time for which the erasure deadline lets a standby keep the copy of a deleted topic. */
  readonly deleteDelayMsMax?: number | undefined;
  /** The longest time for which the erasure deadline lets `__consumer_offsets` keep a tombstone. */
  readonly offsetTombstoneMsMax?: number | undefined;
  /** A disk whose syncs take less than this is never considered slow. */
  readonly slowSyncMsMin: number;
  /** The interval at which the controller checks for expired broker sessions. */
  readonly tickMs: number;
  /** If false, only ElectLeaders moves leaders back to the preferred replicas. */
  readonly autoLeaderRebalance: boolean;
  /** The interval at which leaders are moved back to the preferred replicas. */
  readonly leaderRebalanceIntervalMs: number;
  /**
   * The maximum number of partitions whose leadership returns to the preferred replica in one batch. The next
   * batch follows half a second later.
   */
  readonly leaderRebalancePartitionsMax: number;
  /** The partition count of a new topic when the request specifies -1. */
  readonly defaultPartitions: number;
  /** The replication factor of a new topic when the request specifies -1. */
  readonly defaultReplicationFactor: number;
  /**
   * The `min.insync.replicas` given to a new topic that does not set this config. A value of 1, which is
   * Kafka's default, is not stored in the topic's configs. If undefined, the value depends on the topic's
   * replication factor (`minIsrForReplicas`).
   */
  readonly defaultMinInsyncReplicas: number | undefined;
  /** If true, an existing topic without `min.insync.replicas` gets it too (`topics/unset-min-isr.ts`). */
  readonly raisesMinIsr: boolean;
  /** If true, replacing a password ends its sessions, once the feature level allows it. */
  readonly endsReplacedSessions: boolean;
  /** If true, removing a user removes its grants and quotas. */
  readonly removesGrants: boolean;
  /** If false, requests to delete or overwrite a topic are rejected. */
  readonly allowTopicDeletion: boolean;
  readonly topicPolicy: TopicPolicy;
  /** True if this node has an object store, without which topics cannot enable tiered storage. */
  readonly hasObjectStore: boolean;
  /** The maximum number of partitions that one request may create. */
  readonly partitionsPerRequestMax: number;
  /**
   * The maximum number of partitions in the cluster. It also bounds the size of a Raft entry, because fencing
   * a broker may write a record for every partition into a single entry.
   */
  readonly partitionsMax: number;
  /** The maximum number of groups that have configs. */
  readonly groupsMax: number;
  /** The maximum length of the id of a group that has configs. */
  readonly groupIdBytesMax: number;
  /** The number of producer ids that a broker gets at once. */
  readonly producerIdBlockLength: number;
  /** The maximum number of requests that may wait for their metadata log entries to commit. */
  readonly pendingRequestsMax: number;
  /** A request fails with REQUEST_TIMED_OUT if its metadata log entry is not committed within this time. */
  readonly requestTimeoutMs: number;
}

export const CONTROLLER_DEFAULTS: ControllerConfig = {
  nodeId: -1,
  brokerSessionTimeoutMs: 1_800,
  slowSyncMsMin: 20,
  tickMs: 100,
  autoLeaderRebalance: true,
  leaderRebalanceIntervalMs: 5_000,
  leaderRebalancePartitionsMax: 1_000,
  defaultPartitions: 1,
  defaultReplicationFactor: 1,
  defaultMinInsyncReplicas: undefined,
  raisesMinIsr: false,
  endsReplacedSessions: false,
  removesGrants: false,
  allowTopicDeletion: true,
  topicPolicy: {},
  hasObjectStore: false,
  partitionsPerRequestMax: 10_000,
  partitionsMax: 40_000,
  groupsMax: 100_000,
  groupIdBytesMax: 255,
  producerIdBlockLength: 1_000,
  pendingRequestsMax: 10_000,
  requestTimeoutMs: 30_000,
};
