/**
 * Compacts one log. It first builds a map of the newest offset of each key from the dirty records, then
 * rewrites the closed segments with the retained records and swaps them in (`segment-swap.ts`). The work
 * (`work.ts`) runs in small steps and is abandoned if the log is truncated, closed or removed.
 */

import { DiskError } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { encodeProducers } from '../checkpoints/checkpoint-format.ts';
import { isDiskFull } from '../files/file-helpers.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { KeyIndex } from '../keys/key-index.ts';
import type { SegmentKeys } from '../keys/segment-keys.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import type { LogReader } from '../reading/log-reader.ts';
import { closedOffset } from '../retention/erasure-backlog.ts';
import { heldFromOffsetOf, mustCompactToErase, mustPurgeToErase } from '../retention/log-erasure.ts';
import { isPlausible, segmentBytesOf } from '../retention/retention.ts';
import { Segment } from '../segments/segment.ts';
import { Interrupted, STEP_BYTES, type Throttle, Walk } from '../segments/segment-walk.ts';
import type { LogWriter } from '../writing/log-writer.ts';
import { isHorizonTooDistant } from './compactor.ts';
import { DeadShare } from './dead-share.ts';
import {
  bytesOf,
  type DirtyPart,
  dirtyPartOf,
  dirtySizeOf,
  groupsOf,
  type LastCompaction,
  mayHoldFinishedJobs,
  splitOffLarge,
} from './dirty-part.ts';
import type { WrittenSegment } from './segment-rewrite.ts';
import { SegmentSwap } from './segment-swap.ts';
import { type ErasureRequest, UnwantedRecords } from './unwanted-records.ts';
import { type CompactionRun, type CompactionWork, LocalWork } from './work.ts';

/** The size to which the offset map may grow. Keys that do not fit are left for the next compaction. */
const MAP_BYTES_MAX = 16 * 2 ** 20;
const PACKED_BYTES_MAX = 64 * 2 ** 10;
/** Compaction stops waiting for a backup at this size, because a new leader of a delay topic must read all of it. */
const POSTPONED_BYTES_MAX = 64 * 2 ** 20;

/** The services that the node's cleaner provides while one log is compacted. */
export interface CleanerHost extends Throttle {
  isStopping(): boolean;
  hasRoom(): boolean;
  secret(): Uint8Array;
  begin(run: CompactionRun): Promise<CompactionWork>;
}

/** Is called before the tombstones below an offset are removed. Resolving to false interrupts the compaction. */
export type ConfirmPurge = (endOffset: number) => Promise<boolean>;

export interface CleaningReport {
  readonly fromOffset: number;
  readonly endOffset: number;
  readonly bytesRead: number;
  readonly bytesKept: number;
  readonly recordsRead: number;
  readonly recordsKept: number;
  /**
   * The number of records without a key, written before compaction was enabled. They are removed, as in
   * Kafka.
   */
  readonly keylessRecords: number;
}

export class LogCleaner {
  readonly unwanted: UnwantedRecords;
  readonly #state: LogState;
  readonly #files: LogFiles;
  readonly #reader: LogReader;
  readonly #writer: LogWriter;
  readonly #keys: KeyIndex;
  readonly #context: LogContext;
  readonly #isClosed: () => boolean;
  readonly #holdsState: () => boolean;
  readonly #deadShare = new DeadShare();
  #running: Promise<unknown> = Promise.resolve();
  /** The log's generation at the last survey, whose result a truncation invalidates. */
  #surveyedGeneration = 0;
  /**
   * The time from which all tombstones that the last compaction retained can be removed. It is -1 if there are
   * none, and undefined before the first compaction since startup.
   */
  #deleteHorizonMs: number | undefined;
  #last: LastCompaction = { atWallMs: 0, recordsKept: 0 };

  constructor(
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    writer: LogWriter,
    keys: KeyIndex,
    context: LogContext,
    isClosed: () => boolean,
    holdsState: () => boolean,
  ) {
    this.unwanted = new UnwantedRecords(state);
    this.#state = state;
    this.#files = files;
    this.#reader = reader;
    this.#writer = writer;
    this.#keys = keys;
    this.#context = context;
    this.#isClosed = isClosed;
    this.#holdsState = holdsState;
  }

