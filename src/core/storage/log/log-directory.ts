/**
 * The entry point of the storage layer: all partition logs in one directory on one disk. Read next
 * `partition-log.ts` (one log), `log-state.ts` (its in-memory state), `writing/log-writer.ts` (writing to disk) and
 * `recovery/log-recovery.ts` (recovery at startup). This layer may import `protocol/` and `platform/`. The files on
 * disk are described in docs/internals/storage.md.
 *
 * Appends reach the disk by group commit (`writing/group-commit.ts`): each log has at most one flush in flight, and
 * appends that arrive during a flush share the next one. Small writes of all logs share a journal (`journal/`).
 */

import { asError } from '../../platform/as-error.ts';
import { type ErasureSchedule, intervalWithin } from '../../platform/erasure.ts';
import { withDefaults } from '../../platform/live-options.ts';
import { PartitionLogAggregator } from '../../platform/logging/partition-log-aggregator.ts';
import type {
  BackgroundThread,
  Clock,
  Disk,
  Logger,
  Meter,
  Random,
  Sample,
  Timers,
} from '../../platform/ports.ts';
import { Slabs } from '../../platform/slabs.ts';
import { isTimeAgreed } from '../../platform/time/agreed-time.ts';
import { sleep } from '../../platform/time/retry.ts';
import { StoredDates } from '../../platform/time/stored-dates.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { OFFSETS_FILE, OffsetsFile } from './checkpoints/offsets-file.ts';
import { CHECKPOINT_CYCLE_MS, checkpointSegments } from './checkpoints/segment-checkpointer.ts';
import { Cleaner } from './compaction/cleaner.ts';
import { SegmentSwap } from './compaction/segment-swap.ts';
import { salvageLog } from './corruption/log-salvage.ts';
import { Scrubber } from './corruption/scrubber.ts';
import {
  Coalesced,
  forEachConcurrently,
  isDiskFull,
  makeDirectory,
  unlessFull,
} from './files/file-helpers.ts';
import { FilePool } from './files/file-pool.ts';
import { FreeSpace } from './files/free-space.ts';
import { LogFiles } from './files/log-files.ts';
import { Trash } from './files/trash.ts';
import { Housekeeping } from './housekeeping.ts';
import { Journal } from './journal/journal.ts';
import { KeyIndexer } from './keys/key-indexer.ts';
import { DEFAULT_LOG_CONFIG, DEFAULT_LOG_LIMITS, type LogConfig, type LogLimits } from './log-config.ts';
import type { LogContext } from './log-context.ts';
import { LogEvents } from './log-events.ts';
import type { LogState } from './log-state.ts';
import { LOG_METRICS } from './metrics.ts';
import { PartitionLog } from './partition-log.ts';
import { ProducerLimiter } from './producers/producer-limits.ts';
import { SharedReads } from './reading/shared-reads.ts';
import { TailBudget } from './reading/tail-cache.ts';
import { idsOf, LOG_NAME, loadLogs } from './recovery/load-logs.ts';
import { emptyLog, recoverLog } from './recovery/log-recovery.ts';
import { ShutdownMarkers } from './recovery/stop-marks.ts';
import { IndexCache } from './segments/index-cache.ts';
import { GroupCommit } from './writing/group-commit.ts';

