/** The input and output types of `SenderCore`, and its classification of broker errors. */

import type { ErrorName } from '../../protocol/errors/errors.ts';
import type { DeliveryError } from '../errors.ts';
import type { BatchFormat, ProducerBatch } from './accumulator.ts';

export interface SenderLimits {
  readonly batchBytes: number;
  readonly lingerMs: number;
  /** If true, a batch lingers only while requests are in flight (`linger.ts`). */
  readonly sendsWhenIdle?: boolean;
  readonly requestBytesMax: number;
  /**
   * The maximum number of in-flight requests per node and of in-flight batches per partition. It is at most
   * 5, because a broker detects duplicates only among a producer's last five batches in a partition (KIP-98).
   */
  readonly requestsInFlightMax: number;
  readonly deliveryTimeoutMs: number;
  readonly idempotent: boolean;
  /** If true, the transaction coordinator assigns one producer epoch for all partitions. */
  readonly transactional?: boolean;
  readonly format?: BatchFormat;
}

/** Looks up the current leader of each partition. */
export interface LeaderView {
  leaderOf(topic: string, partition: number): number | undefined;
  /** Returns an error that explains why the partition has no leader. */
  whyNone(topic: string, partition: number): Error;
}

export interface ProduceWork {
  readonly requestId: number;
  readonly nodeId: number;
  /** The batches to send in this Produce request, at most one per partition. */
  readonly batches: readonly ProducerBatch[];
}

export interface SendPlan {
  readonly requests: readonly ProduceWork[];
  /** True if a metadata refresh is needed, because a partition's leader is unknown or may have changed. */
  readonly needsMetadata: boolean;
  readonly needsProducerId: boolean;
  /** The time (monotonic) of the next linger, backoff or delivery deadline, or infinity if there is none. */
  readonly wakeAtMs: number;
}

/** The outcome of a batch: an offset, or an error. */
export interface Settled {
  readonly batch: ProducerBatch;
  readonly offset: number;
  readonly appendTimeMs: number;
  readonly error: DeliveryError | undefined;
  readonly skipped?: BatchResponse['skippedRecords'];
}

export interface BatchResponse {
  readonly errorCode: number;
  readonly errorMessage?: string | null;
  readonly baseOffset: number;
  readonly logAppendTimeMs: number;
  readonly skippedRecords?:
    | readonly { batchIndex: number; errorCode: number; errorMessage: string | null }[]
    | undefined;
}

/** Errors that mean that a batch's sequence number or epoch does not match the broker's producer state. */
export const SEQUENCE_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'UNKNOWN_PRODUCER_ID',
  'INVALID_PRODUCER_EPOCH',
]);
/** Errors after which the batch may nevertheless be in the log. */
export const MAYBE_WRITTEN: ReadonlySet<ErrorName> = new Set<ErrorName>([
  // A deposed leader also returns this error for batches that were awaiting replication. They are in its log,
  // and often in the new leader's log too.
  'NOT_LEADER_OR_FOLLOWER',
  'REQUEST_TIMED_OUT',
  'NETWORK_EXCEPTION',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'UNKNOWN_SERVER_ERROR',
]);

/** Errors that mean that a batch is too large. Its records may be accepted in smaller batches. */
export const TOO_LARGE: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
]);
