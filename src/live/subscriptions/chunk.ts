/** The result of one read of a partition, from which the deliveries of all its readers are built. */

import { asError } from '../../core/platform/as-error.ts';
import { latin1Reader, pooledBytes } from '../../core/platform/node-bytes.ts';
import { writeInt16, writeInt32 } from '../../core/protocol/bytes/bytes.ts';
import { AbortedBatches } from '../../core/protocol/reading/aborted-batches.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  stampProducer,
  verifyBatch,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { FetchedPartition } from '../../core/storage/replication/partition-follower-core.ts';
import { Delivery, entryAt, type Position } from './delivery.ts';
import { type FilterGroup, type FilterIndex, groupsIn, type Linked } from './filter-index.ts';

/** The size of one read, like Kafka's default `max.partition.fetch.bytes`. */
export const CHUNK_BYTES = 2 ** 20;
/** A chunk ends with the batch that brings its decompressed size to this, so that filters never block for long. */
const SCANNED_BYTES_MAX = 4 * CHUNK_BYTES;
/** The filtered copies of one chunk. Further readers are served by replay, which is rate-limited. */
const COPIED_BYTES_MAX = 16 * CHUNK_BYTES;
/** Handling a record costs at least as much as copying this many bytes. */
const RECORD_COST_BYTES_MIN = 100;

interface Batch {
  readonly bytes: Uint8Array;
  readonly header: RecordBatchHeader;
}

/** The place of one record in its decompressed batch. */
interface Selected {
  readonly batch: Batch & { readonly decompressed: Uint8Array };
  readonly start: number;
  readonly end: number;
}

/** The records that match one key or prefix, however many filters name it. */
interface Hit {
  readonly id: number;
  readonly records: Selected[];
}

export class FeedChunk<Reader> {
  readonly from: Position;
  readonly next: Position;
  readonly endOffset: number;
  /** The records that each filter selects. Filters without a match are absent. */
  readonly matches: Map<FilterGroup<Reader>, Hit[]> = new Map();
  /** Set if the chunk ends early, before a batch whose keys cannot be read. */
  readonly unreadable: Error | undefined;
  /** The size of the batches, after decompression if they were filtered. */
  readonly scannedBytes: number = 0;
  /** The cost of the filtered batches that were built so far. */
  copiedBytes = 0;
  readonly #fetched: FetchedPartition;
  readonly #visible: Batch[] = [];
  /** The position after the last batch of each leader epoch. */
  readonly #epochEnds: Position[] = [];
  readonly #deliveries = new Map<string, Delivery>();
  readonly #hits = new Map<Linked<Reader>, Hit>();

  /**
   * Without `index`, the records are not parsed, and the chunk serves only unfiltered readers.
   *
   * @param view returns what readers may see of a batch, if that is not all of it
   */
  constructor(
    fetched: FetchedPartition,
    from: Position,
    endOffset: number,
    index?: FilterIndex<Reader>,
    view?: (batch: Uint8Array) => Uint8Array | undefined,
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
        // Filtered batches get a new checksum and HTTP responses have none, so readers could not detect corruption.
        if (isVisible) verifyBatch(bytes);
        const shown = isVisible && (view ? view(bytes) : bytes);
        const scannedBytes = shown && index ? this.#scan(shown, index) : bytes.length;
        this.scannedBytes += view ? Math.max(scannedBytes, bytes.length) : scannedBytes;
        if (shown) this.#visible.push({ bytes: shown, header });
      } catch (error) {
        this.unreadable = asError(error);
        break;
      }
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

