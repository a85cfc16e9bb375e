/** The events of a client, a producer and a consumer. */

import type { DeliveryError } from './errors.ts';
import type { TopicPartition } from './topic-partition.ts';

/**
 * The events of a client, which include those of its producers and consumers. Listeners are called
 * synchronously, and promises that they return are not awaited.
 */
export type ClientEvents = {
  /** A node sent its first response on a new connection. */
  readonly connected: { readonly node: string };
  /** A connection closed or could not be established. The client reconnects when it next needs the node. */
  readonly disconnected: { readonly node: string; readonly reason: string };
  /**
   * The cluster was restored from a backup or replaced by a new cluster. Previously acknowledged records may
   * be missing. Producers and consumers recover automatically.
   */
  readonly clusterReset: { readonly reason: 'restored' | 'replaced'; readonly clusterId: string };
  /** The leader of a partition changed. */
  readonly leaderMoved: TopicPartition & {
    readonly from: number | undefined;
    readonly to: number | undefined;
    readonly leaderEpoch: number;
  };
  /** A broker throttled this client because it exceeded a quota. */
  readonly throttled: { readonly node: string; readonly api: string; readonly throttleTimeMs: number };
  /** An operation failed and will be retried. */
  readonly retry: {
    readonly what: 'produce' | 'fetch' | 'offset' | 'metadata' | 'heartbeat' | 'call';
    readonly error: Error;
    readonly topic?: string;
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
    readonly topic: string;
    /** The partition index, or undefined if the topic is unknown. */
    readonly partition?: number;
    readonly records: number;
    /** The time that the oldest record has waited, in milliseconds. */
    readonly waitedMs: number;
    /** The cause of the delay: the last broker error, an unresponsive node, or a partition without a leader. */
    readonly error: Error;
  };
  /** A producer failed to deliver a batch and has stopped retrying it. */
  readonly deliveryFailed: TopicPartition & { readonly records: number; readonly error: DeliveryError };
  /**
   * A batch exceeded the topic's size limit, so the producer split it in two and resends both halves
   * (KIP-126).
   */
  readonly batchSplit: TopicPartition & { readonly records: number; readonly bytes: number };
  /** A rebalance completed and changed this consumer's assignment. */
  readonly rebalance: {
    readonly group: string;
    readonly memberEpoch: number;
    readonly partitions: readonly TopicPartition[];
  };
  /** The group assigned additional partitions to this consumer. */
  readonly assigned: { readonly partitions: readonly TopicPartition[] };
  /**
   * The group is revoking partitions from this consumer. The automatic commit, if enabled, follows this
   * event.
   */
  readonly revoked: { readonly partitions: readonly TopicPartition[] };
  /**
   * A partition was truncated and lost records that this consumer or its group had already read (KIP-320).
   * The consumer resumes at `divergentOffset`, or applies `autoOffsetReset` if that offset is unknown.
   */
  readonly truncated: TopicPartition & {
    readonly offset: number;
    readonly divergentOffset: number | undefined;
  };
  /** The consumer lost its group membership, and its partitions may already belong to another member. */
  readonly lost: { readonly partitions: readonly TopicPartition[] };
};
