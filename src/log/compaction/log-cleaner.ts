/**
 * Cleans one log: has what is new read, to learn the newest offset of each key, then each closed segment written anew
 * with the records that stay, and puts the new ones in place (`segment-swap.ts`). The work (`work.ts`) is done in small
 * steps, and given up when the log is cut, closed or removed meanwhile.
 */

import { KafkaError } from '../../protocol/errors.ts';
import { RECORD_BATCH_HEADER_BYTES, readBatchHeader } from '../../protocol/record-batch.ts';
import { encodeProducers } from '../checkpoint-format.ts';
import { isDiskFull } from '../file-helpers.ts';
import type { LogContext } from '../log-context.ts';
import type { LogFiles } from '../log-files.ts';
import type { LogReader } from '../log-reader.ts';
import type { LogState } from '../log-state.ts';
import type { LogWriter } from '../log-writer.ts';
import { Segment } from '../segment.ts';
import { Interrupted, type Pace, STEP_BYTES, Walk } from '../segment-walk.ts';
import { bytesOf, type DirtyPart, dirtyPartOf, groupsOf } from './dirty-part.ts';
import type { WrittenSegment } from './segment-rewrite.ts';
import { SegmentSwap } from './segment-swap.ts';
import type { CompactionRun, CompactionWork } from './work.ts';

/** The most memory that the keys of one run take. If there are more keys, the next run goes on with them. */
const MAP_BYTES_MAX = 16 * 2 ** 20;
/** A key takes 16 bytes in the map, and well compressed hardly any in the log. */
const MAP_BYTES_PER_BYTE = 16;
const PACKED_BYTES_MAX = 64 * 2 ** 10;

/** The part of the node that the cleaner needs. */
export interface CleanerPace extends Pace {
  isStopping(): boolean;
  hasRoom(): boolean;
  secret(): Uint8Array;
  begin(run: CompactionRun): Promise<CompactionWork>;
}

export interface CleaningReport {
  readonly fromOffset: number;
  readonly endOffset: number;
  readonly bytesRead: number;
  readonly bytesKept: number;
  readonly recordsRead: number;
  readonly recordsKept: number;
  /** Records from before the topic was compacted. They go, as in Kafka. */
  readonly keylessRecords: number;
}

export class LogCleaner {
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #writer: LogWriter;
  readonly #context: LogContext;
  readonly #isClosed: () => boolean;
  #running: Promise<unknown> = Promise.resolve();

  constructor(
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    writer: LogWriter,
    context: LogContext,
    isClosed: () => boolean,
  ) {
    this.#state = state;
    this.#files = files;
    this.#reader = reader;
    this.#writer = writer;
    this.#context = context;
    this.#isClosed = isClosed;
  }

  /** Returns what there is to clean; `undefined` if the log is not compacted, or not in order. */
  async survey(nowWallMs: number): Promise<(DirtyPart & { readonly isDue: boolean }) | undefined> {
    const state = this.#state;
    const { config } = state;
    if (!config.isCompacted || this.#isVoid(state.generation)) return undefined;
    const closed = state.segments.slice(0, -1);
    for (const segment of closed) {
      if (config.minCompactionLagMs === 0) break;
      if (segment.maxTimestamp !== undefined || segment.endOffset <= state.cleanedOffset) continue;
      await this.#reader.within(segment, () => this.#reader.index(segment));
    }
    const unfinished = state.rolled[0]?.segment.baseOffset ?? Number.POSITIVE_INFINITY;
    const settled = Math.min(state.lastStableOffset, state.durableOffset, unfinished);
    const part = dirtyPartOf(closed, config, state.cleanedOffset, settled, nowWallMs);
    const isDue =
      part.dirtyBytes > 0 &&
      (part.dirtyRatio > config.minCleanableDirtyRatio || (await this.#isOverdue(part, nowWallMs)));
    return { ...part, isDue };
  }

  /** Cleans `part` as far as the keys fit the memory. Returns `undefined` if it was interrupted. */
  clean(part: DirtyPart, nowWallMs: number, pace: CleanerPace): Promise<CleaningReport | undefined> {
    const run = this.#clean(part, nowWallMs, pace).catch((error) => {
      if (error instanceof Interrupted) return undefined;
      throw error;
    });
    this.#running = run.catch(() => {}); // the caller sees it
    return run;
  }

  /** Resolves once no run works on the files of a closed log. */
  async idle(): Promise<void> {
    await this.#running;
  }

  #isVoid(generation: number): boolean {
    const { failed, cut } = this.#state;
    return (
      this.#isClosed() || failed !== undefined || cut !== undefined || generation !== this.#state.generation
    );
  }