  /**
   * Returns the delivery for the readers of a filter, or for unfiltered readers, from an offset on. Filters that
   * match through the same keys and prefixes share it. Returns undefined once the chunk has copied too much.
   *
   * @param targetOffset an end offset that the reader knows, which a new leader's high watermark may not have reached
   */
  deliveryFor(
    group: FilterGroup<Reader> | undefined,
    offset: number,
    targetOffset = -1,
  ): Delivery | undefined {
    const endOffset = Math.max(this.endOffset, targetOffset);
    const hits = group && (this.matches.get(group) ?? []);
    const id = `${offset} ${endOffset} ${hits?.map((hit) => hit.id) ?? 'all'}`;
    const known = this.#deliveries.get(id);
    if (known) return known;
    if (hits?.length && this.copiedBytes >= COPIED_BYTES_MAX) return undefined;
    const records = hits
      ? this.#copy(hits, offset)
      : this.#visible.filter(({ header }) => lastOffsetOf(header) >= offset).map(({ bytes }) => bytes);
    const { partitionIndex, logStartOffset } = this.#fetched;
    const delivery = new Delivery([entryAt(partitionIndex, this.next, endOffset, logStartOffset, records)]);
    this.#deliveries.set(id, delivery);
    return delivery;
  }

  #copy(hits: readonly Hit[], offset: number): Uint8Array[] {
    const byBatch = new Map<Selected['batch'], Set<Selected>>();
    for (const { records } of hits) {
      for (const record of records) {
        this.copiedBytes += Math.max(RECORD_COST_BYTES_MIN, record.end - record.start);
        const lastOffset = lastOffsetOf(record.batch.header);
        // An unreadable batch, which lies beyond the chunk's end, may have been scanned in part.
        if (lastOffset >= offset && lastOffset < this.next.offset)
          byBatch.set(record.batch, (byBatch.get(record.batch) ?? new Set<Selected>()).add(record));
      }
    }
    return [...byBatch]
      .sort(([left], [right]) => left.header.baseOffset - right.header.baseOffset)
      .map(([batch, records]) =>
        batchOf(
          batch,
          [...records].sort((left, right) => left.start - right.start),
        ),
      );
  }

  /** Looks up each key of a batch once, and returns the batch's decompressed size. */
  #scan(bytes: Uint8Array, index: FilterIndex<Reader>): number {
    const header = readBatchHeader(bytes);
    const cursor = new RecordCursor(bytes, header);
    const decompressed = cursor.bytes;
    const textAt = latin1Reader(decompressed);
    const batch = { bytes, header, decompressed };
    let record: Selected;
    const select = (groups: Linked<Reader>) => this.#hitOf(groups).records.push(record);
    for (let start = cursor.end; cursor.next(); start = cursor.end) {
      record = { batch, start, end: cursor.end };
      if (cursor.hasKey) index.match(textAt(cursor.keyStart, cursor.keyEnd), select);
    }
    return decompressed.length;
  }

  #hitOf(groups: Linked<Reader>): Hit {
    const known = this.#hits.get(groups);
    if (known) return known;
    const hit = { id: this.#hits.size, records: [] };
    this.#hits.set(groups, hit);
    for (const group of groupsIn(groups)) {
      const hits = this.matches.get(group);
      if (hits) hits.push(hit);
      else this.matches.set(group, [hit]);
    }
    return hit;
  }
}

/** Builds an uncompressed batch of the selected records. Like a compacted batch, it keeps its offset range. */
function batchOf(
  { bytes, header, decompressed }: Selected['batch'],
  ranges: readonly Selected[],
): Uint8Array {
  const size = ranges.reduce((sum, { start, end }) => sum + end - start, RECORD_BATCH_HEADER_BYTES);
  const batch = pooledBytes(size);
  batch.set(bytes.subarray(0, RECORD_BATCH_HEADER_BYTES));
  let position = RECORD_BATCH_HEADER_BYTES;
  for (const { start, end } of ranges) {
    batch.set(decompressed.subarray(start, end), position);
    position += end - start;
  }
  return sealCopy(batch, header, ranges.length);
}

/** Corrects the header of an uncompressed copy that has some of the records of a batch. */
export function sealCopy(batch: Uint8Array, header: RecordBatchHeader, recordCount: number): Uint8Array {
  writeInt32(batch, FIELD.length, batch.length - FIELD.partitionLeaderEpoch);
  writeInt16(
    batch,
    FIELD.attributes,
    header.attributes & ~(ATTRIBUTE.compressionMask | ATTRIBUTE.transactional),
  );
  writeInt32(batch, FIELD.recordCount, recordCount);
  // A key-scoped reader must not learn the ids of other producers. This also sets the checksum.
  stampProducer(batch, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 });
  return batch;
}