  /**
   * Returns the range that can be compacted, or `undefined` if the log is not compacted or is closed, corrupt
   * or being truncated. The range excludes the records from `keptSinceMs` on, unless they are too many,
   * and all records from `keptFromOffset` on. A group has yet to read the records from `unreadOffset` on.
   */
  async survey(
    nowWallMs: number,
    keptSinceMs?: number,
    keptFromOffset = Number.POSITIVE_INFINITY,
    unreadOffset = Number.POSITIVE_INFINITY,
  ): Promise<(DirtyPart & { readonly isDue: boolean }) | undefined> {
    const state = this.#state;
    const { config } = state;
    if (!config.isCompacted || this.#isCancelled(state.generation)) return undefined;
    this.#surveyedGeneration = state.generation;
    state.unreadOffset = unreadOffset;
    const closed = state.segments.slice(0, -1);
    for (const segment of closed) {
      if (config.minCompactionLagMs === 0 && keptSinceMs === undefined) break;
      if (segment.maxTimestamp !== undefined || segment.endOffset <= state.cleanedOffset) continue;
      await this.#reader.within(segment, () => this.#reader.index(segment));
    }
    const unfinished = state.rolled[0]?.segment.baseOffset ?? Number.POSITIVE_INFINITY;
    const settled = Math.min(state.lastStableOffset, state.durableOffset, unfinished, keptFromOffset);
    const dateOf = this.#context.dates.at(nowWallMs);
    // Timestamps far in the future would stop compaction until then, so such a segment ages from its last append.
    const misdated = closed
      .filter(({ maxTimestamp = -1 }) => maxTimestamp >= 0 && !isPlausible(maxTimestamp, config, nowWallMs))
      .map((segment) => ({ endOffset: segment.endOffset, sinceMs: dateOf(segment, segment.appendedWallMs) }));
    const olderThan = (lagMs: number) => {
      const minCompactionLagMs = Math.max(config.minCompactionLagMs, lagMs);
      const youngestMs = nowWallMs - minCompactionLagMs;
      const agedOffset = Math.max(
        closedOffset(state.erasure.uncompacted, youngestMs),
        misdated.findLast(({ sinceMs }) => sinceMs <= youngestMs)?.endOffset ?? 0,
      );
      return dirtyPartOf(closed, { minCompactionLagMs }, state.cleanedOffset, settled, nowWallMs, agedOffset);
    };
    const backedUp = keptSinceMs === undefined ? undefined : olderThan(nowWallMs - keptSinceMs);
    // For a backup, a log that is rolled early keeps the history that an ordinary log has in its active segment.
    const isRolledEarly = this.#holdsState() || (config.erasure && !config.holdsJobCopies);
    const postponedBytesMax = isRolledEarly ? config.segmentBytes : POSTPONED_BYTES_MAX;
    const awaitsBackup = backedUp !== undefined && this.#dirtyBytesAfter(backedUp) < postponedBytesMax;
    // While a closed segment has to wait, rolling further ones early would only leave many small files.
    state.isCompactionPostponed = awaitsBackup || keptFromOffset < (closed.at(-1)?.endOffset ?? 0);
    const part = awaitsBackup ? backedUp : olderThan(0);
    const isDue =
      part.dirtyBytes > 0
        ? part.dirtyRatio > config.minCleanableDirtyRatio ||
          this.mayFreeJobs(part.endOffset, nowWallMs) ||
          this.#mayBeHalfDead(part.segments) ||
          (await this.#isOverdue(part, nowWallMs))
        : this.#hasExpiredTombstones(part, nowWallMs);
    if (isDue || part.segments.length === 0 || part.endOffset < state.cleanedOffset)
      return { ...part, isDue };
    if (mustCompactToErase(state, part.endOffset, nowWallMs))
      return { ...part, isDue: true, isOnlyForErasure: true };
    if (!mustPurgeToErase(state, nowWallMs)) return { ...part, isDue: false };
    // The new records stay out of this pass, because they would cause a rewrite of the large segments.
    const cleaned = part.segments.filter(({ baseOffset }) => baseOffset < state.cleanedOffset);
    const size = dirtySizeOf(cleaned, state.cleanedOffset);
    return { ...part, ...size, segments: cleaned, isDue: cleaned.length > 0, isOnlyForErasure: true };
  }

  /** Returns whether compacting a delay or status topic up to an offset is worthwhile, whatever its dirty ratio. */
  mayFreeJobs(endOffset: number, nowWallMs: number): boolean {
    const { config, segments, cleanedOffset, logStartOffset, isCompactionPostponed } = this.#state;
    if (!config.holdsJobCopies || isCompactionPostponed) return false;
    const dirtyRecords = endOffset - Math.max(cleanedOffset, logStartOffset);
    return mayHoldFinishedJobs(bytesOf(segments), dirtyRecords, this.#last, nowWallMs);
  }

  /**
   * Returns whether the active segment of a log of state should be rolled and compacted now. While closed segments have
   * to wait, each further one is as large as all of them, so that they stay few.
   */
  wantsActiveSegment(): boolean {
    const { segments, active, cleanedOffset } = this.#state;
    if (this.unwanted.request) return this.unwanted.segmentsOf(this.unwanted.request).includes(active);
    const { dirtyBytes } = dirtySizeOf(segments, cleanedOffset);
    return active.sizeBytes > 0 && 2 * active.sizeBytes >= dirtyBytes && this.#mayBeHalfDead(segments);
  }

  #mayBeHalfDead(segments: readonly Segment[]): boolean {
    const { cleanedOffset, config } = this.#state;
    const { dirtyBytes, dirtyRecords } = dirtySizeOf(segments, cleanedOffset);
    const sizes = { cleanBytes: bytesOf(segments) - dirtyBytes, dirtyBytes, dirtyRecords };
    return this.#deadShare.mayBeHigh(sizes, config.minCleanableDirtyRatio) && this.#holdsState();
  }

  /** Compacts `part` until the offset map is full. Returns `undefined` if compaction was interrupted. */
  clean(
    part: DirtyPart,
    nowWallMs: number,
    host: CleanerHost,
    confirmPurge?: ConfirmPurge,
  ): Promise<CleaningReport | undefined> {
    if (this.#isCancelled(this.#surveyedGeneration) || part.segments.some(({ removed }) => removed))
      return Promise.resolve(undefined);
    return this.#interruptible(this.#clean(part, nowWallMs, host, confirmPurge));
  }

  /** Erases single records of a log without compaction, and its aborted records, which may be copies of them. */
  erase(request: ErasureRequest, nowWallMs: number, host: CleanerHost): Promise<number | undefined> {
    return this.#interruptible(this.#erase(request, nowWallMs, host));
  }

  #interruptible<T>(work: Promise<T>): Promise<T | undefined> {
    const { generation } = this.#state;
    const run = work.catch((error) => {
      if (error instanceof Interrupted) return undefined;
      // A reset replaces the log's directory without waiting for the compaction.
      if (error instanceof DiskError && error.code === 'ENOENT' && this.#isCancelled(generation))
        return undefined;
      throw error;
    });
    this.#running = run.catch(() => {}); // The caller receives the error.
    return run;
  }

  /** Resolves when the running compaction, if any, has stopped. Call it after closing the log. */
  async idle(): Promise<void> {
    await this.#running;
  }

  #dirtyBytesAfter(part: DirtyPart): number {
    const { segments, cleanedOffset } = this.#state;
    return bytesOf(segments.filter(({ endOffset }) => endOffset > Math.max(part.endOffset, cleanedOffset)));
  }

  #isCancelled(generation: number): boolean {
    const { failed, truncation } = this.#state;
    return (
      this.#isClosed() ||
      failed !== undefined ||
      truncation !== undefined ||
      generation !== this.#state.generation
    );
  }

  /** Returns whether the oldest uncompacted record is older than `max.compaction.lag.ms`. */
  async #isOverdue({ segments }: DirtyPart, nowWallMs: number): Promise<boolean> {
    const { cleanedOffset, config } = this.#state;
    const oldest = segments.find(({ endOffset }) => endOffset > cleanedOffset);
    if (oldest === undefined || !Number.isSafeInteger(config.maxCompactionLagMs)) return false;
    return nowWallMs - (await this.#reader.firstBatchMs(oldest)) > config.maxCompactionLagMs;
  }

  /** Returns whether a log without new records must be compacted again to remove its tombstones. */
  #hasExpiredTombstones({ segments, endOffset }: DirtyPart, nowWallMs: number): boolean {
    const { cleanedOffset, isOnAllReplicas, config, lastPurge } = this.#state;
    if (segments.length === 0 || endOffset !== cleanedOffset || !isOnAllReplicas) return false;
    if (config.keepsTombstones) return false;
    // `mustPurgeToErase` knows when tombstones that wait for a group can go.
    const heldFromOffset = Math.min(
      heldFromOffsetOf(this.#state, nowWallMs),
      lastPurge?.heldFromOffset ?? cleanedOffset,
    );
    if (heldFromOffset < cleanedOffset) return false;
    // After a restart, only a pass over the whole log finds the tombstones. That is worth its cost only for a
    // topic that sets a deadline for compaction.
    if (this.#deleteHorizonMs === undefined) return Number.isSafeInteger(config.maxCompactionLagMs);
    // A pass also corrects a horizon that is too distant.
    const isTooDistant = isHorizonTooDistant(this.#deleteHorizonMs, nowWallMs, config.deleteRetentionMs);
    return this.#deleteHorizonMs >= 0 && (nowWallMs >= this.#deleteHorizonMs || isTooDistant);
  }

  async #clean(
    part: DirtyPart,
    nowWallMs: number,
    host: CleanerHost,
    confirmPurge: ConfirmPurge | undefined,
  ): Promise<CleaningReport> {
    const { directory } = this.#files;
    const startOffset = part.segments[0]?.baseOffset ?? 0;
    // The worker thread reads only files, and a compacted segment takes the name of one that it replaces.
    await this.#writer.releaseJournal();
    const aborted = await this.#reader.abortedBetween(startOffset, part.endOffset);
    const work = await host.begin({
      directory,
      aborted,
      mapBytesMax: MAP_BYTES_MAX,
      secret: host.secret(),
      mergesCommits: this.#holdsState(),
    });
    try {
      return await this.#cleanBy(work, part, nowWallMs, host, confirmPurge);
    } finally {
      // `work.end()` only releases files and memory, so its failure can be ignored.
      await work.end().catch(() => {});
    }
  }

  async #cleanBy(
    work: CompactionWork,
    part: DirtyPart,
    nowWallMs: number,
    host: CleanerHost,
    confirmPurge: ConfirmPurge | undefined,
  ): Promise<CleaningReport> {
    const state = this.#state;
    const { generation, config, cleanedOffset: fromOffset } = state;
    const isCancelled = () => host.isStopping() || !host.hasRoom() || this.#isCancelled(generation);
    const walk = new Walk(this.#reader, host, isCancelled);
    const endOffset = await this.#mapKeys(part, work, walk);
    if (endOffset < part.endOffset && endOffset <= fromOffset)
      throw new KafkaError('RECORD_LIST_TOO_LARGE', `the batch at ${fromOffset} has too many keys`);
    const heldFromOffset = heldFromOffsetOf(state, nowWallMs);
    await work.decide({
      endOffset,
      heldFromOffset,
      nowWallMs,
      deleteRetentionMs: config.deleteRetentionMs,
      keepsTombstones: config.keepsTombstones,
      isErasing: config.erasure !== undefined,
      isOnAllReplicas: state.isOnAllReplicas,
      producers: state.producers.entriesBefore(endOffset),
    });
    // Checkpoint the high watermark first, so that even after a crash it covers all compacted records.
    // `truncateTo` relies on it to detect a truncation into the compacted range. The whole log must then be
    // refetched, because the older values of the truncated keys are gone.
    await this.#context.persistOffsets();
    state.cleaningOffset = endOffset;
    const sum = { bytesRead: 0, bytesKept: 0, recordsRead: 0, recordsKept: 0, keylessRecords: 0 };
    // A pass without new records changes nothing before the first tombstone. A lagging group can cause many such passes.
    const isOnlyPurge = part.dirtyBytes === 0 && Boolean(config.erasure?.groupHoldMs);
    const skippedOffset = isOnlyPurge ? (state.lastPurge?.firstOffset ?? 0) : 0;
    const cleaned = part.segments.filter(
      (segment) => segment.baseOffset < endOffset && segment.endOffset > skippedOffset,
    );
    let deleteHorizonMs = -1;
    let firstHorizonMs = Number.POSITIVE_INFINITY;
    let firstOffset = endOffset;
    const groups = groupsOf(cleaned, segmentBytesOf(config));
    const isSparing = part.isOnlyForErasure || (config.erasure !== undefined && part.dirtyBytes === 0);
    for (const group of isSparing ? groups.flatMap(splitOffLarge) : groups) {
      const unchanged = isSparing ? await this.#ifUnchanged(group, work, walk) : undefined;
      const written = unchanged ?? (await this.#cleanGroup(group, work, walk, host, confirmPurge));
      sum.bytesRead += bytesOf(group);
      sum.bytesKept += written.sizeBytes;
      sum.recordsRead += written.recordsRead;
      sum.recordsKept += written.recordsKept;
      sum.keylessRecords += written.keylessRecords;
      deleteHorizonMs = Math.max(deleteHorizonMs, written.deleteHorizonMs);
      firstHorizonMs = Math.min(firstHorizonMs, written.firstHorizonMs);
      firstOffset = Math.min(firstOffset, written.firstTombstoneOffset);
    }
    state.lastPurge = { atMs: nowWallMs, heldFromOffset, firstOffset };
    if (config.erasure)
      state.erasure = { ...state.erasure, horizonMs: deleteHorizonMs < 0 ? -1 : firstHorizonMs };
    this.#deleteHorizonMs = deleteHorizonMs;
    if (skippedOffset === 0) {
      this.#last = { atWallMs: nowWallMs, recordsKept: sum.recordsKept };
      this.#deadShare.onCompacted(part.dirtyBytes, sum);
    }
    state.cleanedOffset = endOffset;
    return { fromOffset, endOffset, ...sum };
  }

  /** Returns the number of erased records. It runs on this thread, because a request is not plain data. */
  async #erase(request: ErasureRequest, nowWallMs: number, host: CleanerHost): Promise<number> {
    const { generation, segments, active, rolled, lastStableOffset, durableOffset } = this.#state;
    const isCancelled = () =>
      host.isStopping() || !host.hasRoom() || this.#isCancelled(generation) || !request.isCurrent();
    const walk = new Walk(this.#reader, host, isCancelled);
    const endOffset = Math.min(lastStableOffset, durableOffset, (rolled[0]?.segment ?? active).baseOffset);
    const closed = segments.filter((segment) => segment !== active && segment.endOffset <= endOffset);
    const wanted = new Set(this.unwanted.segmentsOf(request));
    walk.check([]);
    await this.#writer.releaseJournal();
    let count = 0;
    for (const segment of closed.filter((each) => wanted.has(each) || !this.unwanted.wasExamined(each))) {
      walk.check([segment]);
      const aborted = await this.#reader.abortedBetween(segment.baseOffset, segment.endOffset);
      if (wanted.has(segment) || aborted.length > 0) {
        const { directory } = this.#files;
        const work = new LocalWork(this.#context.disk, {
          directory,
          aborted,
          mapBytesMax: 0,
          secret: host.secret(),
        });
        try {
          await work.decide({
            erases: (record) => record.offset < request.endOffset && request.records.has(record),
            endOffset,
            nowWallMs,
            deleteRetentionMs: 0,
            isOnAllReplicas: false,
            producers: [],
          });
          if (!(await this.#ifUnchanged([segment], work, walk)))
            count += (await this.#cleanGroup([segment], work, walk, host)).changes;
        } finally {
          await work.end().catch(() => {});
        }
      }
      this.unwanted.onErased(segment.baseOffset, request);
    }
    return count;
  }

  /**
   * Fills the offset map from the end of the last compaction until the map is full. Returns the offset
   * reached.
   */
  async #mapKeys({ segments, endOffset }: DirtyPart, work: CompactionWork, walk: Walk): Promise<number> {
    // Start one batch before the end of the previous compaction. That compaction may have copied its
    // last batch unchanged, so the batch may still contain superseded records.
    const fromOffset = Math.max(this.#state.cleanedOffset - 1, segments[0]?.baseOffset ?? 0);
    for (const segment of segments) {
      if (segment.endOffset <= fromOffset) continue;
      for await (const _ of walk.steps(segment, (from) => work.read(segment.baseOffset, from))) {
        const fullAt = await work.mapKeys(fromOffset);
        if (fullAt !== undefined) return fullAt;
      }
    }
    return endOffset;
  }

  /** Reads a single segment up to its first change, and writes nothing. Returns its statistics if it has none. */
  async #ifUnchanged(
    [segment, ...others]: readonly Segment[],
    work: CompactionWork,
    walk: Walk,
  ): Promise<WrittenSegment | undefined> {
    if (segment === undefined || others.length > 0) return undefined;
    const { baseOffset: from, endOffset: to } = segment;
    const { indexIntervalBytes } = this.#state.config;
    await work.open({ path: undefined, from, to, batchBytesMax: PACKED_BYTES_MAX, indexIntervalBytes });
    for await (const _ of walk.steps(segment, (at) => work.read(from, at)))
      if ((await work.rewrite()) > 0) return undefined;
    return work.close();
  }

  /** Rewrites a group of segments as one and swaps it in. */
  async #cleanGroup(
    group: readonly Segment[],
    work: CompactionWork,
    walk: Walk,
    host: CleanerHost,
    confirmPurge?: ConfirmPurge,
  ): Promise<WrittenSegment> {
    const [from, to] = [(group[0] as Segment).baseOffset, (group.at(-1) as Segment).endOffset];
    const { disk, pool } = this.#context;
    const { indexIntervalBytes, maxMessageBytes } = this.#state.config;
    const swap = new SegmentSwap(disk, pool, this.#files.directory, from, to);
    let written: WrittenSegment;
    let keys: SegmentKeys | undefined;
    try {
      const batchBytesMax = Math.min(PACKED_BYTES_MAX, maxMessageBytes);
      await work.open({ path: swap.written, from, to, batchBytesMax, indexIntervalBytes });
      for (const segment of group)
        for await (const _ of walk.steps(segment, (at) => work.read(segment.baseOffset, at)))
          await work.rewrite();
      written = await work.close();
      const { purgedTombstonesOffset } = written;
      if (purgedTombstonesOffset > 0 && (await confirmPurge?.(purgedTombstonesOffset)) === false)
        throw new Interrupted();
      const isChanged = group.length > 1 || written.changes > 0;
      if (isChanged && this.#keys.isEnabled)
        keys = await this.#keys.prepare(swap.written, {
          baseOffset: from,
          endOffset: to,
          sizeBytes: written.sizeBytes,
        });
      if (isChanged)
        await this.#writer.exclusively(() => this.#replace(group, written, keys, swap, walk, host));
      else await swap.abandon();
    } catch (error) {
      this.#keys.abandon(keys);
      await swap.abandon();
      throw error;
    }
    await host.after(written.sizeBytes);
    return written;
  }

  async #replace(
    group: readonly Segment[],
    { sizeBytes, maxTimestamp, index, removedMarkers, purgedOffset }: WrittenSegment,
    keys: SegmentKeys | undefined,
    swap: SegmentSwap,
    walk: Walk,
    host: CleanerHost,
  ): Promise<void> {
    const state = this.#state;
    const [first, last] = [group[0] as Segment, group.at(-1) as Segment];
    walk.check(group);
    await this.#writer.checkpointer.beforeCompaction();
    if (group.length > 1 || removedMarkers.size > 0)
      await this.#keepTransactions(first, last, removedMarkers);
    walk.check(group);
    if (purgedOffset > state.purgedOffset) {
      await this.#files.writePurgedOffset(purgedOffset);
      walk.check(group);
      state.purgedOffset = Math.max(state.purgedOffset, purgedOffset);
    }
    const cleaned = Segment.ofFile(first.baseOffset, last.endOffset, sizeBytes, last.appendedWallMs);
    cleaned.maxTimestamp = maxTimestamp;
    // The new segment is visible from here on. Reads from disk wait until its file is in place.
    let done = (): void => {};
    state.replace(group, cleaned, new Promise((resolve) => (done = resolve)));
    for (const segment of group) this.#context.indexCache.forget(segment);
    this.#keys.adopt(cleaned, keys);
    try {
      await this.#putInPlace(swap, host);
      await this.#files.writeIndex(first.baseOffset, index).catch((error) => {
        // A full disk can be ignored here, because a scan can rebuild the index.
        if (!isDiskFull(error)) throw error;
      });
    } finally {
      state.replacing = undefined;
      done();
    }
  }

