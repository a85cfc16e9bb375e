/**
 * Recovers a log from its files at startup. After a clean shutdown, a few cheap checks are enough. Otherwise
 * the log is scanned from its segment checkpoint or its recovery point, and `batch-scan.ts` classifies any bytes
 * after the valid batches. A torn tail is truncated. Corruption is left on disk and marks the log as `failed`.
 */

import type { PartitionLogAggregator } from '../../../platform/logging/partition-log-aggregator.ts';
import type { OffsetsCheckpoint, ProducerSnapshot } from '../checkpoints/checkpoint-format.ts';
import type { SegmentCheckpoint } from '../checkpoints/segment-checkpoint.ts';
import { SegmentSwap } from '../compaction/segment-swap.ts';
import { isUnreadable } from '../files/file-helpers.ts';
import type { LogFiles } from '../files/log-files.ts';
import { type EpochStart, LeaderEpochs } from '../leader-epochs.ts';
import type { LogConfig } from '../log-config.ts';
import type { LogContext } from '../log-context.ts';
import { LogState } from '../log-state.ts';
import { ProducerStates } from '../producers/producer-states.ts';
import { noTransactions } from '../producers/transactions.ts';
import { Tail } from '../reading/tail-cache.ts';
import { SegmentShift } from '../retention/segment-shift.ts';
import { Segment } from '../segments/segment.ts';
import { indexedBatch } from '../segments/segment-index.ts';
import { inspectCorruption, scanSegment } from '../segments/segment-scan.ts';
import { SCANNED_BYTES_MAX } from '../writing/log-writer.ts';
import { classifyCorruption, type Verdict } from './batch-scan.ts';

export interface RecoveryOptions {
  readonly topicId: string;
  readonly partition: number;
  readonly context: LogContext;
  readonly files: LogFiles;
  readonly config: LogConfig;
  readonly checkpoint: OffsetsCheckpoint | undefined;
  /** The offset up to which the journal shows that the log was durable. */
  readonly journaledOffset?: number | undefined;
  /** True if journal entries of this log may be lost or corrupt. */
  readonly isJournalSuspect?: boolean;
  /** True if the log directory was closed cleanly at the last shutdown. */
  readonly isClean: boolean;
  /**
   * True if the machine has restarted since the log was last open, so unsynced writes may be only partly on
   * disk.
   */
  readonly pageCacheLost: boolean;
  /**
   * True if an fsync failed in the last run. Data in the page cache may not be on disk, so recovery writes it
   * again.
   */
  readonly mustRewrite: boolean;
  readonly lines: PartitionLogAggregator;
}

export async function recoverLog(options: RecoveryOptions): Promise<LogState> {
  return new Recovery(options).run();
}

/** Creates the in-memory state of an empty log that starts at `startOffset`. */
export function emptyLog(context: LogContext, config: LogConfig, startOffset: number): LogState {
  return new LogState({
    config,
    tail: new Tail(context.budget),
    producers: new ProducerStates(context.producerLimiter),
    startOffset,
    nowWallMs: context.clock.wallMs(),
  });
}

class Recovery {
  readonly #options: RecoveryOptions;
  readonly #files: LogFiles;
  readonly #state: LogState;
  readonly #nowWallMs: number;
  #bases: number[] = [];
  #snapshots: number[] = [];
  #purgedOffset = 0;
  #hasEpochs = false;
  #isResumed = false;

  constructor(options: RecoveryOptions) {
    const { context, config, checkpoint } = options;
    this.#options = options;
    this.#files = options.files;
    this.#nowWallMs = context.clock.wallMs();
    const withFlush = checkpoint === undefined ? config : { ...config, flush: checkpoint.flush };
    this.#state = emptyLog(context, withFlush, checkpoint?.logStartOffset ?? 0);
  }

  async run(): Promise<LogState> {
    const state = await this.#open();
    // A rejected segment checkpoint must not survive, because it could appear valid once the log has grown.
    if (state.hasCheckpoint && !this.#isResumed && state.cleanEndOffset === undefined) {
      await this.#files.removeCheckpoint();
      state.hasCheckpoint = false;
    }
    return state;
  }

