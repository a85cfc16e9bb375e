/** The settings of the active controller. Every limit has its unit in its name. */

export interface ControllerConfig {
  /**
   * A broker is fenced after this long without a heartbeat. Time during which the controller stalls is
   * excluded.
   */
  readonly brokerSessionTimeoutMs: number;
  /** The interval at which sessions are checked. */
  readonly tickMs: number;
  /** The interval at which leaders are moved back to the preferred replicas. */
  readonly leaderRebalanceIntervalMs: number;
  /** The maximum number of leaders moved back in one batch. The next batch follows half a second later. */
  readonly leaderRebalancePartitionsMax: number;
  /** The partition count of a new topic when the request specifies -1. */
  readonly defaultPartitions: number;
  /** The replication factor of a new topic when the request specifies -1. */
  readonly defaultReplicationFactor: number;
  /** `min.insync.replicas` of a topic that is created without it. Kafka's own default of 1 is not stored. */
  readonly defaultMinInsyncReplicas: number;
  /** The maximum number of partitions that one request may create. */
  readonly partitionsPerRequestMax: number;
  /**
   * The maximum number of partitions in the cluster. Fencing a broker may change all of them in one Raft
   * entry.
   */
  readonly partitionsMax: number;
  /** The number of producer ids that a broker gets at once. */
  readonly producerIdBlockLength: number;
  /** The maximum number of requests waiting for their entries to commit. */
  readonly pendingRequestsMax: number;
  /** A request fails with REQUEST_TIMED_OUT if its entry is not committed within this time. */
  readonly requestTimeoutMs: number;
}

export const CONTROLLER_DEFAULTS: ControllerConfig = {
  brokerSessionTimeoutMs: 1_800,
  tickMs: 100,
  leaderRebalanceIntervalMs: 5_000,
  leaderRebalancePartitionsMax: 1_000,
  defaultPartitions: 1,
  defaultReplicationFactor: 1,
  defaultMinInsyncReplicas: 1,
  partitionsPerRequestMax: 10_000,
  partitionsMax: 40_000,
  producerIdBlockLength: 1_000,
  pendingRequestsMax: 10_000,
  requestTimeoutMs: 30_000,
};