  /** Completes the swap, retrying while the disk is full. If the process exits first, recovery completes it. */
  async #putInPlace(swap: SegmentSwap, host: CleanerHost): Promise<void> {
    for (;;) {
      try {
        await swap.commit();
        await swap.finish();
        return;
      } catch (error) {
        if (!isDiskFull(error) || host.isStopping() || this.#isClosed()) throw error;
        await host.after(STEP_BYTES);
      }
    }
  }

  /**
   * Writes the producer snapshot at the end of the new segment, with the aborted transactions of all replaced
   * segments. Transactions whose marker was removed are omitted: without the marker, a consumer would treat
   * the producer's later records as aborted.
   */
  async #keepTransactions(first: Segment, last: Segment, removedMarkers: ReadonlySet<number>): Promise<void> {
    const [from, to] = [first.baseOffset, last.endOffset];
    const aborted = (await this.#reader.abortedBetween(from, to)).filter(
      ({ lastOffset }) => lastOffset >= from && lastOffset < to && !removedMarkers.has(lastOffset),
    );
    const snapshot = await this.#files.readSnapshot(to);
    const producers = snapshot?.producers ?? (await this.#reader.statesAfter(last)).producers.entries();
    await this.#files.writeSnapshot(to, encodeProducers({ producers, aborted }));
  }
}
