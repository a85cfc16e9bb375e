/** The interface through which a log reaches the part of its partition that is in an object store. */

import type { FetchedRecords } from '../log-state.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';

/** The result of a search by time in either tier. */
export interface TimestampedOffset {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

/**
 * A partition's uploaded records, according to committed metadata. They lie below the last stable offset and
 * are never truncated. Reads reject with the `KafkaError` `CORRUPT_MESSAGE` if an object is corrupt or missing.
 * Any other error means that the store is unavailable.
 */
export interface RemoteTier {
  /** The first offset that is not deleted. It may be inside a batch, and equals `endOffset` in an empty tier. */
  readonly startOffset: number;
  /** The first offset that the objects in use may hold. It is below `startOffset` if they hold deleted records. */
  readonly storedOffset: number;
  /** The first offset that is not uploaded. */
  readonly endOffset: number;
  /** The leader epoch of the record before `endOffset`, or -1 if unknown. */
  readonly lastEpoch: number;
  /** True if a quorum recovery may have lost the metadata of uploads whose objects still exist. */
  readonly mayLackUploads: boolean;
  readonly sizeBytes: number;
  /** The largest timestamp of any segment, or -1. */
  readonly maxTimestamp: number;
  /** Reads as `PartitionLog.read` does. The memory of the batches is never reused. */
  read(offset: number, bytesMax: number, endOffset: number): Promise<FetchedRecords>;
  /** Returns the aborted transactions with records in the range, wherever their markers are. */
  abortedBetween(fromOffset: number, toOffset: number): Promise<readonly AbortedTransaction[]>;
  /** Finds the first record from `fromOffset` on with at least this timestamp. It may stop at `endOffset`. */
  offsetForTimestamp(
    timestamp: number,
    fromOffset: number,
    endOffset: number,
  ): Promise<TimestampedOffset | undefined>;
  /**
   * Commits a new start offset, which only the leader may do. An offset above `endOffset` moves the end too,
   * and `epochBefore` becomes `lastEpoch`. `isDrained` means that no stable record remains after the offset.
   * Rejects with a `KafkaError`.
   */
  trim(offset: number, epochBefore: number, isDrained: boolean): Promise<void>;
}