/** The decisions that depend on the cluster. They have no defaults, because a wrong "yes" destroys records. */
export interface LogPolicy {
  /** Returns whether logs may be compacted now. */
  mayCompact(): boolean;
  /** Resolves to false if the part of a log that the cleaner has just selected must not be compacted yet. */
  confirmCompaction(topicId: string): Promise<boolean>;
  /** Returns the timestamp from which compaction should leave a topic's records for the next backup, if there is one. */
  uncompactedSinceMs?(topicId: string, nowWallMs: number): number | undefined;
  /** Returns the offset from which compaction must leave a log's records for a standby. */
  uncompactedFromOffset?(
    log: Pick<PartitionLog, 'topicId' | 'partition' | 'overridesHolds'>,
    nowWallMs: number,
  ): number;
  /** Returns the lowest offset that a group has committed. The cleaner asks at every survey of a compacted log. */
  unreadOffset?(log: PartitionLog): number;
  /** Is called before compaction removes tombstones below an offset. Resolves to false if they must stay for now. */
  confirmPurge?(log: PartitionLog, endOffset: number): Promise<boolean>;
  /** Returns whether a topic's readers want only its newest state, so that it is compacted early. */
  holdsState?(topicId: string): boolean;
  /** Returns whether direct (`O_DIRECT`) writes may leave padding at the end of a segment. */
  mayPad(): boolean;
  /** Returns whether retention may move records within a segment's file. Defaults to false. */
  mayShift?(): boolean;
  /** Returns whether segment checkpoints may be written. */
  mayCheckpoint(): boolean;
  /** Returns whether small writes may go to the journal. */
  mayJournal(): boolean;
  /** Returns whether a running backup needs a topic's records. Retention then waits, unless the disk is low. */
  isHeld(topicId: string): boolean;
  /** Returns the offset from which retention must keep a log's records even on a full disk, if there is one. */
  neededOffset?(log: PartitionLog): number | undefined;
  /** Returns whether a corrupt log that no other replica can replace may be salvaged. Defaults to false. */
  maySalvage?(): boolean;
  /** Returns the remote tier of a tiered partition. */
  remoteOf: LogContext['remoteOf'];
}

export interface LogDirectoryOptions {
  readonly policy: LogPolicy;
  readonly disk: Disk;
  /** An alternative interface to the same disk, used for recovery at startup. Defaults to `disk`. */
  readonly startDisk?: Disk;
  /** Starts the worker thread for compaction. If omitted, compaction runs on the main thread. */
  readonly startCompactionThread?: () => BackgroundThread;
  readonly slabs?: Slabs | undefined;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly dir: string;
  /** True if an earlier process has opened the directory. If it is empty then, its logs were lost. */
  readonly wasOpened?: boolean;
  /** Exits the process after a disk failure, because earlier writes can no longer be trusted. */
  readonly crash: (error: Error) => void;
  readonly meter?: Meter | undefined;
  readonly limits?: Partial<LogLimits>;
  /** Starts the jobs for the logs whose config has this deadline, and shortens the intervals that are too long for it. */
  readonly erasure?: ErasureSchedule | undefined;
  /**
   * The config that recovered logs use until `setConfig` supplies their topic's config. By default retention
   * is disabled, so that no records are deleted in the meantime.
   */
  readonly config?: LogConfig;
}

/** After a disk failure, the process waits at most this long to record the failure on disk before it exits. */
const FAILED_MARK_MS_MAX = 2_000;
const FREE_SPACE_INTERVAL_MS = 1_000;
/**
 * The longest pause between two runs of the scrubber, which verifies segments in the background. Below
 * this cap, the pause is `scrubIntervalMs` multiplied by `SCRUB_PAUSE_SHARE`.
 */
const SCRUB_PAUSE_MS_MAX = 60_000;
const SCRUB_PAUSE_SHARE = 0.01;
/**
 * The config of a log until its topic's config is known. Retention is disabled, because the topic may keep
 * its records forever.
 */
const CONFIG_UNKNOWN: LogConfig = { ...DEFAULT_LOG_CONFIG, retentionMs: -1, retentionBytes: -1 };

const WAITS_FOR_TIME = 'the nodes do not agree on the time; correct their clocks';

/** The limits of compaction that can change while the node runs. */
export type CleanerTuning = Partial<Pick<LogLimits, 'compactionIntervalMs' | 'compactionBytesPerSecondMax'>>;

export class LogDirectory {
  /** The pool of reusable buffers for disk reads. */
  readonly slabs: Slabs;
  readonly policy: LogPolicy;
  readonly #options: LogDirectoryOptions;
  readonly #marks: ShutdownMarkers;
  readonly #limits: LogLimits;
  readonly #logs = new Map<string, PartitionLog>();
  readonly #context: LogContext;
  readonly #groupCommit: GroupCommit;
  readonly #trash: Trash;
  readonly #offsetsFile: OffsetsFile;
  readonly #offsetsCheckpoint: Coalesced;
  readonly #dirSync: Coalesced;
  readonly #housekeeping: Housekeeping;
  readonly #cleaner: Cleaner;
  readonly #scrubber: Scrubber;
  /**
   * Running operations: creations and removals by log name, and background jobs by job name. Operations with
   * the same key run serially, and `close` waits for all of them.
   */
  readonly #changes = new Map<string, Promise<unknown>>();
  #isClosing = false;
  #cleanerTuning: CleanerTuning = {};

