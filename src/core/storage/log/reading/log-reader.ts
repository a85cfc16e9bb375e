/** Reads complete batches from a log's segment files in large chunks, and locates batches by offset. */

import { asError } from '../../../platform/as-error.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  type RecordBatchHeader,
  readBatchHeader,
} from '../../../protocol/records/record-batch.ts';
import type { ProducerSnapshot } from '../checkpoints/checkpoint-format.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { LogConfig } from '../log-config.ts';
import type { LogContext } from '../log-context.ts';
import type { FetchedRecords, LogState } from '../log-state.ts';
import { openOffsetOf, type ProducerStates } from '../producers/producer-states.ts';
import {
  type AbortedTransaction,
  noTransactions,
  type SegmentTransactions,
} from '../producers/transactions.ts';
import { scanBatches } from '../recovery/batch-scan.ts';
import { isPlausible } from '../retention/retention.ts';
import type { Segment } from '../segments/segment.ts';
import { indexedBatch, SegmentIndex } from '../segments/segment-index.ts';
import { scanSegment } from '../segments/segment-scan.ts';

export class LogReader {
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #context: LogContext;
  readonly #onCorrupt: (cause: unknown, validOffset: number) => void;

  constructor(
    state: LogState,
    files: LogFiles,
    context: LogContext,
    onCorrupt: (cause: unknown, validOffset: number) => void,
  ) {
    this.#state = state;
    this.#files = files;
    this.#context = context;
    this.#onCorrupt = onCorrupt;
  }

