import { lastOffsetOf, readBatchHeader } from '../../../../src/core/protocol/records/record-batch.ts';
import type { FetchedRecords } from '../../../../src/core/storage/log/log-state.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import {
  type AbortedTransaction,
  joinAborted,
} from '../../../../src/core/storage/log/producers/transactions.ts';
import {
  firstRecordSince,
  type TimestampedOffset,
} from '../../../../src/core/storage/log/reading/timestamp-search.ts';
import type { RemoteTier } from '../../../../src/core/storage/log/tiers/remote-tier.ts';

/** Keeps as little on the disk as possible. */
export const TIERING = { localRetentionMs: 0, localRetentionBytes: -1, isCopyDisabled: false };

/** A remote tier in memory, to which a test uploads at the moments that it chooses. */
export class MemoryTier implements RemoteTier {
  startOffset = 0;
  endOffset = 0;
  lastEpoch = -1;
  mayLackUploads = false;
  storedOffset = Number.POSITIVE_INFINITY;
  sizeBytes = 0;
  maxTimestamp = -1;
  requests = 0;
  /** Runs before each request, to delay or fail it. */
  before: () => Promise<unknown> = async () => {};
  readonly #batches: Uint8Array[] = [];
  #aborted: readonly AbortedTransaction[] = [];

  async upload(log: PartitionLog, endOffset = log.lastStableOffset): Promise<void> {
    while (this.endOffset < endOffset) {
      const { records, nextOffset } = await log.read(this.endOffset, 2 ** 20, endOffset);
      const listed = await log.abortedBetween(this.endOffset, nextOffset);
      this.#aborted = joinAborted(this.#aborted, listed, this.endOffset);
      for (const batch of records) {
        this.#batches.push(new Uint8Array(batch));
        this.sizeBytes += batch.length;
        this.maxTimestamp = Math.max(this.maxTimestamp, readBatchHeader(batch).maxTimestamp);
      }
      this.endOffset = nextOffset;
      this.lastEpoch = log.epochAt(nextOffset - 1);
    }
  }

  /** Holds all requests until the returned function is called. */
  hang(): () => void {
    let resume = () => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    this.before = () => resumed;
    return resume;
  }

  async read(offset: number, bytesMax: number, endOffset: number): Promise<FetchedRecords> {
    await this.#request();
    const found = { records: [] as Uint8Array[], nextOffset: offset };
    let bytes = 0;
    for (const batch of this.#batches) {
      const end = lastOffsetOf(readBatchHeader(batch)) + 1;
      if (end <= offset) continue;
      if (end > endOffset || (bytes > 0 && bytes + batch.length > bytesMax)) break;
      bytes += batch.length;
      found.records.push(batch);
      found.nextOffset = end;
    }
    return found;
  }

  async abortedBetween(from: number, to: number): Promise<AbortedTransaction[]> {
    await this.#request();
    return this.#aborted.filter(({ firstOffset, lastOffset }) => firstOffset < to && lastOffset >= from);
  }

  async offsetForTimestamp(timestamp: number, from: number): Promise<TimestampedOffset | undefined> {
    await this.#request();
    return this.#batches.map((batch) => firstRecordSince(batch, timestamp, from)).find(Boolean);
  }

  async trim(offset: number, epochBefore: number): Promise<void> {
    this.startOffset = offset;
    if (offset > this.endOffset) [this.endOffset, this.lastEpoch] = [offset, epochBefore];
  }

  #request(): Promise<unknown> {
    this.requests++;
    return this.before();
  }
}
