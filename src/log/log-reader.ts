/** Reads from a log's files, in large chunks and whole batches; also finds where a batch lies. */

import { asError } from '../platform/as-error.ts';
import { KafkaError } from '../protocol/errors.ts';
import { lastOffsetOf, type RecordBatchHeader } from '../protocol/record-batch.ts';
import { scanBatches } from './batch-scan.ts';
import type { ProducerSnapshot } from './checkpoint-format.ts';
import type { LogContext } from './log-context.ts';
import type { LogFiles } from './log-files.ts';
import type { FetchedRecords, LogState } from './log-state.ts';
import { openOffsetOf, type ProducerStates } from './producer-states.ts';
import { isPlausible } from './retention.ts';
import type { Segment } from './segment.ts';
import { indexedBatch, SegmentIndex } from './segment-index.ts';
import { scanSegment } from './segment-scan.ts';
import { type AbortedTransaction, noTransactions, type SegmentTransactions } from './transactions.ts';

export class LogReader {
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #context: LogContext;
  readonly #onCorrupt: (cause: unknown, soundOffset: number) => void;

  constructor(
    state: LogState,
    files: LogFiles,
    context: LogContext,
    onCorrupt: (cause: unknown, soundOffset: number) => void,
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
        throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} was cut off while it was being read`);
      }
      if (offset >= end) return { records: [], nextOffset: offset };
      const { generation } = this.#state;
      const inMemory = this.#state.readTail(offset, bytesMax, end);
      if (inMemory !== undefined) return inMemory;
      const segment = this.#segmentOf(offset);
      // Batches that are not written yet are in memory, and one that is being written may be on disk in part:
      // stop before them.
      const stopOffset = Math.min(end, this.#state.writtenOffset);
      const found = await this.within(segment, async () =>
        this.#readFrom(segment, await this.index(segment), offset, bytesMax, stopOffset),
      );
      // After a cut, what was read may be outdated, so read again. (A deletion leaves it as it was.)
      if (found === undefined || generation !== this.#state.generation) continue;
      return found;
    }
  }

  /**
   * Finds on disk where the batch that holds `offset` begins, without relying on what lies at `offset` or
   * behind it. In a log that is cut because of damage, returns the end of the sound batches if that comes
   * first.
   */
  async find(offset: number): Promise<{ segment: Segment; position: number; baseOffset: number }> {
    const segment = this.#segmentOf(offset);
    const start = { offset: segment.baseOffset, position: 0 };
    const hint = segment.index?.floor(offset) ?? start;
    let sound = { segment, position: 0, baseOffset: segment.baseOffset };
    for (const from of [hint, start]) {
      let found: typeof sound | undefined;
      const range = { ...from, endPosition: segment.sizeBytes };
      const scan = await scanSegment(this.#files, segment.baseOffset, range, (header, position) => {
        if (lastOffsetOf(header) < offset) return undefined;
        found ??= { segment, position, baseOffset: header.baseOffset };
        return 'stop';
      });
      sound = found ?? { segment, position: scan.position, baseOffset: scan.nextOffset };
      if (scan.nextOffset >= offset) return sound;
    }
    // A cut at the damage would also remove records below `offset`, which may have been acknowledged and
    // which nobody asked to remove.
    const { failed, soundOffset } = this.#state;
    if (failed === undefined || soundOffset < offset) throw new DamagedSegment(segment, sound.baseOffset);
    return sound;
  }

  /** Returns the index of a segment from memory or from its files, or rebuilds it by a scan. */
  async index(segment: Segment): Promise<SegmentIndex> {
    if (segment.index === undefined) {
      const { generation } = segment;
      const intervalBytes = this.#state.config.indexIntervalBytes;
      const index =
        (await this.#files.readIndex(segment, intervalBytes)) ?? (await this.#rebuildIndex(segment));
      // This index describes the segment before it was cut, and would mislead later appends.
      if (generation !== segment.generation) return index;
      segment.index ??= index;
      segment.maxTimestamp ??= index.maxTimestamp;
    }
    // Keep the index of a closed segment until its file is whole: before that, no scan could rebuild it.
    const isWritten = segment.endOffset <= this.#state.writtenOffset;
    if (isWritten && segment !== this.#state.active) this.#context.indexCache.touch(segment);
    return segment.index;
  }

  /** Loads the largest timestamps of the oldest segments, up to the first that retention by time keeps. */
  async loadTimestamps(nowWallMs: number): Promise<void> {
    const beforeMs = nowWallMs - this.#state.config.retentionMs;
    for (const segment of [...this.#state.segments]) {
      if (segment.removed) continue;
      try {
        if (segment.maxTimestamp === undefined) await this.within(segment, () => this.index(segment));
      } catch {
        return; // The log stands down by now, or the next pass will know.
      }
      // The timestamp is still unknown if the segment was cut meanwhile.
      const { maxTimestamp = beforeMs } = segment;
      if (maxTimestamp >= beforeMs && isPlausible(maxTimestamp, this.#state.config, nowWallMs)) return;
    }
  }

  /**
   * Returns the transactions that were aborted and have records between two offsets, in the order of their
   * first offsets. The result is synchronous for segments that this process appended to or used lately.
   */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const { segments } = this.#state;
    const first = segments.indexOf(this.#segmentOf(fromOffset));
    const known: SegmentTransactions[] = [];
    for (const { transactions, endOffset } of segments.slice(first)) {
      if (transactions === undefined) return this.#loadAborted(segments.slice(first), fromOffset, toOffset);
      known.push(transactions);
      if (isLast(transactions, endOffset, toOffset)) break;
    }
    return overlapping(known, fromOffset, toOffset);
  }

  /** Holds on to what it has loaded: the cache may be too small to have all of these segments at once. */
  async #loadAborted(
    segments: readonly Segment[],
    fromOffset: number,
    toOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    const known: SegmentTransactions[] = [];
    for (const segment of segments) {
      const transactions =
        segment.transactions ?? (await this.within(segment, () => this.#loadTransactions(segment)));
      // The segment was cut or removed meanwhile.
      if (transactions === undefined) return this.abortedBetween(fromOffset, toOffset);
      known.push(transactions);
      if (isLast(transactions, segment.endOffset, toOffset)) break;
    }
    return overlapping(known, fromOffset, toOffset);
  }

  /**
   * Restores the states of the producers at the end of `segment`, and the transactions that were aborted in it,
   * from the newest snapshot up to there and the batches after that. All of it must be in the files.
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
      // A snapshot tells of the segment before it.
      if (baseOffset >= fromOffset) transactions = noTransactions();
      if (endOffset <= fromOffset || sizeBytes === 0) continue;
      const from = { position: 0, offset: baseOffset, endPosition: sizeBytes };
      const { nextOffset } = await scanSegment(this.#files, baseOffset, from, (header, _, bytes) => {
        if (header.baseOffset < fromOffset || header.baseOffset >= toOffset) return;
        const aborted = producers.update(header, bytes, nowWallMs);
        if (aborted !== undefined) transactions.aborted.push(aborted);
      });
      // Producers that wrote behind the damage would be forgotten, and their retries taken for new batches.
      if (nextOffset < endOffset) throw new DamagedSegment(each, nextOffset);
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
   * Runs a read within one segment. Returns `undefined` if the segment was cut or removed meanwhile. Damage
   * makes the log stand down.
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
      this.#onCorrupt(cause, cause instanceof DamagedSegment ? cause.offset : baseOffset);
      const reason = asError(cause).message;
      throw new KafkaError('KAFKA_STORAGE_ERROR', `segment ${baseOffset} cannot be read: ${reason}`, {
        cause,
      });
    }
  }

  #segmentOf(offset: number): Segment {
    const segment = this.#state.segmentAt(offset);
    if (segment === undefined) throw new Error(`no segment holds offset ${offset} of ${this.#files.folder}`);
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
    let chunkBytes = Math.max(bytesMax, this.#context.limits.coldReadBytes);
    for (;;) {
      // Read no more than the segment has: a request for 50 MB of a short segment must not cost 50 MB.
      const wantedBytes = Math.min(chunkBytes, segment.sizeBytes - from.position);
      const slab = this.#context.slabs.lend(wantedBytes);
      const bytes = await this.#files.read(segment.baseOffset, from.position, wantedBytes, slab);
      const batches = new Collector(offset, bytesMax, stopOffset);
      const scan = scanBatches(bytes, from.offset, (header, at) => {
        if (batches.visit(header, bytes, at)) this.#checkEpoch(segment, header);
      });
      const found = batches.found();
      if (found !== undefined) return found;
      const isShort = bytes.length < chunkBytes; // so there is no more
      if (scan.stop === 'broken' || isShort) {
        if (index.isTrusted) throw new DamagedSegment(segment, scan.nextOffset);
        return this.#readFrom(segment, await this.#replaceIndex(segment), offset, bytesMax, stopOffset);
      }
      from = { offset: scan.nextOffset, position: from.position + scan.consumedBytes };
      chunkBytes = Math.max(chunkBytes, scan.neededBytes);
    }
  }

  /** Checks the epoch, which no checksum covers. A follower that took over a wrong one would get stuck. */
  #checkEpoch(segment: Segment, { baseOffset, partitionLeaderEpoch }: RecordBatchHeader): void {
    if (this.#state.epochs.epochAt(baseOffset) !== partitionLeaderEpoch)
      throw new DamagedSegment(segment, baseOffset);
  }

  /** Replaces an index that was read from files and led to no batch, since it may be wrong. */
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
      { folder: this.#files.folder, baseOffset },
      'Rebuilding the index of a segment',
    );
    const index = new SegmentIndex(baseOffset, this.#state.config.indexIntervalBytes);
    const from = { position: 0, offset: baseOffset, endPosition: sizeBytes };
    const nowWallMs = this.#context.clock.wallMs();
    const scan = await scanSegment(this.#files, baseOffset, from, (header, _, batch) =>
      index.add(indexedBatch(header, batch, nowWallMs)),
    );
    if (scan.nextOffset !== endOffset) throw new DamagedSegment(segment, scan.nextOffset);
    return index;
  }
}

function transactionsIn({ producers, aborted }: ProducerSnapshot): SegmentTransactions {
  return { aborted: [...aborted], openOffset: openOffsetOf(producers) };
}

/** Picks the batches to return from a scan: those from the one that holds `offset` on, while they fit. */
class Collector {
  readonly #records: Uint8Array[] = [];
  readonly #offset: number;
  readonly #bytesMax: number;
  readonly #stopOffset: number;
  #sizeBytes = 0;
  #isFull = false;
  /** `undefined` until the scan reaches the batch that holds the offset. */
  #nextOffset: number | undefined;

  constructor(offset: number, bytesMax: number, stopOffset: number) {
    this.#offset = offset;
    this.#bytesMax = bytesMax;
    this.#stopOffset = stopOffset;
  }

  /** Takes the batch if it is one of those to return; returns whether it is. */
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

/** Thrown when a segment that must be whole is damaged. */
export class DamagedSegment extends Error {
  /** The first batch that cannot be read. */
  readonly offset: number;

  constructor(segment: Segment, offset: number) {
    super(`segment ${segment.baseOffset} is damaged at offset ${offset}`);
    this.offset = offset;
  }
}

/** Later markers end transactions that are open in this segment, or begin later. */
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
