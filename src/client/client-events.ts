/** The events of a client, a producer and a consumer. */

import type { DeliveryError } from './errors.ts';
import type { TopicPartition } from './topic-partition.ts';

/**
 * The events of a client, which include those of its producers and consumers. Listeners are called
 * synchronously, and promises that they return are not awaited.
 */
export type ClientEvents = {
  /** A new connection to a node works: the node has answered on it. */
  readonly connected: { readonly node: string };
  /** A connection ended, or could not be made; it is made again when it is needed. */
  readonly disconnected: { readonly node: string; readonly reason: string };
  /**
   * The cluster was restored from a copy (`restored`), or set up again under another id (`replaced`). Records that
   * were acknowledged before may be missing. Producers and consumers recover by themselves.
   */
  readonly clusterReset: { readonly reason: 'restored' | 'replaced'; readonly clusterId: string };
  /** A partition's leader changed. `from` and `to` are undefined where there is no leader. */
  readonly leaderMoved: TopicPartition & {
    readonly from: number | undefined;
    readonly to: number | undefined;
    readonly leaderEpoch: number;
  };
  /** A broker delayed an answer by `throttleTimeMs`, to slow this client down. */
  readonly throttled: { readonly node: string; readonly api: string; readonly throttleTimeMs: number };
  /** Something failed and will be tried again. */
  readonly retry: {
    readonly what: 'produce' | 'fetch' | 'offset' | 'metadata' | 'heartbeat' | 'call';
    readonly error: Error;
    readonly topic?: string;
    readonly partition?: number;
    /** The number of failures so far. */
    readonly attempts: number;
  };
  /**
   * Records of a producer wait, because their topic does not exist or because no acknowledgement came for
   * some seconds. The event is repeated each time that they have waited four times as long. The producer
   * still tries to send them until their time is up.
   */
  readonly waiting: {
    readonly topic: string;
    /** Undefined where the topic is not known. */
    readonly partition?: number;
    readonly records: number;
    /** The time that the first of them has waited. */
    readonly waitedMs: number;
    /** The reason: the last refusal, a node that does not answer, or a partition without a leader. */
    readonly error: Error;
  };
  /** Records of a producer were given up. */
  readonly deliveryFailed: TopicPartition & { readonly records: number; readonly error: DeliveryError };
  /** A batch was too large for the topic, so it is sent in two halves (KIP-126). */
  readonly batchSplit: TopicPartition & { readonly records: number; readonly bytes: number };
  /** The group gave this consumer a different set of partitions, and the consumer has taken them up. */
  readonly rebalance: {
    readonly group: string;
    readonly memberEpoch: number;
    readonly partitions: readonly TopicPartition[];
  };
  /** Partitions came to this consumer, which reads them from now on. */
  readonly assigned: { readonly partitions: readonly TopicPartition[] };
  /** The consumer is giving partitions back to the group. If commits are automatic, it commits next. */
  readonly revoked: { readonly partitions: readonly TopicPartition[] };
  /**
   * The log of a partition lost records before `offset`, which this consumer or its group had read (KIP-320).
   * It goes on from `divergentOffset`, where the logs part, or from where `autoOffsetReset` says if that is
   * unknown.
   */
  readonly truncated: TopicPartition & {
    readonly offset: number;
    readonly divergentOffset: number | undefined;
  };
  /** The consumer lost partitions, which may belong to another member already. */
  readonly lost: { readonly partitions: readonly TopicPartition[] };
};
