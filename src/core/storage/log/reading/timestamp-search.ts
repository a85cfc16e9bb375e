/**
 * Searches a log for the first record at or after a given time, or for the record with the largest timestamp.
 */

import { hasCodec, loadCodec } from '../../../protocol/codecs/compression.ts';
import { decompressIfCheap } from '../../../protocol/codecs/decompression.ts';
import { ATTRIBUTE, readBatchHeader } from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import type { LogState } from '../log-state.ts';
import type { Segment } from '../segments/segment.ts';
import { largestTimestamp } from '../segments/segment-index.ts';
import type { TimestampedOffset } from '../tiers/remote-tier.ts';
import type { LogReader } from './log-reader.ts';

export type { TimestampedOffset };

/** Means "no timestamp". It is smaller than any record's timestamp. */
const NONE = -1;

export class TimestampSearch {
  readonly #state: LogState;
  readonly #reader: LogReader;
  readonly #readBytes: number;

  constructor(state: LogState, reader: LogReader, readBytes: number) {
    this.#state = state;
    this.#reader = reader;
    this.#readBytes = readBytes;
  }

  /** The first record at or after the log's start whose timestamp is at least `timestamp`. */
  async firstSince(timestamp: number): Promise<TimestampedOffset | undefined> {
    const { replacements } = this.#state;
    for (const segment of [...this.#state.segments]) {
      if (segment.sizeBytes === 0 || segment.removed) continue;
      const found = await this.#reader.within(segment, () => this.#firstInSegment(segment, timestamp));
      if (found !== undefined) return found;
      // The records of a replaced segment are in one that this loop would skip.
      if (replacements !== this.#state.replacements) return this.firstSince(timestamp);
    }
    return undefined;
  }

  /**
   * Returns the first record with the largest timestamp below `endOffset`. With the help of the indexes, this
   * usually reads only the end of one segment and one batch.
   */
  async largestBelow(endOffset: number): Promise<TimestampedOffset | undefined> {
    const timestamp = await this.#largestTimestamp(endOffset);
    const found = timestamp === NONE ? undefined : await this.firstSince(timestamp);
    return found !== undefined && found.offset < endOffset ? found : undefined;
  }

  async #largestTimestamp(endOffset: number): Promise<number> {
    const { replacements } = this.#state;
    const candidates: { segment: Segment; claimed: number }[] = [];
    for (const segment of [...this.#state.segments]) {
      if (segment.sizeBytes === 0 || segment.removed || segment.baseOffset >= endOffset) continue;
      const claimed =
        segment.maxTimestamp ??
        (await this.#reader.within(segment, () => this.#reader.index(segment)))?.maxTimestamp;
      if (claimed !== undefined) candidates.push({ segment, claimed });
    }
    candidates.sort((left, right) => right.claimed - left.claimed);
    let largest = NONE;
    for (const { segment, claimed } of candidates) {
      if (claimed <= largest) break;
      const found = await this.#reader.within(segment, () => this.#largestInSegment(segment, endOffset));
      largest = Math.max(largest, found ?? NONE);
    }
    return replacements === this.#state.replacements ? largest : this.#largestTimestamp(endOffset);
  }

  /**
   * Finds a segment's largest timestamp below `endOffset`. `segment.maxTimestamp` is only an upper bound,
   * because it may come from truncated records or records at or after `endOffset`.
   */
  async #largestInSegment(segment: Segment, endOffset: number): Promise<number> {
    const end = Math.min(endOffset, segment.endOffset);
    const index = await this.#reader.index(segment);
    const { offset, timestampBefore } = index.floorWithTimestamp(end - 1);
    let largest = timestampBefore;
    for await (const batch of this.#batches(offset, end)) {
      await loadCodecFor(batch, Number.POSITIVE_INFINITY);
      largest = Math.max(largest, largestTimestamp(readBatchHeader(batch), batch, NONE));
    }
    return largest;
  }

  async #firstInSegment(segment: Segment, timestamp: number): Promise<TimestampedOffset | undefined> {
    const index = await this.#reader.index(segment);
    if ((segment.maxTimestamp ?? index.maxTimestamp) < timestamp) return undefined;
    const { offset } = index.floorByTimestamp(timestamp);
    for await (const batch of this.#batches(offset, segment.endOffset)) {
      await loadCodecFor(batch, timestamp);
      const found = firstRecordSince(batch, timestamp, this.#state.logStartOffset);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  async *#batches(from: number, endOffset: number): AsyncGenerator<Uint8Array> {
    let offset = Math.max(from, this.#state.logStartOffset);
    while (offset < endOffset) {
      const { records, nextOffset } = await this.#reader.read(offset, this.#readBytes, endOffset);
      if (records.length === 0) return;
      yield* records;
      offset = nextOffset;
    }
  }
}

/**
 * Loads the compression codec of a batch that may contain a record at or after `timestamp`. If loading fails,
 * the timestamp search falls back to the batch's base offset.
 */
export async function loadCodecFor(batch: Uint8Array, timestamp: number): Promise<void> {
  const { attributes, maxTimestamp } = readBatchHeader(batch);
  const compression = attributes & ATTRIBUTE.compressionMask;
  if (isBefore(maxTimestamp, timestamp) || hasCodec(compression)) return;
  await loadCodec(compression).catch(() => {});
}

/** Returns a batch's first record from `startOffset` on whose timestamp is at least `timestamp`. */
export function firstRecordSince(
  batch: Uint8Array,
  timestamp: number,
  startOffset: number,
): TimestampedOffset | undefined {
  const header = readBatchHeader(batch);
  const { baseOffset, maxTimestamp, partitionLeaderEpoch: leaderEpoch } = header;
  if (isBefore(maxTimestamp, timestamp)) return undefined;
  try {
    const record = new RecordCursor(batch, header, decompressIfCheap);
    while (record.next()) {
      if (record.timestamp < timestamp || record.offset < startOffset) continue;
      return { offset: record.offset, timestamp: record.timestamp, leaderEpoch };
    }
    return undefined;
  } catch {
    // The batch is malformed or too expensive to decompress. Returning its base offset is safe, because a
    // consumer that starts there can skip the older records.
    return { offset: Math.max(baseOffset, startOffset), timestamp: maxTimestamp, leaderEpoch };
  }
}

/**
 * Returns whether the header shows that all records of a batch are older than `timestamp`. The result is
 * false for a header without a max timestamp (see `largestTimestamp`).
 */
function isBefore(maxTimestamp: number, timestamp: number): boolean {
  return maxTimestamp >= 0 && maxTimestamp < timestamp;
}