  /** Continues `PartitionLog.read` for an offset whose batch was not found in memory. */
  async read(offset: number, bytesMax: number, endOffset: number): Promise<FetchedRecords> {
    for (;;) {
      const end = Math.min(endOffset, this.#state.logEndOffset);
      if (offset < this.#state.logStartOffset || offset > this.#state.logEndOffset) {
        throw new KafkaError(
          'OFFSET_OUT_OF_RANGE',
          `offset ${offset} was removed from the log during the read`,
        );
      }
      if (offset >= end) return { records: [], nextOffset: offset };
      const { generation } = this.#state;
      const inMemory = this.#state.readTail(offset, bytesMax, end);
      if (inMemory !== undefined) return inMemory;
      const segment = this.#segmentOf(offset);
      // Stop at the written offset. Later batches are in memory and may be only partly on disk.
      const stopOffset = Math.min(end, this.#state.writtenOffset);
      // Searches read single batches at random, which would displace the reads of consumers.
      const sharedReads = bytesMax > 1 ? this.#context.sharedReads : undefined;
      const source = { segment, generation: generation + segment.generation };
      const shared = sharedReads?.find(source, offset, bytesMax, stopOffset);
      if (shared !== undefined) return shared;
      const found = await this.within(segment, async () =>
        this.#readFrom(segment, await this.index(segment), offset, bytesMax, stopOffset),
      );
      // Read again if the log was truncated during the read, because the result may be stale. Deletion by
      // retention does not make the result stale.
      if (found === undefined || generation !== this.#state.generation) continue;
      sharedReads?.add(source, offset, found);
      return found;
    }
  }

  /**
   * Finds the file position of the batch that contains `offset`, without relying on the data at or after
   * `offset`. For a log that is being truncated because it is corrupt, returns the end of the valid batches
   * if that comes first.
   */
  async find(offset: number): Promise<{ segment: Segment; position: number; baseOffset: number }> {
    const segment = this.#segmentOf(offset);
    const start = { offset: segment.baseOffset, position: 0 };
    const hint = segment.index?.floor(offset) ?? start;
    let valid = { segment, position: 0, baseOffset: segment.baseOffset };
    for (const from of [hint, start]) {
      let found: typeof valid | undefined;
      const range = { ...from, endPosition: segment.sizeBytes };
      const scan = await scanSegment(this.#files, segment.baseOffset, range, (header, position) => {
        if (lastOffsetOf(header) < offset) return undefined;
        found ??= { segment, position, baseOffset: header.baseOffset };
        return 'stop';
      });
      valid = found ?? { segment, position: scan.position, baseOffset: scan.nextOffset };
      if (scan.nextOffset >= offset) return valid;
    }
    // The scan hit an invalid batch before it reached `offset`. Truncating there would remove more records
    // than requested, possibly acknowledged ones, so throw unless the log is already being truncated because
    // of corruption.
    const { failed, validOffset } = this.#state;
    if (failed === undefined || validOffset < offset) throw new CorruptSegment(segment, valid.baseOffset);
    return valid;
  }

  /** Returns the index of a segment from memory or from its files, or rebuilds it by a scan. */
  async index(segment: Segment): Promise<SegmentIndex> {
    if (segment.index === undefined) {
      const { generation } = segment;
      const intervalBytes = this.#state.config.indexIntervalBytes;
      const index =
        (await this.#files.readIndex(segment, intervalBytes)) ?? (await this.#rebuildIndex(segment));
      // If the segment was truncated while its index was loading, the index is stale. Return it for this read
      // only, and do not store it on the segment, where later appends would extend it.
      if (generation !== segment.generation) return index;
      segment.index ??= index;
      segment.maxTimestamp ??= index.maxTimestamp;
    }
    // Add the index to the LRU cache, which may evict it, only if the segment is closed and fully on disk. An
    // evicted index may have to be rebuilt from the segment file, so that file must be complete.
    const isWritten = segment.endOffset <= this.#state.writtenOffset;
    if (isWritten && segment !== this.#state.active) this.#context.indexCache.touch(segment);
    return segment.index;
  }

  /**
   * Returns the time from which a non-empty segment's age counts: the timestamp of its first batch, or
   * `createdWallMs` if that is earlier or the batch has no timestamp.
   */
  async firstBatchMs(segment: Segment): Promise<number> {
    const timestamp = await this.within(segment, async () => {
      const header = await this.#files.read(segment.baseOffset, 0, RECORD_BATCH_HEADER_BYTES);
      return readBatchHeader(header).maxTimestamp;
    });
    return timestamp === undefined || timestamp < 0
      ? segment.createdWallMs
      : Math.min(timestamp, segment.createdWallMs);
  }

  /**
   * Dates a recovered active segment by its first batch, as Kafka does. Otherwise a node that restarts more
   * often than `segment.ms` would never roll it, and neither retention nor compaction would remove its records.
   */
  async loadCreationTime(): Promise<void> {
    const { active } = this.#state;
    if (!active.isAgeUnknown || active.sizeBytes === 0) return;
    // If the read fails, the log has gone offline.
    const createdWallMs = await this.firstBatchMs(active).catch(() => active.createdWallMs);
    if (active.isAgeUnknown) active.createdWallMs = createdWallMs;
    active.isAgeUnknown = false;
  }

  /** Loads the max timestamps of the oldest segments, up to the first segment that `retention.ms` retains. */
  async loadTimestamps(nowWallMs: number, config: LogConfig): Promise<void> {
    const beforeMs = nowWallMs - config.retentionMs;
    for (const segment of [...this.#state.segments]) {
      if (segment.removed) continue;
      try {
        if (segment.maxTimestamp === undefined) await this.within(segment, () => this.index(segment));
      } catch {
        return; // The log has gone offline, or the next retention pass will retry.
      }
      // Retention deletes the oldest segments first, so stop at the first one that has not expired. A segment
      // that was truncated during the load may still have no timestamp, and counts as not expired.
      const { maxTimestamp = beforeMs } = segment;
      if (maxTimestamp >= beforeMs && isPlausible(maxTimestamp, config, nowWallMs)) return;
    }
  }

  /**
   * Returns the aborted transactions that have records between two offsets, sorted by first offset. The
   * result is a promise only if a segment's transactions must be loaded from disk.
   */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const { segments } = this.#state;
    const segment = this.#state.segmentAt(fromOffset);
    if (segment === undefined)
      throw new KafkaError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${fromOffset} was removed from the log during the read`,
      );
    const first = segments.indexOf(segment);
    const known: SegmentTransactions[] = [];
    for (const { transactions, endOffset } of segments.slice(first)) {
      if (transactions === undefined) return this.#loadAborted(segments.slice(first), fromOffset, toOffset);
      known.push(transactions);
      if (isLast(transactions, endOffset, toOffset)) break;
    }
    return overlapping(known, fromOffset, toOffset);
  }

  /**
   * Continues `abortedBetween` when some segments' transactions must be read from disk. The results are kept
   * in a local array, because loading one segment's transactions may evict another's from the cache.
   */
  async #loadAborted(
    segments: readonly Segment[],
    fromOffset: number,
    toOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    const known: SegmentTransactions[] = [];
    for (const segment of segments) {
      const transactions =
        segment.transactions ?? (await this.within(segment, () => this.#loadTransactions(segment)));
      // The segment was truncated or removed during the load, so start again.
      if (transactions === undefined) return this.abortedBetween(fromOffset, toOffset);
      known.push(transactions);
      if (isLast(transactions, segment.endOffset, toOffset)) break;
    }
    return overlapping(known, fromOffset, toOffset);
  }

  /**
   * Rebuilds the producer states at the end of `segment`, and the transactions aborted in it, from the newest
   * usable snapshot and the batches after it. All these batches must already be on disk.
   */
  async statesAfter(
    segment: Segment,
  ): Promise<{ readonly producers: ProducerStates; readonly transactions: SegmentTransactions }> {
    const state = this.#state;
    const nowWallMs = this.#context.clock.wallMs();
    const { endOffset: toOffset } = segment;
    let producers = state.producers.replacedBy([]);
    let transactions = noTransactions();
    let fromOffset = 0;
    const { snapshots } = await this.#files.list();
    for (const offset of snapshots.filter((candidate) => candidate <= toOffset).reverse()) {
      const snapshot = await this.#files.readSnapshot(offset);
      if (snapshot === undefined) continue;
      producers = state.producers.replacedBy(snapshot.producers);
      transactions = transactionsIn(snapshot);
      fromOffset = offset;
      break;
    }
    for (const each of state.segments.slice(0, state.segments.indexOf(segment) + 1)) {
      const { baseOffset, endOffset, sizeBytes } = each;
      // Only the transactions aborted in the last segment are returned, so start a new list for each segment
      // after the snapshot. The snapshot's own list belongs to the segment before it.
      if (baseOffset >= fromOffset) transactions = noTransactions();
      if (endOffset <= fromOffset || sizeBytes === 0) continue;
      const from = { position: 0, offset: baseOffset, endPosition: sizeBytes };
      const { nextOffset } = await scanSegment(this.#files, baseOffset, from, (header, _, bytes) => {
        if (header.baseOffset < fromOffset || header.baseOffset >= toOffset) return;
        const aborted = producers.update(header, bytes, nowWallMs);
        if (aborted !== undefined) transactions.aborted.push(aborted);
      });
      // A scan that ends early has hit a corrupt batch. Continuing would miss the sequence numbers in the
      // unread batches, so producers' retries of those batches could be appended twice.
      if (nextOffset < endOffset) throw new CorruptSegment(each, nextOffset);
    }
    transactions.openOffset = openOffsetOf(producers.entries());
    return { producers, transactions };
  }

  async #loadTransactions(segment: Segment): Promise<SegmentTransactions | undefined> {
    const { generation, endOffset } = segment;
    const snapshot = await this.#files.readSnapshot(endOffset);
    const transactions = snapshot ? transactionsIn(snapshot) : (await this.statesAfter(segment)).transactions;
    if (generation !== segment.generation) return undefined;
    segment.transactions ??= transactions;
    if (segment !== this.#state.active) this.#context.indexCache.touch(segment);
    return transactions;
  }

  /**
   * Runs a read within one segment. Returns `undefined` if the read failed because the segment was truncated,
   * replaced or removed. Corruption takes the log offline.
   */
  async within<T>(segment: Segment, read: () => Promise<T>): Promise<T | undefined> {
    if (this.#state.replacing !== undefined) await this.#state.replacing;
    const { generation } = segment;
    const { replacements } = this.#state;
    try {
      return await read();
    } catch (cause) {
      if (segment.removed || generation !== segment.generation) return undefined;
      if (replacements !== this.#state.replacements) return undefined;
      if (cause instanceof KafkaError) throw cause;
      const { baseOffset } = segment;
      this.#onCorrupt(cause, cause instanceof CorruptSegment ? cause.offset : baseOffset);
      const reason = asError(cause).message;
      throw new KafkaError('KAFKA_STORAGE_ERROR', `segment ${baseOffset} cannot be read: ${reason}`, {
        cause,
      });
    }
  }

  #segmentOf(offset: number): Segment {
    const segment = this.#state.segmentAt(offset);
    if (segment === undefined)
      throw new Error(`no segment holds offset ${offset} of ${this.#files.directory}`);
    return segment;
  }

  async #readFrom(
    segment: Segment,
    index: SegmentIndex,
    offset: number,
    bytesMax: number,
    stopOffset: number,
  ): Promise<FetchedRecords> {
    let from = index.floor(offset);
    const { coldReadBytes } = this.#context.limits;
    // Every byte that is read is checksummed, and stays in memory with the response, so a small read takes only a
    // margin for the batches between the index entry and `offset`. A limit of one byte requests a single batch.
    const marginBytes = Math.ceil(coldReadBytes / 8);
    let chunkBytes =
      bytesMax === 1
        ? marginBytes
        : Math.ceil(Math.max(bytesMax, Math.min(bytesMax + marginBytes, coldReadBytes)));
    for (;;) {
      // Cap the read at the end of the segment, so that a 50 MB fetch of a small segment does not allocate 50
      // MB.
      const wantedBytes = Math.min(chunkBytes, segment.sizeBytes - from.position);
      const slab = this.#context.slabs.acquire(wantedBytes);
      const bytes = await this.#files.read(segment.baseOffset, from.position, wantedBytes, slab);
      const batches = new Collector(offset, bytesMax, stopOffset);
      const scan = scanBatches(bytes, from.offset, (header, at) => {
        if (batches.visit(header, bytes, at)) this.#checkEpoch(segment, header);
      });
      const found = batches.found();
      if (found !== undefined) return found;
      const isShort = bytes.length < chunkBytes; // The read reached the end of the segment.
      if (scan.stop === 'broken' || isShort) {
        if (index.isTrusted) throw new CorruptSegment(segment, scan.nextOffset);
        return this.#readFrom(segment, await this.#replaceIndex(segment), offset, bytesMax, stopOffset);
      }
      from = { offset: scan.nextOffset, position: from.position + scan.consumedBytes };
      chunkBytes = Math.max(chunkBytes, scan.neededBytes);
    }
  }

  /**
   * Checks a batch's leader epoch against the log's epoch history, because the batch checksum does not cover
   * that field. A follower that copied a corrupt epoch could not continue replicating.
   */
  #checkEpoch(segment: Segment, { baseOffset, partitionLeaderEpoch }: RecordBatchHeader): void {
    if (this.#state.epochs.epochAt(baseOffset) !== partitionLeaderEpoch)
      throw new CorruptSegment(segment, baseOffset);
  }

  /**
   * Discards an index whose entry did not lead to a valid batch, since the index file rather than the segment
   * may be wrong. A closed segment's index is rebuilt by a scan, and the active segment's index is emptied.
   */
  async #replaceIndex(segment: Segment): Promise<SegmentIndex> {
    if (segment === this.#state.active && segment.index !== undefined) {
      segment.index.clear();
      return segment.index;
    }
    const { generation } = segment;
    const index = await this.#rebuildIndex(segment);
    if (generation === segment.generation) segment.index = index;
    return index;
  }

  async #rebuildIndex(segment: Segment): Promise<SegmentIndex> {
    const { baseOffset, endOffset, sizeBytes } = segment;
    this.#context.logger.info(
      { folder: this.#files.directory, baseOffset },
      'Rebuilding the index of a segment',
    );
    const index = new SegmentIndex(baseOffset, this.#state.config.indexIntervalBytes);
    const from = { position: 0, offset: baseOffset, endPosition: sizeBytes };
    const nowWallMs = this.#context.clock.wallMs();
    const scan = await scanSegment(this.#files, baseOffset, from, (header, _, batch) =>
      index.add(indexedBatch(header, batch, nowWallMs)),
    );
    if (scan.nextOffset !== endOffset) throw new CorruptSegment(segment, scan.nextOffset);
    return index;
  }
}

function transactionsIn({ producers, aborted }: ProducerSnapshot): SegmentTransactions {
  return { aborted: [...aborted], openOffset: openOffsetOf(producers) };
}

/**
 * Collects batches from a scan, starting with the one that contains `offset`, up to the size and offset
 * limits.
 */
class Collector {
  readonly #records: Uint8Array[] = [];
  readonly #offset: number;
  readonly #bytesMax: number;
  readonly #stopOffset: number;
  #sizeBytes = 0;
  #isFull = false;
  /**
   * The offset at which the next read continues. It is `undefined` until the scan reaches the batch that
   * contains the requested offset.
   */
  #nextOffset: number | undefined;

  constructor(offset: number, bytesMax: number, stopOffset: number) {
    this.#offset = offset;
    this.#bytesMax = bytesMax;
    this.#stopOffset = stopOffset;
  }

  /** Adds the batch to the result if it is within the limits. Returns whether it was added. */
  visit(header: RecordBatchHeader, bytes: Uint8Array, at: number): boolean {
    const endOffset = lastOffsetOf(header) + 1;
    if (endOffset <= this.#offset || this.#isFull) return false;
    const { sizeBytes } = header;
    this.#nextOffset ??= this.#offset;
    this.#sizeBytes += sizeBytes;
    this.#isFull =
      endOffset > this.#stopOffset || (this.#records.length > 0 && this.#sizeBytes > this.#bytesMax);
    if (this.#isFull) return false;
    this.#records.push(bytes.subarray(at, at + sizeBytes));
    this.#nextOffset = endOffset;
    return true;
  }

  found(): FetchedRecords | undefined {
    return this.#nextOffset === undefined
      ? undefined
      : { records: this.#records, nextOffset: this.#nextOffset };
  }
}

/** Thrown when a segment contains an invalid batch or ends too early. */
export class CorruptSegment extends Error {
  /** The offset of the first unreadable batch. */
  readonly offset: number;

  constructor(segment: Segment, offset: number) {
    super(`segment ${segment.baseOffset} is corrupt at offset ${offset}`);
    this.offset = offset;
  }
}
registerTwin('CorruptSegment', CorruptSegment);

/**
 * Returns whether the search for aborted transactions can stop at this segment, because no later marker can
 * abort records below `toOffset`.
 */
function isLast({ openOffset }: SegmentTransactions, endOffset: number, toOffset: number): boolean {
  return Math.min(openOffset, endOffset) >= toOffset;
}

function overlapping(
  segments: readonly SegmentTransactions[],
  fromOffset: number,
  toOffset: number,
): AbortedTransaction[] {
  return segments
    .flatMap(({ aborted }) => aborted)
    .filter(({ firstOffset, lastOffset }) => lastOffset >= fromOffset && firstOffset < toOffset)
    .sort((a, b) => a.firstOffset - b.firstOffset);
}