  /** Returns whether the oldest record that no run has looked at has waited for `max.compaction.lag.ms`. */
  async #isOverdue({ segments }: DirtyPart, nowWallMs: number): Promise<boolean> {
    const { cleanedOffset, config } = this.#state;
    const oldest = segments.find(({ endOffset }) => endOffset > cleanedOffset);
    if (oldest === undefined || !Number.isSafeInteger(config.maxCompactionLagMs)) return false;
    const batch = await this.#reader.within(oldest, () =>
      this.#files.read(oldest.baseOffset, 0, RECORD_BATCH_HEADER_BYTES),
    );
    return batch !== undefined && nowWallMs - readBatchHeader(batch).maxTimestamp > config.maxCompactionLagMs;
  }

  async #clean(part: DirtyPart, nowWallMs: number, pace: CleanerPace): Promise<CleaningReport> {
    const { folder } = this.#files;
    const startOffset = part.segments[0]?.baseOffset ?? 0;
    const aborted = await this.#reader.abortedBetween(startOffset, part.endOffset);
    const mapBytesMax = Math.min(part.dirtyBytes * MAP_BYTES_PER_BYTE, MAP_BYTES_MAX);
    const work = await pace.begin({ folder, aborted, mapBytesMax, secret: pace.secret() });
    try {
      return await this.#cleanBy(work, part, nowWallMs, pace);
    } finally {
      // Nothing that counts depends on it.
      await work.end().catch(() => {});
    }
  }

  async #cleanBy(
    work: CompactionWork,
    part: DirtyPart,
    nowWallMs: number,
    pace: CleanerPace,
  ): Promise<CleaningReport> {
    const state = this.#state;
    const { generation, config, cleanedOffset: fromOffset } = state;
    const isVoid = () => pace.isStopping() || !pace.hasRoom() || this.#isVoid(generation);
    const walk = new Walk(this.#reader, pace, isVoid);
    const endOffset = await this.#noteKeys(part, work, walk);
    if (endOffset <= fromOffset)
      throw new KafkaError('RECORD_LIST_TOO_LARGE', `the batch at ${fromOffset} has too many keys`);
    await work.decide({
      endOffset,
      nowWallMs,
      deleteRetentionMs: config.deleteRetentionMs,
      isOnAllReplicas: state.isOnAllReplicas,
      producers: state.producers.entriesBefore(endOffset),
    });
    // A replica whose log ends below what it knew to be committed starts over: its cleaned segments may lack
    // records that only others still have. So the high watermark must be on disk first.
    await this.#context.persistOffsets();
    const sum = { bytesRead: 0, bytesKept: 0, recordsRead: 0, recordsKept: 0, keylessRecords: 0 };
    const cleaned = part.segments.filter(({ baseOffset }) => baseOffset < endOffset);
    for (const group of groupsOf(cleaned, config.segmentBytes)) {
      const written = await this.#cleanGroup(group, work, walk, pace);
      sum.bytesRead += bytesOf(group);
      sum.bytesKept += written.sizeBytes;
      sum.recordsRead += written.recordsRead;
      sum.recordsKept += written.recordsKept;
      sum.keylessRecords += written.keylessRecords;
    }
    state.cleanedOffset = endOffset;
    return { fromOffset, endOffset, ...sum };
  }

  /** Has the keys noted from the last run's end on, as far as there is room for them. Returns where that ends. */
  async #noteKeys({ segments, endOffset }: DirtyPart, work: CompactionWork, walk: Walk): Promise<number> {
    // The last batch of the run before was left as it is.
    const fromOffset = Math.max(this.#state.cleanedOffset - 1, segments[0]?.baseOffset ?? 0);
    for (const segment of segments) {
      if (segment.endOffset <= fromOffset) continue;
      for await (const _ of walk.steps(segment, (from) => work.read(segment.baseOffset, from))) {
        const fullAt = await work.noteKeys(fromOffset);
        if (fullAt !== undefined) return fullAt;
      }
    }
    return endOffset;
  }

  /** Has one segment written, and puts it in place of several. */
  async #cleanGroup(
    group: readonly Segment[],
    work: CompactionWork,
    walk: Walk,
    pace: CleanerPace,
  ): Promise<WrittenSegment> {
    const [from, to] = [(group[0] as Segment).baseOffset, (group.at(-1) as Segment).endOffset];
    const { disk, pool } = this.#context;
    const { indexIntervalBytes, maxMessageBytes } = this.#state.config;
    const swap = new SegmentSwap(disk, pool, this.#files.folder, from, to);
    let written: WrittenSegment;
    try {
      const batchBytesMax = Math.min(PACKED_BYTES_MAX, maxMessageBytes);
      await work.open({ path: swap.written, from, to, batchBytesMax, indexIntervalBytes });
      for (const segment of group)
        for await (const _ of walk.steps(segment, (at) => work.read(segment.baseOffset, at)))
          await work.rewrite();
      written = await work.close();
      const isChanged = group.length > 1 || written.changes > 0;
      if (isChanged) await this.#writer.exclusively(() => this.#replace(group, written, swap, walk, pace));
      else await swap.abandon();
    } catch (error) {
      await swap.abandon();
      throw error;
    }
    await pace.after(written.sizeBytes);
    return written;
  }

  async #replace(
    group: readonly Segment[],
    { sizeBytes, maxTimestamp, index, forgottenMarkers }: WrittenSegment,
    swap: SegmentSwap,
    walk: Walk,
    pace: CleanerPace,
  ): Promise<void> {
    const state = this.#state;
    const [first, last] = [group[0] as Segment, group.at(-1) as Segment];
    walk.check(group);
    if (group.length > 1 || forgottenMarkers.size > 0)
      await this.#keepTransactions(first, last, forgottenMarkers);
    walk.check(group);
    const cleaned = Segment.ofFile(first.baseOffset, last.endOffset, sizeBytes, last.appendedWallMs);
    cleaned.maxTimestamp = maxTimestamp;
    // From here on the log has the new segment, and whoever reads from its files waits for it.
    let done = (): void => {};
    state.replace(group, cleaned, new Promise((resolve) => (done = resolve)));
    for (const segment of group) this.#context.indexCache.forget(segment);
    try {
      await this.#putInPlace(swap, pace);
      await this.#files.writeIndex(first.baseOffset, index).catch((error) => {
        // A scan can make it anew.
        if (!isDiskFull(error)) throw error;
      });
    } finally {
      state.replacing = undefined;
      done();
    }
  }

  /** On a full disk, this goes on until there is room, or the process ends and the next start goes on. */
  async #putInPlace(swap: SegmentSwap, pace: CleanerPace): Promise<void> {
    for (;;) {
      try {
        await swap.commit();
        await swap.finish();
        return;
      } catch (error) {
        if (!isDiskFull(error) || pace.isStopping() || this.#isClosed()) throw error;
        await pace.after(STEP_BYTES);
      }
    }
  }

  /**
   * Writes the snapshot at the end of a new segment: it has the aborted transactions of all that were replaced,
   * but for those whose marker is gone. A reader would take later records of their producers for aborted.
   */
  async #keepTransactions(
    first: Segment,
    last: Segment,
    forgottenMarkers: ReadonlySet<number>,
  ): Promise<void> {
    const [from, to] = [first.baseOffset, last.endOffset];
    const aborted = (await this.#reader.abortedBetween(from, to)).filter(
      ({ lastOffset }) => lastOffset >= from && lastOffset < to && !forgottenMarkers.has(lastOffset),
    );
    const snapshot = await this.#files.readSnapshot(to);
    const producers = snapshot?.producers ?? (await this.#reader.statesAfter(last)).producers.entries();
    await this.#files.writeSnapshot(to, encodeProducers({ producers, aborted }));
  }
}