  /** Opens the directory, recovers every log in it, and starts the periodic jobs. */
  static async open(o: LogDirectoryOptions): Promise<LogDirectory> {
    const directory = await LogDirectory.recover(o);
    directory.startHousekeeping();
    return directory;
  }

  /** Like `open`, for a caller that calls `startHousekeeping` once its whole `policy` works. */
  static async recover(o: LogDirectoryOptions): Promise<LogDirectory> {
    const { disk, dir, logger } = o;
    await makeDirectory(disk, `${dir}/.trash`);
    const names = await disk.readDir(dir);
    const marks = await ShutdownMarkers.take(disk, dir, names);
    if (
      o.wasOpened &&
      marks.isUnknown &&
      !names.some((name) => name === OFFSETS_FILE || LOG_NAME.test(name))
    ) {
      logger.error({ dir }, 'The log directory is missing or empty; check that its volume is mounted');
      await marks.journalLost();
    }
    const directory = new LogDirectory(o, marks);
    await directory.#recover(names).catch(async (error) => {
      // An fsync may have failed during recovery, leaving data only in the page cache. Record the failure, so
      // that the next startup writes that data again.
      if (!isDiskFull(error)) await marks.failed().catch(() => {});
      throw error;
    });
    // Record the machine's boot id before the first append. The next startup compares it to detect a reboot,
    // which loses the page cache and can explain invalid bytes at the end of a log. If the disk is too full
    // to record it, the next startup assumes a reboot.
    const hasOfflineLogs = [...directory.#logs.values()].some(({ failed }) => failed !== undefined);
    await marks.opened(hasOfflineLogs).catch(unlessFull);
    await directory.#offsetsCheckpoint.run().catch(unlessFull);
    await directory.#trash.resume();
    logger.info({ dir, logs: directory.#logs.size, cleanShutdown: directory.cleanShutdown }, 'Logs are open');
    return directory;
  }

  private constructor(o: LogDirectoryOptions, marks: ShutdownMarkers) {
    this.#options = o;
    this.policy = o.policy;
    this.#marks = marks;
    this.slabs = o.slabs ?? new Slabs();
    const { disk, clock, timers, random, logger, dir, policy } = o;
    const limits = withDefaults(DEFAULT_LOG_LIMITS, o.limits);
    this.#limits = limits;
    const events = new LogEvents(logger, o.meter);
    const onError = (error: unknown) => void this.#fail(error);
    const pool = new FilePool(disk, limits.openFilesMax, onError);
    const freeSpace = new FreeSpace(disk, dir, limits.diskFreeBytesMin, (isLow) =>
      this.#trash.setLowOnSpace(isLow),
    );
    const shared = { disk, pool, freeSpace, logger, events, limits, recordFailedSync: () => marks.failed() };
    const isAllowed = () => policy.mayJournal();
    const journal = new Journal({ ...shared, dir, random, timers, isAllowed, onError });
    this.#groupCommit = new GroupCommit(timers, journal, limits.diskFullRetryMs, events, onError);
    this.#housekeeping = new Housekeeping(timers, events, onError);
    const trashDelayMs = Math.min(
      limits.trashDelayMs,
      (o.erasure?.deadlineMs ?? Number.POSITIVE_INFINITY) / 2,
    );
    this.#trash = new Trash(disk, timers, dir, trashDelayMs, onError);
    this.#offsetsFile = new OffsetsFile(disk, dir, logger, limits.recoveriesMax);
    this.#offsetsCheckpoint = new Coalesced(() => this.#offsetsFile.write([...this.#logs.values()]));
    this.#dirSync = new Coalesced(() => disk.syncDir(dir));
    this.#context = {
      ...shared,
      clock,
      dates: new StoredDates(clock),
      timers,
      journal,
      slabs: this.slabs,
      budget: new TailBudget(limits.tailCacheBytesMax, this.slabs),
      sharedReads: new SharedReads(this.slabs, limits.readCacheBytesMax),
      indexCache: new IndexCache(limits.indexCacheBytesMax),
      keyIndexer: new KeyIndexer({
        clock,
        timers,
        logger,
        meter: events.meter,
        memoryBytesMax: limits.keyIndexMemoryBytesMax,
        fail: (error) => o.crash(asError(error)),
      }),
      producerLimiter: new ProducerLimiter({
        limits,
        clock,
        logger,
        meter: events.meter,
        tables: (kind) => Array.from(this.#logs.values(), (log) => log.producerTable(kind)),
      }),
      changedLogs: new Set(),
      mayShift: () => policy.mayShift?.() ?? false,
      mayPad: () => policy.mayPad(),
      holdsState: (topicId) => policy.holdsState?.(topicId) ?? false,
      isHeld: (topicId) => policy.isHeld(topicId),
      neededOffset: (topicId, partition) => {
        const log = this.get(topicId, partition);
        return log && policy.neededOffset?.(log);
      },
      remoteOf: (topicId, partition) => policy.remoteOf(topicId, partition),
      persistOffsets: () => this.#offsetsCheckpoint.run(),
      moveToTrash: (name) => this.#moveToTrash(name),
    };
    this.#cleaner = new Cleaner({
      disk,
      timers,
      random,
      logger,
      events,
      startCompactionThread: o.startCompactionThread,
      bytesPerSecondMax: () => this.#rewriteBytesPerSecondMax,
      logs: () => this.#logs.values(),
      isStopping: () => this.#isClosing,
      confirm: (topicId) => policy.confirmCompaction(topicId),
      uncompactedSinceMs: (topicId, nowWallMs) => policy.uncompactedSinceMs?.(topicId, nowWallMs),
      uncompactedFromOffset: (log, nowWallMs) => policy.uncompactedFromOffset?.(log, nowWallMs),
      unreadOffset: (log) => policy.unreadOffset?.(log),
      confirmPurge: async (log, endOffset) => policy.confirmPurge?.(log, endOffset) ?? true,
      hasRoom: (bytes) => this.#context.freeSpace.hasRoomFor(bytes),
    });
    this.#scrubber = new Scrubber({
      clock,
      timers,
      random,
      logger,
      events,
      intervalMs: limits.scrubIntervalMs,
      bytesPerSecondMax: limits.scrubBytesPerSecondMax,
      logs: () => this.#logs.values(),
    });
    events.meter.onScrape((sample) => {
      this.#sample(sample);
      this.#cleaner.sample(sample);
    });
  }

  /**
   * True if this broker can report a clean shutdown to the controller, meaning that it lost no acknowledged
   * write, even with `flush=os`. Either the logs were closed cleanly or the machine kept running and
   * preserved the page cache. An earlier possible loss that is still unreported makes it false.
   */
  get cleanShutdown(): boolean {
    return this.#marks.nothingLost;
  }

  /** True if any log may lack synced records, because entries of the journal, or all files, are gone. */
  get lostJournal(): boolean {
    return this.#marks.lostJournal;
  }

  /** True while the logs reject appends for lack of space. */
  get isDiskFull(): boolean {
    return this.#context.freeSpace.isLow;
  }

  /** The bytes that can still be written before the logs reject appends. */
  get spareBytes(): number {
    return this.#context.freeSpace.spareBytes;
  }

  /**
   * Returns a partition's log, or `undefined` if it does not exist or is being created or removed. Unlike
   * this method, `create` waits for a pending creation or removal.
   */
  get(topicId: string, partition: number): PartitionLog | undefined {
    const name = `${topicId}-${partition}`;
    return this.#changes.has(name) ? undefined : this.#logs.get(name);
  }

  all(): Iterable<PartitionLog> {
    return this.#logs.values();
  }

  /** Total size of the batches cached in memory. */
  get tailCacheBytes(): number {
    return this.#context.budget.bytes;
  }

  #sample(sample: Sample): void {
    let [corrupt, gaps, producers] = [0, 0, 0];
    for (const log of this.#logs.values()) {
      if (log.failed) corrupt++;
      gaps += log.gaps.pending.length;
      producers += log.producerTable('services').size;
    }
    sample(LOG_METRICS.gaps, gaps);
    sample(LOG_METRICS.producers, producers);
    sample(LOG_METRICS.logs, this.#logs.size);
    sample(LOG_METRICS.tailCache, this.tailCacheBytes);
    sample(LOG_METRICS.cleanStart, this.cleanShutdown ? 1 : 0);
    sample(LOG_METRICS.corrupt, corrupt);
    sample(LOG_METRICS.diskFull, this.#context.events.fullCount);
  }

  /** Returns a partition's log, creating it if necessary. An existing log is updated to `config`. */
  create(topicId: string, partition: number, config: LogConfig): Promise<PartitionLog> {
    const name = `${topicId}-${partition}`;
    if (!LOG_NAME.test(name)) throw new Error(`not a topic id and partition: ${name}`);
    return this.#change(name, async () => {
      const existing = this.#logs.get(name);
      existing?.setConfig(config);
      return existing ?? (await this.#create(name, config));
    });
  }

  /** True if `salvage` may be used. */
  get maySalvage(): boolean {
    return this.policy.maySalvage?.() ?? false;
  }

  /**
   * Closes a failed log whose appends are all written, and opens it again with gaps in place of the corrupt
   * batches of one segment. The new log has failed too if recovery finds further corruption.
   */
  salvage(topicId: string, partition: number, leaderEpoch: number): Promise<void> {
    const name = `${topicId}-${partition}`;
    return this.#change(name, async () => {
      const log = this.#logs.get(name);
      if (log === undefined || this.#isClosing)
        throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the log is closed');
      try {
        await this.#salvage(log, leaderEpoch);
      } catch (cause) {
        if (!isDiskFull(cause)) await this.#fail(cause);
        const message = `cannot salvage the log ${name}: ${asError(cause).message}`;
        throw new KafkaError('KAFKA_STORAGE_ERROR', message, { cause });
      }
    });
  }

  async #salvage(log: PartitionLog, leaderEpoch: number): Promise<void> {
    const { name, topicId, partition, config } = log;
    const { logger } = this.#options;
    const [context, files] = [this.#context, this.#filesOf(name)];
    // The closed log stays listed, so that the offsets checkpoint keeps its entry.
    log.markClosed();
    await this.#groupCommit.drop(log.flusher);
    await log.idle();
    await log.writer.releaseJournal();
    const failed = log.prepareSalvage(leaderEpoch);
    await this.#offsetsCheckpoint.run();
    // An earlier attempt may have run out of space in the middle of its swap.
    await SegmentSwap.finishAll(context.disk, context.pool, files.directory);
    for (const { baseOffset, endOffset } of await salvageLog(context, files, failed))
      logger.error(
        { topicId, partition, firstOffset: baseOffset, lastOffset: endOffset - 1 },
        'Records are corrupt, and no other replica has them; serving the rest of the partition',
      );
    const isAtStartup = failed.requiredOffset !== undefined;
    const lines = new PartitionLogAggregator(logger);
    const state = await recoverLog({
      topicId,
      partition,
      context,
      files,
      config,
      lines,
      checkpoint: log.checkpoint(),
      isClean: false,
      pageCacheLost: isAtStartup && this.#marks.pageCacheLost,
      mustRewrite: isAtStartup && this.#marks.mustRewrite,
    });
    lines.end();
    this.#add(name, state);
  }

  /** The size of the removed logs that wait for their deletion. */
  get trashBytes(): number {
    return this.#trash.sizeBytes;
  }

  /** Closes a partition's log and durably moves it to the trash, where its files are deleted later. */
  remove(topicId: string, partition: number): Promise<void> {
    const name = `${topicId}-${partition}`;
    return this.#change(name, async () => {
      const log = this.#logs.get(name);
      if (log === undefined) return;
      log.markClosed();
      this.#logs.delete(name);
      await this.#groupCommit.drop(log.flusher);
      await log.idle();
      while (!(await this.#tryRemove(name, log))) {
        // Stop retrying at shutdown. The log's remaining files are removed after the next startup.
        if (this.#isClosing) return;
        const { timers } = this.#options;
        await sleep(timers, this.#limits.diskFullRetryMs);
      }
      this.#context.events.diskHasRoom(name);
      this.#options.logger.info({ name }, 'Removed a log');
    });
  }

  /**
   * Moves a log's directory to the trash. Returns false if the disk is full, because even a removal needs
   * some free space.
   */
  async #tryRemove(name: string, log: PartitionLog): Promise<boolean> {
    try {
      // Delete the indexes to free the space that the next steps need on a full disk.
      await log.writer.removeIndexes();
      // Rewrite the offsets checkpoint without this log before moving its directory. Otherwise a crash could
      // leave a checkpoint entry without a directory, which recovery treats as lost data.
      await this.#offsetsCheckpoint.run();
      await this.#moveToTrash(name, log.sizeBytes);
      return true;
    } catch (error) {
      if (!isDiskFull(error)) {
        await this.#fail(error);
        throw new KafkaError('KAFKA_STORAGE_ERROR', `cannot remove the log ${name}`, { cause: error });
      }
      this.#context.events.diskFull(name, asError(error).message);
      return false;
    }
  }

  async #moveToTrash(name: string, sizeBytes = 0): Promise<void> {
    const path = `${this.#options.dir}/${name}`;
    const { journal } = this.#context;
    // The copy in the trash should be complete, but a removal must also work on a full disk.
    await journal.writeBack(name)?.catch(unlessFull);
    await journal.discard(name);
    await this.#trash.take(path, sizeBytes);
    // Close the directory's cached file descriptors only after the move. If they were closed first, a
    // concurrent read could reopen an old file, and a new log with the same name would then write to the file
    // in the trash.
    this.#context.pool.forgetDirectory(path);
  }

  /**
   * Clears the on-disk marker of possible data loss. Call it once the controller has durably recorded the
   * value of `cleanShutdown`.
   */
  async markLossReported(): Promise<void> {
    if (this.#isClosing) return;
    try {
      await this.#marks.lossReported();
    } catch (error) {
      // A full disk can be ignored. If the marker remains, the next startup reports an unclean shutdown
      // again, which loses no records.
      if (!isDiskFull(error)) await this.#fail(error);
    }
  }

  /** Applies retention to all logs. It also runs automatically every `retentionIntervalMs`. */
  applyRetention(nowWallMs: number): Promise<void> {
    // A time that was read before the agreement stays a guess, however long the pass takes.
    const isAgreed = isTimeAgreed(this.#options.clock);
    return this.#change('retention', async () => {
      let rejection: KafkaError | undefined;
      for (const log of [...this.#logs.values()]) {
        if (this.#isClosing) return;
        try {
          await log.retention.apply(nowWallMs, () => this.#isClosing, isAgreed);
        } catch (error) {
          if (!(error instanceof KafkaError)) throw error;
          // Remember the first error and throw it at the end. If the disk is full, applying retention to the
          // remaining logs may still free space.
          rejection ??= error;
        }
      }
      if (rejection !== undefined) throw rejection;
    });
  }

  /** Starts the next check of retention now, unless one is running. */
  checkRetentionSoon(): void {
    this.#housekeeping.runSoon('retention');
  }

  /** Yields the logs that have missed the erasure deadline, each with the reason. */
  *overdueErasures(nowWallMs: number): Generator<{ readonly log: PartitionLog; readonly reason: string }> {
    const { policy, clock } = this.#options;
    for (const log of this.#logs.values()) {
      const reason = log.retention.overdueErasure(nowWallMs, () => ({
        lacksSpace: !log.hasRoom || this.#cleaner.isPaused,
        isHeldForBackup: policy.isHeld(log.topicId),
        uncompactedSinceMs: policy.uncompactedSinceMs?.(log.topicId, nowWallMs),
        uncompactedFromOffset: policy.uncompactedFromOffset?.(log, nowWallMs) ?? Number.POSITIVE_INFINITY,
      }));
      if (reason !== undefined) yield { log, reason: isTimeAgreed(clock) ? reason : WAITS_FOR_TIME };
    }
  }

  /** These copies free little space, so they are throttled, and retention does not wait for them. */
  async #eraseDeleted(): Promise<void> {
    const { clock, timers } = this.#options;
    const throttle = {
      after: (bytes: number) => sleep(timers, (1000 * bytes) / this.#rewriteBytesPerSecondMax),
    };
    const nowWallMs = clock.wallMs();
    for (const log of [...this.#logs.values()].filter(
      (each) => each.retention.dueDeletedOffset(nowWallMs) > 0,
    )) {
      if (this.#isClosing || !isTimeAgreed(clock)) return;
      await log.retention
        .eraseDeleted(clock.wallMs(), () => this.#isClosing, throttle)
        .catch((error: unknown) => {
          // The log is corrupt or its disk is full, which it reports itself.
          if (!(error instanceof KafkaError)) throw error;
        });
    }
  }

  get #rewriteBytesPerSecondMax(): number {
    return this.#cleanerTuning.compactionBytesPerSecondMax ?? this.#limits.compactionBytesPerSecondMax;
  }

  /** Overrides the compaction limits. Omitted limits revert to the values given to `open`. */
  tuneCleaner(tuning: CleanerTuning): void {
    this.#cleanerTuning = tuning;
    this.#housekeeping.changeInterval(
      'compaction',
      intervalWithin(this.#options.erasure, tuning.compactionIntervalMs ?? this.#limits.compactionIntervalMs),
    );
  }

  /** Compacts the logs that are due. It also runs automatically every `compactionIntervalMs`. */
  compact(nowWallMs: number): Promise<void> {
    // Every pass dates tombstones, and decides by age which records it may remove.
    if (!isTimeAgreed(this.#options.clock)) return Promise.resolve();
    return this.#change('compaction', async () => {
      if (this.policy.mayCompact()) await this.#cleaner.run(nowWallMs);
    });
  }

  /** Flushes all logs and writes the clean shutdown marker. No appends may follow. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#housekeeping.stop();
    this.#trash.close();
    this.#scrubber.stop();
    const indexing = this.#context.keyIndexer.stop();
    // Wait for running creations, removals and background jobs. Their errors go to their own callers.
    await Promise.allSettled(this.#changes.values());
    this.#cleaner.endThread();
    await indexing;
    await this.#groupCommit.idle();
    const logs = [...this.#logs.values()];
    await Promise.all(logs.map((log) => log.keys.close()));
    const isWritten = !this.#groupCommit.isBroken && logs.every((log) => !log.flusher.isDirty);
    const isWhole = isWritten && (await this.#prepareCleanStart(logs));
    for (const log of logs) log.markClosed();
    this.#groupCommit.stop();
    await this.#context.journal.close();
    await this.#context.pool.close();
    const { dir, logger } = this.#options;
    if (!isWhole) {
      logger.warn({ dir }, 'Some writes did not reach the disk; the shutdown is not marked as clean');
      return;
    }
    await this.#marks.closed();
  }

  /** Writes the files that let the next startup skip the recovery scan. Returns false if the disk is full. */
  async #prepareCleanStart(logs: readonly PartitionLog[]): Promise<boolean> {
    try {
      await this.#context.journal.empty();
      await forEachConcurrently(logs, this.#limits.recoveriesMax, (log) => log.writer.close());
      await this.#offsetsCheckpoint.run();
      return true;
    } catch (error) {
      if (isDiskFull(error)) return false;
      await this.#fail(error);
      throw error;
    }
  }

  async #create(name: string, config: LogConfig): Promise<PartitionLog> {
    if (this.#isClosing) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the broker is stopping');
    try {
      // The journal may still have entries of a removed log with this name.
      await this.#context.journal.release(name);
      await this.#options.disk.mkdir(`${this.#options.dir}/${name}`);
      await this.#dirSync.run();
    } catch (error) {
      if (!isDiskFull(error)) await this.#fail(error);
      throw new KafkaError('KAFKA_STORAGE_ERROR', `cannot create the log ${name}`, { cause: error });
    }
    return this.#add(name, emptyLog(this.#context, config, 0));
  }

  #add(name: string, state: LogState): PartitionLog {
    const log = new PartitionLog({
      ...idsOf(name),
      state,
      files: this.#filesOf(name),
      context: this.#context,
      groupCommit: this.#groupCommit,
    });
    this.#logs.set(name, log);
    return log;
  }

  #filesOf(name: string): LogFiles {
    const { disk, pool, journal } = this.#context;
    return new LogFiles(disk, pool, `${this.#options.dir}/${name}`, journal.of(name));
  }

  async #recover(names: readonly string[]): Promise<void> {
    const { dir, disk, startDisk = disk, config = CONFIG_UNKNOWN } = this.#options;
    const checkpoints = await this.#offsetsFile.read();
    const pool = new FilePool(startDisk, this.#limits.openFilesMax, (error) => void this.#fail(error));
    const context = { ...this.#context, disk: startDisk, pool };
    const found = { dir, names, checkpoints, marks: this.#marks };
    await loadLogs(context, found, config, (name, state) => this.#add(name, state));
    context.producerLimiter.trimAndReport();
    await pool.close();
  }

  /** Starts the periodic jobs, such as retention and compaction. */
  startHousekeeping(): void {
    const { clock, erasure } = this.#options;
    const checkpointIntervalMs = Math.min(
      this.#limits.checkpointIntervalMs,
      (erasure?.batchMs ?? Number.POSITIVE_INFINITY) / 2,
    );
    const retentionIntervalMs = intervalWithin(erasure, this.#limits.retentionIntervalMs);
    const compactionIntervalMs = intervalWithin(erasure, this.#limits.compactionIntervalMs);
    const jobs = this.#housekeeping;
    jobs.every(checkpointIntervalMs, OFFSETS_FILE, () => this.#offsetsCheckpoint.run());
    jobs.every(checkpointIntervalMs, 'journal', () => this.#context.journal.trim());
    jobs.every(CHECKPOINT_CYCLE_MS, 'segment checkpoints', () => this.#checkpointSegments());
    jobs.every(FREE_SPACE_INTERVAL_MS, 'free space', () => this.#context.freeSpace.check());
    jobs.every(checkpointIntervalMs, 'producer states', async () =>
      this.#context.producerLimiter.trimAndReport(),
    );
    jobs.every(checkpointIntervalMs, 'idle memory', async () => {
      this.#context.sharedReads.clearIfIdle();
      this.slabs.shrinkIfIdle();
    });
    jobs.every(retentionIntervalMs, 'retention', () => this.applyRetention(clock.wallMs()));
    jobs.every(compactionIntervalMs, 'compaction', () => this.compact(clock.wallMs()));
    if (erasure) {
      jobs.every(erasure.checkMs, 'erasure dates', async () => {
        if (!isTimeAgreed(clock)) return;
        const nowWallMs = clock.wallMs();
        for (const log of this.#logs.values()) log.retention.observeErasure(nowWallMs);
      });
      jobs.every(erasure.checkMs, 'erasure', () => this.#change('erasure', () => this.#eraseDeleted()));
    }
    if (this.#limits.scrubBytesPerSecondMax === 0) return;
    const pauseMs = Math.min(this.#limits.scrubIntervalMs * SCRUB_PAUSE_SHARE, SCRUB_PAUSE_MS_MAX);
    jobs.every(pauseMs, 'scrub', () => this.#change('scrub', () => this.#scrubber.run()));
  }

  #checkpointSegments(): Promise<void> {
    const find = (name: string) => this.#logs.get(name)?.writer.checkpointer;
    const isStopping = () => this.#isClosing || !this.policy.mayCheckpoint();
    return this.#change('checkpoints', () =>
      checkpointSegments(this.#context.changedLogs, find, this.#limits.recoveryScanBytes, isStopping),
    );
  }

  #change<T>(name: string, act: () => Promise<T>): Promise<T> {
    const before = this.#changes.get(name) ?? Promise.resolve();
    const change = before.then(act, act);
    this.#changes.set(name, change);
    const done = () => {
      if (this.#changes.get(name) === change) this.#changes.delete(name);
    };
    change.then(done, done);
    return change;
  }

  /**
   * Exits the process after a disk failure. The page cache may hold data that never reached the disk, so the
   * failure is first recorded for the next startup.
   */
  async #fail(cause: unknown): Promise<void> {
    if (this.#groupCommit.isBroken) return;
    this.#groupCommit.stop();
    this.#housekeeping.stop();
    this.#isClosing = true;
    const { dir, logger, crash, timers } = this.#options;
    const error = asError(cause);
    logger.error({ err: error, dir }, 'The disk failed; exiting');
    const end = () => crash(new Error(`disk failure in ${dir}: ${error.message}`, { cause: error }));
    // Limit the time spent recording the failure on disk. A failed disk may never respond, and this broker's
    // partitions do not fail over until the process exits.
    const waited = sleep(timers, FAILED_MARK_MS_MAX);
    // Exit whether or not the failure could be recorded. The final `catch` is needed because `crash` throws
    // on platforms where it cannot exit the process immediately.
    await Promise.race([this.#marks.failed(), waited])
      .then(end, end)
      .catch(() => {});
  }
}
