/** The events of a client, a producer and a consumer. */

import type { DeliveryError } from './errors.ts';
import type { TopicPartition } from './topic-partition.ts';

/** Whether a client can work, judged from all its connections. */
export interface ClientStatus {
  /**
   * `ready` while the client is connected to a node that can reach a majority of the voters. After 4 seconds without
   * such a connection it is `unavailable`, so a failover does not change it. `connecting` is only the initial state.
   */
  readonly state: 'connecting' | 'ready' | 'unavailable' | 'closed';
  /** The id of the cluster, once it is known. */
  readonly clusterId: string | undefined;
  /** The latest failure, while the state is `unavailable`. */
  readonly error: Error | undefined;
}

/**
 * The events of a client, which include those of its producers and consumers. Listeners are called
 * synchronously, and promises that they return are not awaited.
 */
export type ClientEvents = {
  /** The state in `client.status()` has changed. A listener makes the client connect, as that call does. */
  readonly status: ClientStatus;
  /** A node sent its first response on a new connection. */
  readonly connected: {
    /** The URL of the node. */
    readonly node: string;
  };
  /** A connection closed or could not be established. The client reconnects when it next needs the node. */
  readonly disconnected: {
    /** The URL of the node. */
    readonly node: string;
    /** A description of the cause. */
    readonly reason: string;
  };
  /**
   * The cluster was restored from a backup or replaced by a new cluster. Except in a planned switch, previously
   * acknowledged records may be missing. Producers and consumers recover automatically.
   */
  readonly clusterReset: {
    /** `restored` if the cluster id is unchanged, and `replaced` if it is new. */
    readonly reason: 'restored' | 'replaced';
    /** The current cluster id. */
    readonly clusterId: string;
  };
  /** The leader of a partition changed. */
  readonly leaderMoved: TopicPartition & {
    /** The node id of the previous leader, or undefined if there was none. */
    readonly from: number | undefined;
    /** The node id of the new leader, or undefined if there is none. */
    readonly to: number | undefined;
    /** The new leader epoch. */
    readonly leaderEpoch: number;
  };
  /** A broker throttled this client because it exceeded a quota. */
  readonly throttled: {
    /** The URL of the node. */
    readonly node: string;
    /** The name of the throttled API, such as `Produce`. */
    readonly api: string;
    /** The throttle time, in milliseconds. */
    readonly throttleTimeMs: number;
  };
  /** An operation failed and will be retried. */
  readonly retry: {
    /** The operation that failed. `offset` is a position lookup, and `call` is any other request. */
    readonly what: 'produce' | 'fetch' | 'offset' | 'metadata' | 'heartbeat' | 'call';
    /** The error of the failed attempt. */
    readonly error: Error;
    /** The topic name, if the operation concerns one partition. */
    readonly topic?: string;
    /** The partition index, if the operation concerns one partition. */
    readonly partition?: number;
    /** The number of failures so far. */
    readonly attempts: number;
  };
  /**
   * A producer's records are delayed, because their topic or partition is unknown or because they have not
   * been acknowledged for 3 seconds. The event repeats each time the delay quadruples. The producer keeps
   * retrying until `maxBlockMs` or `deliveryTimeoutMs` expires.
   */
  readonly waiting: {
    /** The topic name. */
    readonly topic: string;
    /** The partition index, or undefined if the topic is unknown. */
    readonly partition?: number;
    /** The number of delayed records. */
    readonly records: number;
    /** The time that the oldest record has waited, in milliseconds. */
    readonly waitedMs: number;
    /** The cause of the delay: the last broker error, an unresponsive node, or a partition without a leader. */
    readonly error: Error;
  };
  /** A producer failed to deliver a batch and has stopped retrying it. */
  readonly deliveryFailed: TopicPartition & {
    /** The number of records in the batch. */
    readonly records: number;
    /** The error with which the records were rejected. */
    readonly error: DeliveryError;
  };
  /**
   * A batch exceeded the topic's size limit, so the producer split it in two and resends both halves
   * (KIP-126).
   */
  readonly batchSplit: TopicPartition & {
    /** The number of records in the original batch. */
    readonly records: number;
    /** The size of the original batch, in bytes. */
    readonly bytes: number;
  };
  /** A rebalance completed and changed this consumer's assignment. */
  readonly rebalance: {
    /** The group id. */
    readonly group: string;
    /** The member epoch after the rebalance. */
    readonly memberEpoch: number;
    /** The complete new assignment. */
    readonly partitions: readonly TopicPartition[];
  };
  /** The group assigned additional partitions to this consumer. */
  readonly assigned: {
    /** The assigned partitions. */
    readonly partitions: readonly TopicPartition[];
  };
  /**
   * The group is revoking partitions from this consumer. The automatic commit, if enabled, follows this
   * event.
   */
  readonly revoked: {
    /** The revoked partitions. */
    readonly partitions: readonly TopicPartition[];
  };
  /**
   * A partition was truncated and lost records that this consumer or its group had already read (KIP-320).
   * The consumer resumes at `divergentOffset`, or applies `autoOffsetReset` if that offset is unknown.
   */
  readonly truncated: TopicPartition & {
    /** The consumer's position when the truncation was detected. */
    readonly offset: number;
    /** The first offset at which the log differs from the consumed records, or undefined if unknown. */
    readonly divergentOffset: number | undefined;
  };
  /** A handler of `consumer.run` failed, and its record will be tried again. */
  readonly handlerRetry: TopicPartition & {
    /** The offset of the record, or of the first unfinished record of a batch. */
    readonly offset: number;
    /** The error that the handler threw. */
    readonly error: Error;
    /** The number of failed attempts so far. */
    readonly attempts: number;
    /** The time until the next attempt, in milliseconds. */
    readonly delayMs: number;
  };
  /** `consumer.run` has moved a record to its `deadLetterTopic`. */
  readonly deadLetter: TopicPartition & {
    /** The offset of the original record. */
    readonly offset: number;
    /** The error of the last attempt. */
    readonly error: Error;
  };
  /** The consumer lost its group membership, and its partitions may already belong to another member. */
  readonly lost: {
    /** The lost partitions. */
    readonly partitions: readonly TopicPartition[];
  };
};
