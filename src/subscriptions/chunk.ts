/** The result of one read of a partition, from which the deliveries of all its readers are built. */

import { asError } from '../platform/as-error.ts';
import { latin1Reader, pooledBytes } from '../platform/node-bytes.ts';
import { AbortedBatches } from '../protocol/aborted-batches.ts';
import { writeInt16, writeInt32 } from '../protocol/bytes.ts';
import { crc32c } from '../protocol/crc32c.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  verifyBatch,
} from '../protocol/record-batch.ts';
import { RecordCursor } from '../protocol/record-cursor.ts';
import type { FetchedPartition } from '../replication/partition-follower-core.ts';
import { Delivery, entryAt, type Position } from './delivery.ts';
import type { FilterGroup, KeyIndex } from './key-index.ts';

/** The size of one read, like Kafka's default `max.partition.fetch.bytes`. */
export const CHUNK_BYTES = 2 ** 20;
/** A chunk ends with the batch that brings its decompressed size to this, so that filters never block for long. */
const SCANNED_BYTES_MAX = 4 * CHUNK_BYTES;

interface Batch {
  readonly bytes: Uint8Array;
  readonly header: RecordBatchHeader;
}

/** The records of one batch that match one filter. */
interface Selection extends Batch {
  readonly decompressed: Uint8Array;
  readonly ranges: { readonly start: number; readonly end: number }[];
}

export class Chunk<Reader> {
  readonly from: Position;
  readonly next: Position;
  readonly endOffset: number;
  /** The records that each filter selects. Filters without a match are absent. */
  readonly matches: Map<FilterGroup<Reader>, Selection[]> = new Map();
  /** Set if the chunk ends early, before a batch whose keys cannot be read. */
  readonly unreadable: Error | undefined;
  /** The size of the batches, after decompression if they were filtered. */
  readonly scannedBytes: number = 0;
  readonly #fetched: FetchedPartition;
  readonly #visible: Batch[] = [];
  /** The position after the last batch of each leader epoch. */
  readonly #epochEnds: Position[] = [];
  readonly #deliveries = new Map<FilterGroup<Reader> | undefined, Delivery>();

  /** Without `index`, the records are not parsed, and the chunk serves only unfiltered readers. */
  constructor(
    fetched: FetchedPartition,
    from: Position,
    endOffset: number,
    index?: Pick<KeyIndex<Reader>, 'match'>,
  ) {
    this.#fetched = fetched;
    this.from = from;
    this.endOffset = endOffset;
    const aborted = new AbortedBatches(fetched.abortedTransactions ?? []);
    for (const bytes of fetched.records.flatMap(splitBatches)) {
      const header = readBatchHeader(bytes);
      const isVisible = !aborted.has(header) && (header.attributes & ATTRIBUTE.control) === 0;
      if (lastOffsetOf(header) < from.offset) continue;
      try {
        this.scannedBytes += isVisible && index ? this.#scan(bytes, index) : bytes.length;
      } catch (error) {
        this.unreadable = asError(error);
        for (const selections of this.matches.values())
          if (selections.at(-1)?.bytes === bytes) selections.pop();
        break;
      }
      if (isVisible) this.#visible.push({ bytes, header });
      const leaderEpoch = header.partitionLeaderEpoch;
      if (this.#epochEnds.at(-1)?.leaderEpoch === leaderEpoch) this.#epochEnds.pop();
      this.#epochEnds.push({ offset: lastOffsetOf(header) + 1, leaderEpoch });
      if (this.scannedBytes >= SCANNED_BYTES_MAX) break;
    }
    this.next = this.#epochEnds.at(-1) ?? from;
  }

  /** True if a reader can continue with this chunk: its offset is within it, and its history is this log's. */
  covers({ offset, leaderEpoch }: Position): boolean {
    if (offset < this.from.offset || offset > this.next.offset) return false;
    const before =
      offset === this.from.offset ? this.from : this.#epochEnds.find((end) => end.offset >= offset);
    return leaderEpoch < 0 || leaderEpoch === before?.leaderEpoch;
  }

  /** Returns the delivery for the readers of a filter, or for unfiltered readers, from an offset on. */
  deliveryFor(group: FilterGroup<Reader> | undefined, offset: number): Delivery {
    const isWhole = offset === this.from.offset;
    const known = isWhole && this.#deliveries.get(group);
    if (known) return known;
    const isUnread = ({ header }: Batch) => lastOffsetOf(header) >= offset;
    const records = group
      ? (this.matches.get(group) ?? []).filter(isUnread).map(batchOf)
      : this.#visible.filter(isUnread).map(({ bytes }) => bytes);
    const { partitionIndex, logStartOffset } = this.#fetched;
    const delivery = new Delivery([
      entryAt(partitionIndex, this.next, this.endOffset, logStartOffset, records),
    ]);
    if (isWhole) this.#deliveries.set(group, delivery);
    return delivery;
  }

  /** Looks up each key of a batch once, and returns the batch's decompressed size. */
  #scan(bytes: Uint8Array, index: Pick<KeyIndex<Reader>, 'match'>): number {
    // Filtered batches get a new checksum, which must not hide corruption.
    const header = verifyBatch(bytes);
    const cursor = new RecordCursor(bytes, header);
    const decompressed = cursor.bytes;
    const textAt = latin1Reader(decompressed);
    let start = cursor.end;
    const select = (group: FilterGroup<Reader>) => {
      const range = { start, end: cursor.end };
      const selections = this.matches.get(group);
      const last = selections?.at(-1);
      if (last?.bytes !== bytes) {
        const selection = { bytes, header, decompressed, ranges: [range] };
        if (selections) selections.push(selection);
        else this.matches.set(group, [selection]);
      } else if (last.ranges.at(-1)?.start !== start) last.ranges.push(range);
    };
    for (; cursor.next(); start = cursor.end)
      if (cursor.hasKey) index.match(textAt(cursor.keyStart, cursor.keyEnd), select);
    return decompressed.length;
  }
}

/** Builds an uncompressed batch of the selected records. Like a compacted batch, it keeps its offset range. */
function batchOf({ bytes, header, decompressed, ranges }: Selection): Uint8Array {
  const size = ranges.reduce((sum, { start, end }) => sum + end - start, RECORD_BATCH_HEADER_BYTES);
  const batch = pooledBytes(size);
  batch.set(bytes.subarray(0, RECORD_BATCH_HEADER_BYTES));
  let position = RECORD_BATCH_HEADER_BYTES;
  for (const { start, end } of ranges) {
    batch.set(decompressed.subarray(start, end), position);
    position += end - start;
  }
  writeInt32(batch, FIELD.length, size - FIELD.partitionLeaderEpoch);
  writeInt16(batch, FIELD.attributes, header.attributes & ~ATTRIBUTE.compressionMask);
  writeInt32(batch, FIELD.recordCount, ranges.length);
  writeInt32(batch, FIELD.crc, crc32c(batch, FIELD.attributes, size));
  return batch;
}