  async #open(): Promise<LogState> {
    const { checkpoint, isClean } = this.#options;
    const state = this.#state;
    await this.#listFiles();
    await this.#dropBelowStart();
    const [first] = this.#bases;
    // Without a checkpoint, the log starts at its first segment. If there are no segments either, the log is
    // empty and starts at the offset of the newest producer snapshot.
    if (checkpoint === undefined) state.startAt(first ?? this.#snapshots.at(-1) ?? 0, this.#nowWallMs);
    if (first === undefined && this.#recoveryPoint <= state.logStartOffset) {
      await this.#openEmpty();
      this.#finish();
      return state;
    }
    if (first === undefined || first > state.logStartOffset) {
      state.epochs = new LeaderEpochs(await this.#readEpochs());
      this.#fail({ verdict: 'corrupt', reason: 'segments are missing' }, 0);
      return state;
    }
    if (isClean && (await this.#openClean())) state.cleanEndOffset = state.logEndOffset;
    else await this.#scan();
    if (state.failed === undefined && this.#isAllDeleted()) await this.#emptyAtStart();
    this.#finish();
    return state;
  }

  async #listFiles(): Promise<void> {
    let listing = await this.#files.list();
    // A killed process can leave renames that a power loss would still undo. Make them durable before relying on them,
    // for example by deleting the segments that a producer snapshot replaces. A directory with only the segment at
    // offset 0 has no such renames, which spares thousands of small logs an fsync each.
    if (!this.#options.isClean && listing.hasLaterFiles) await this.#files.syncDirectory();
    if (listing.isUnfinished) {
      const { disk, pool } = this.#options.context;
      await SegmentSwap.finishAll(disk, pool, this.#files.directory);
      await this.#files.removeTemporaryFiles();
      await SegmentShift.finishAll(disk, this.#files.directory);
      listing = await this.#files.list();
    }
    this.#bases = listing.segments;
    this.#snapshots = listing.snapshots;
    this.#hasEpochs = listing.hasEpochs;
    this.#state.hasCheckpoint = listing.hasCheckpoint;
    this.#state.hasKeyFiles = listing.hasKeyFiles;
    this.#state.gapFiles = listing.gaps;
    this.#purgedOffset = listing.purgedOffset;
  }

  /**
   * Reads the leader epoch checkpoint if the directory listing showed that it exists. Trying to open a
   * missing file for each of thousands of logs would slow down startup.
   */
  async #readEpochs(): Promise<readonly EpochStart[] | undefined> {
    const epochs = this.#hasEpochs ? await this.#files.readEpochs() : [];
    this.#state.epochsOnDisk = epochs ?? [];
    return epochs;
  }

  async #readSnapshot(offset: number): Promise<ProducerSnapshot | undefined> {
    return this.#snapshots.includes(offset) ? await this.#files.readSnapshot(offset) : undefined;
  }

  get #ids(): { readonly topicId: string; readonly partition: number } {
    const { topicId, partition } = this.#options;
    return { topicId, partition };
  }

  get #recoveryPoint(): number {
    return this.#options.checkpoint?.recoveryPoint ?? 0;
  }

  get #durableOffset(): number {
    return Math.max(this.#recoveryPoint, this.#options.journaledOffset ?? 0);
  }

  /**
   * The offset that the recovered log must reach, or it is corrupt. Normally this is `#durableOffset`. It
   * is 0 if all records below that offset were deleted: a power loss can undo some of the file
   * deletions, and gaps between those files are harmless.
   */
  get #requiredOffset(): number {
    return this.#durableOffset > this.#state.logStartOffset ? this.#durableOffset : 0;
  }

  /**
   * Deletes the segments below the log start that a crash left behind, as far as a valid producer snapshot replaces
   * them. Later ones are still needed to rebuild the producer states. Earlier ones must go, because a power loss may have
   * brought back only some of them, and a read would take the gaps for corruption.
   */
  async #dropBelowStart(): Promise<void> {
    const { logStartOffset } = this.#state;
    const offsets = this.#snapshots.filter(
      (offset) => offset === logStartOffset || (offset < logStartOffset && this.#bases.includes(offset)),
    );
    for (const offset of offsets.toReversed()) {
      const kept = this.#bases.findLastIndex((base) => base <= offset);
      if (kept <= 0) return;
      if ((await this.#readSnapshot(offset)) === undefined) continue;
      for (const base of this.#bases.splice(0, kept)) await this.#files.removeSegment(base);
      return;
    }
  }

  /**
   * Opens a log that has no segments, for example because retention deleted them all, and loads its producer
   * states and leader epochs. If the producer snapshot is missing, the epochs are discarded too. The leader
   * then sees a fetch without an epoch and sends both again (`mustStartOver` in `storage/replication/`).
   */
  async #openEmpty(): Promise<void> {
    const state = this.#state;
    const [snapshot, epochs] = await Promise.all([
      this.#readSnapshot(state.logStartOffset),
      this.#readEpochs(),
    ]);
    state.epochs = new LeaderEpochs(snapshot && epochs);
    if (snapshot !== undefined) state.producers = state.producers.replacedBy(snapshot.producers);
  }

  /** Opens the log without a scan. Returns false if its files do not match a clean shutdown. */
  async #openClean(): Promise<boolean> {
    const endOffset = this.#recoveryPoint;
    const lastBase = this.#bases.at(-1) ?? 0;
    if (lastBase > endOffset || !this.#snapshots.includes(endOffset)) return false;
    const [snapshot, epochs] = await Promise.all([this.#readSnapshot(endOffset), this.#readEpochs()]);
    if (snapshot === undefined || epochs === undefined) return false;
    const segments = await this.#segmentsOfFiles(this.#bases.length, endOffset);
    const active = segments.at(-1);
    if (active === undefined) return false;
    if (active.sizeBytes > 0) {
      // A shutdown writes nothing for a small segment. Its snapshot is left from a roll, and the epoch file may be stale.
      if (active.sizeBytes <= SCANNED_BYTES_MAX) return false;
      active.index = await this.#files.readIndex(active, this.#state.config.indexIntervalBytes);
      if (active.index === undefined) return false;
      active.maxTimestamp = active.index.maxTimestamp;
    } else if (lastBase !== endOffset) {
      return false;
    }
    // If the active segment is empty, the snapshot's aborted transactions belong to the previous segment.
    active.transactions = noTransactions();
    if (active.sizeBytes > 0) active.transactions.aborted.push(...snapshot.aborted);
    this.#state.producers = this.#state.producers.replacedBy(snapshot.producers);
    this.#state.epochs = new LeaderEpochs(epochs);
    this.#state.restore(segments, endOffset);
    return true;
  }

  async #segmentsOfFiles(count: number, endOffset: number): Promise<Segment[]> {
    const segments: Segment[] = [];
    for (const [i, base] of this.#bases.slice(0, count).entries()) {
      const sizeBytes = await this.#files.sizeOf(base);
      segments.push(Segment.ofFile(base, this.#bases[i + 1] ?? endOffset, sizeBytes, this.#nowWallMs));
    }
    return segments;
  }

  async #scan(): Promise<void> {
    const state = this.#state;
    const { context } = this.#options;
    const resumed = await this.#resume();
    const from = resumed ? this.#bases.indexOf(resumed.baseOffset) : await this.#loadStateBefore();
    const fromOffset = resumed?.endOffset ?? this.#bases[from];
    const segments = await this.#segmentsOfFiles(from, 0);
    let endOffset = this.#bases[from] ?? 0;
    for (const [i, base] of [...this.#bases.entries()].slice(from)) {
      const segment = resumed?.baseOffset === base ? resumed : new Segment(base, this.#nowWallMs);
      const sizeBytes = await this.#scanSegment(segment);
      segments.push(segment);
      endOffset = segment.endOffset;
      const nextBase = this.#bases[i + 1];
      const isWhole = segment.sizeBytes === sizeBytes && (nextBase ?? endOffset) === endOffset;
      if (isWhole && nextBase !== undefined) {
        // Queue this closed segment's producer snapshot to be written again, in case the crash came before it
        // was written. Once retention deletes the segment, the snapshot is the only copy of its producer
        // states.
        state.closed(segment);
        continue;
      }
      if (isWhole && endOffset >= this.#requiredOffset) continue;
      const verdict = await this.#classifyTail(segment, sizeBytes, nextBase !== undefined);
      state.restore(segments, endOffset);
      if (verdict.verdict === 'padding') await this.#files.truncate(base, segment.sizeBytes);
      else if (verdict.verdict === 'torn') await this.#truncateTail(segment, i, verdict);
      else this.#fail(verdict, i + 1);
      break;
    }
    state.restore(segments, endOffset);
    if (state.failed !== undefined) return;
    await this.#makeDurable();
    if (this.#options.isClean) return;
    const scanned = { ...this.#ids, from: fromOffset, endOffset };
    this.#options.lines.add('info', scanned, 'Recovered a log by scanning its tail');
    context.events.recoveries.add();
  }

  /** Makes the result of a scan durable. */
  async #makeDurable(): Promise<void> {
    const state = this.#state;
    const { segments, logEndOffset: endOffset } = state;
    // Fsync the segments that extend past the recovery point, because their data may be only in the page
    // cache. `baseOffset + 1` includes an empty segment at the recovery point, whose directory entry may not
    // be durable yet.
    const unsynced = segments.filter(
      ({ baseOffset, endOffset: end }) => Math.max(baseOffset + 1, end) > this.#recoveryPoint,
    );
    for (const { baseOffset } of unsynced) await this.#files.sync(baseOffset);
    // The fsync that failed may have been that of a truncation.
    const last = segments.at(-1);
    if (last && this.#options.mustRewrite) await this.#files.truncate(last.baseOffset, last.sizeBytes);
    const lastKept = Math.max(endOffset, state.logStartOffset);
    const stale = this.#snapshots.filter((offset) => offset > lastKept);
    for (const offset of stale) await this.#files.removeSnapshot(offset);
    if (unsynced.length > 0 || stale.length > 0) await this.#files.syncDirectory();
  }

  /**
   * Loads the epochs and producer states from the segment checkpoint, and returns its segment as it was at the
   * checkpoint. Returns `undefined` if there is no usable checkpoint.
   */
  async #resume(): Promise<Segment | undefined> {
    const state = this.#state;
    // After a clean shutdown, only a log that is small or suspect is scanned.
    if (!state.hasCheckpoint || this.#options.isClean) return undefined;
    const checkpoint = await this.#files.readCheckpoint(state.config.indexIntervalBytes);
    if (checkpoint === undefined || !(await this.#isUsable(checkpoint))) return undefined;
    this.#isResumed = true;
    await this.#readEpochs();
    state.epochs = new LeaderEpochs(checkpoint.epochs);
    state.producers = state.producers.replacedBy(checkpoint.producers);
    const { index, aborted } = checkpoint;
    const segment = Segment.ofFile(index.baseOffset, index.endOffset, index.sizeBytes, this.#nowWallMs);
    segment.index = index;
    segment.maxTimestamp = index.maxTimestamp;
    segment.transactions = { ...noTransactions(), aborted: [...aborted] };
    segment.checkpointedBytes = index.sizeBytes;
    return segment;
  }

  async #isUsable({ index, isDurable }: SegmentCheckpoint): Promise<boolean> {
    const { baseOffset, endOffset, sizeBytes } = index;
    // The checkpoint may cover records that were only in the journal.
    if (this.#options.isJournalSuspect) return false;
    // A power loss can leave holes in records that were not fsynced, and only a scan finds them.
    if (this.#options.pageCacheLost && !isDurable && endOffset > this.#recoveryPoint) return false;
    // The scan is shorter without the checkpoint if the recovery point is in a later segment.
    if (this.#bases.some((base) => base > baseOffset && base < this.#recoveryPoint)) return false;
    return this.#bases.includes(baseOffset) && (await this.#files.sizeOf(baseOffset)) >= sizeBytes;
  }

  /**
   * Chooses the segment at which the scan starts, and loads the epochs and producer states at its base
   * offset. This is the segment that contains the recovery point, or an older one with a valid snapshot.
   * Returns its index.
   */
  async #loadStateBefore(): Promise<number> {
    const epochs = await this.#readEpochs();
    // Start with a segment that begins strictly below the recovery point. The epoch file is only guaranteed
    // to be complete up to the start of that segment (see `epochsDue`), so later epochs must come from the
    // scan.
    const last = this.#bases.findLastIndex((base) => base < this.#recoveryPoint);
    let from = epochs === undefined ? 0 : Math.max(last, 0);
    for (; from >= 0; from--) {
      const base = this.#bases[from] ?? 0;
      const snapshot = await this.#readSnapshot(base);
      if (snapshot === undefined) continue;
      this.#state.producers = this.#state.producers.replacedBy(snapshot.producers);
      break;
    }
    from = Math.max(from, 0);
    const base = this.#bases[from] ?? 0;
    this.#state.epochs = new LeaderEpochs(epochs?.filter(({ startOffset }) => startOffset < base));
    return from;
  }

  /** Extends a segment by the valid batches that follow in its file. Returns the size of the file. */
  async #scanSegment(segment: Segment): Promise<number> {
    const { baseOffset: base, sizeBytes: position, endOffset: offset } = segment;
    const state = this.#state;
    const sizeBytes = await this.#files.sizeOf(base);
    segment.created = true;
    segment.mayExist = true;
    const rewriteFrom = this.#options.mustRewrite ? this.#recoveryPoint : undefined;
    const from = { position, offset, endPosition: sizeBytes, rewriteFrom };
    await scanSegment(this.#files, base, from, (header, _, bytes) => {
      const batch = indexedBatch(header, bytes, this.#nowWallMs);
      segment.add(batch, this.#nowWallMs, state.config.indexIntervalBytes);
      state.epochs.assign(header.partitionLeaderEpoch, header.baseOffset);
      state.noteProducer(segment, header, bytes, this.#nowWallMs);
    });
    return sizeBytes;
  }

  async #classifyTail(segment: Segment, sizeBytes: number, hasNext: boolean): Promise<Verdict> {
    const { baseOffset, endOffset, sizeBytes: position } = segment;
    const at = { position, offset: endOffset, endPosition: sizeBytes };
    const corruption = await inspectCorruption(this.#files, baseOffset, at).catch((error) => {
      if (!isUnreadable(error)) throw error;
    });
    // `corruption` is undefined if the disk returned a read error. An interrupted write leaves its sectors
    // readable, so a read error is always treated as corruption.
    if (corruption === undefined) return { verdict: 'corrupt', reason: 'the disk cannot read it' };
    const { validAfter, unwrittenSector, isIncomplete, isPadding } = corruption;
    return classifyCorruption({
      offset: endOffset,
      recoveryPoint: this.#requiredOffset,
      // A segment is created only after the previous one is durable. If a later segment exists, the invalid
      // bytes are therefore not from the last write, just as if a valid batch followed them.
      validAfter: validAfter || hasNext,
      unwrittenSector: unwrittenSector && !hasNext,
      isIncomplete,
      isPadding,
      pageCacheLost: this.#options.pageCacheLost,
      flush: this.#state.config.flush,
    });
  }

  async #truncateTail(segment: Segment, i: number, { reason }: Verdict): Promise<void> {
    const { baseOffset, endOffset, sizeBytes } = segment;
    const { logger, events } = this.#options.context;
    logger.info({ ...this.#ids, endOffset, reason }, 'Truncating the torn tail of a log');
    events.truncations.add();
    for (const later of this.#bases.slice(i + 1).reverse()) {
      await this.#files.removeSegment(later);
      await this.#files.syncDirectory();
    }
    await this.#files.truncate(baseOffset, sizeBytes);
  }

  #fail({ reason }: Verdict, unreachableFrom: number): void {
    const { logEndOffset } = this.#state;
    const unreachable = this.#bases
      .slice(unreachableFrom)
      .map((base) => Segment.ofFile(base, base, 0, this.#nowWallMs));
    this.#state.fail(logEndOffset, unreachable);
    const highWatermark = this.#options.checkpoint?.highWatermark ?? 0;
    this.#state.missed = { recoveryPoint: this.#durableOffset, highWatermark };
    const { logger, events } = this.#options.context;
    logger.error({ ...this.#ids, logEndOffset, reason }, 'The log is corrupt; taking it offline');
    events.corruptions.add();
  }

  /**
   * Returns whether the segments on disk hold only records below the log start and should be discarded. A
   * power loss can bring back a deleted segment that ends exactly at the log start. It is discarded if a
   * snapshot exists at that offset, because the snapshot has more complete producer states than a scan of the
   * segment.
   */
  #isAllDeleted(): boolean {
    const { logStartOffset, logEndOffset, cleanEndOffset } = this.#state;
    if (logEndOffset !== logStartOffset) return logEndOffset < logStartOffset;
    return cleanEndOffset === undefined && this.#snapshots.includes(logStartOffset);
  }

  /** Deletes all segments, which contain only records below the log start. */
  async #emptyAtStart(): Promise<void> {
    for (const base of this.#bases.toReversed()) await this.#files.removeSegment(base);
    await this.#files.syncDirectory();
    this.#state.startAt(this.#state.logStartOffset, this.#nowWallMs);
    // Reload producer states and epochs from their files, because those from the scan may be incomplete.
    await this.#openEmpty();
  }

  /** Restores the checkpointed offsets and trims the epochs, with or without a preceding scan. */
  #finish(): void {
    const state = this.#state;
    state.highWatermark = Math.min(
      Math.max(this.#options.checkpoint?.highWatermark ?? 0, state.logStartOffset),
      state.logEndOffset,
    );
    state.cleanedOffset = Math.min(this.#options.checkpoint?.cleanedOffset ?? 0, state.logEndOffset);
    state.purgedOffset = this.#purgedOffset;
    state.erasure = this.#options.checkpoint?.erasure ?? state.erasure;
    state.producers.settle(state.highWatermark);
    state.epochs.truncateFromEnd(state.logEndOffset);
  }
}
