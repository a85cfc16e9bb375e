/**
 * The log layer: all partition logs under one folder, on one disk. Begin reading here, then
 * `partition-log.ts` (one log), `log-state.ts` (its memory), `log-writer.ts` (how the memory reaches the
 * disk) and `log-recovery.ts` (how a log comes back from its files). This folder may import `protocol/` and
 * `platform/`.
 *
 *     <dir>/.clean, .boot, .loss how the last stop was (`stop-marks.ts`)
 *     <dir>/.trash/              removed partitions, deleted later
 *     <dir>/offsets-checkpoint   per partition: recovery point, high watermark, log start, flush mode
 *     <dir>/<topicId>-<partition>/<offset>.log, .index, .timeindex, .snapshot, leader-epoch-checkpoint
 *
 * Appends reach the disk by group commit (`rounds.ts`): each log writes and syncs one round at a time, and
 * whatever arrives for it meanwhile joins the next.
 */

import { asError } from '../platform/as-error.ts';
import type {
  BackgroundThread,
  Clock,
  Disk,
  Logger,
  Meter,
  Random,
  Sample,
  Timers,
} from '../platform/ports.ts';
import { Slabs } from '../platform/slabs.ts';
import { KafkaError } from '../protocol/errors.ts';
import { Cleaner } from './compaction/cleaner.ts';
import { Coalesced, isDiskFull, makeDirectory, severalAtOnce } from './file-helpers.ts';
import { FilePool } from './file-pool.ts';
import { FreeSpace } from './free-space.ts';
import { Housekeeping } from './housekeeping.ts';
import { IndexCache } from './index-cache.ts';
import { idsOf, LOG_NAME, loadLogs } from './load-logs.ts';
import { DEFAULT_LOG_CONFIG, DEFAULT_LOG_LIMITS, type LogConfig, type LogLimits } from './log-config.ts';
import type { LogContext } from './log-context.ts';
import { LogEvents } from './log-events.ts';
import { LogFiles } from './log-files.ts';
import { emptyLog } from './log-recovery.ts';
import type { LogState } from './log-state.ts';
import { LOG_METRICS } from './metrics.ts';
import { OFFSETS_FILE, OffsetsFile } from './offsets-file.ts';
import { PartitionLog } from './partition-log.ts';
import { Rounds } from './rounds.ts';
import { Scrubber } from './scrubber.ts';
import { StopMarks } from './stop-marks.ts';
import { TailBudget } from './tail-cache.ts';
import { Trash } from './trash.ts';

export interface LogDirectoryOptions {
  readonly disk: Disk;
  /** The same disk, for the recovery of the logs; `disk` by default. */
  readonly startDisk?: Disk;
  /** See `Platform`. */
  readonly startCompactionThread?: () => BackgroundThread;
  readonly slabs?: Slabs | undefined;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly dir: string;
  /** Ends the process after a disk failure, since nothing that the disk was told can be trusted any more. */
  readonly crash: (error: Error) => void;
  readonly meter?: Meter | undefined;
  readonly limits?: Partial<LogLimits>;
  /** For the logs found at start, until `setConfig` brings the topic's own. Deletes nothing by default. */
  readonly config?: LogConfig;
}

/** After a disk failure, the process waits at most this long for the mark that tells the next start of it. */
const FAILED_MARK_MS_MAX = 2_000;
const FREE_SPACE_INTERVAL_MS = 1_000;
/** The longest pause between two looks for segments to scrub, and its share of the interval at which each is due. */
const SCRUB_PAUSE_MS_MAX = 60_000;
const SCRUB_PAUSE_SHARE = 0.01;
/** It deletes nothing: a topic may keep its records forever, and the metadata that say so may come late. */
const CONFIG_UNKNOWN: LogConfig = { ...DEFAULT_LOG_CONFIG, retentionMs: -1, retentionBytes: -1 };

/** The limits of compaction that can change while the node runs. */
export type CleanerTuning = Partial<Pick<LogLimits, 'compactionIntervalMs' | 'compactionBytesPerSecondMax'>>;

export class LogDirectory {
  /**
   * True if no acknowledged write can have been lost since the controller was last told, not even one without
   * a sync (`flush` = `os`): the last stop was clean, or the machine never went down.
   */
  readonly cleanShutdown: boolean;
  /** What a log reads from the disk lies in these. */
  readonly slabs: Slabs;
  /** Returns whether logs may be compacted now. Set by the layer above. */
  mayCompact: () => boolean = () => true;
  /** Returns whether a segment may end in padding, as direct writes leave it. Set by the layer above. */
  mayPad: () => boolean = () => true;
  readonly #options: LogDirectoryOptions;
  readonly #marks: StopMarks;
  readonly #limits: LogLimits;
  readonly #logs = new Map<string, PartitionLog>();
  readonly #context: LogContext;
  readonly #rounds: Rounds;
  readonly #trash: Trash;
  readonly #offsetsFile: OffsetsFile;
  readonly #offsetsCheckpoint: Coalesced;
  readonly #dirSync: Coalesced;
  readonly #housekeeping: Housekeeping;
  readonly #cleaner: Cleaner;
  readonly #scrubber: Scrubber;
  /**
   * Creations and removals under way, by name of the log, and retention. Those of one name run one after the
   * other, and a stop waits for all.
   */
  readonly #changes = new Map<string, Promise<unknown>>();
  #isClosing = false;
  #cleanerTuning: CleanerTuning = {};

  /** Recovers every log found in the folder. */
  static async open(o: LogDirectoryOptions): Promise<LogDirectory> {
    const { disk, dir, logger } = o;
    await makeDirectory(disk, `${dir}/.trash`);
    const names = await disk.readDir(dir);
    const marks = await StopMarks.take(disk, dir, names);
    const directory = new LogDirectory(o, marks);
    const unlessFull = (error: unknown) => {
      if (!isDiskFull(error)) throw error;
    };
    await directory.#recover(names).catch(async (error) => {
      // A sync that fails here leaves the same doubt about the page cache as one that fails later.
      if (!isDiskFull(error)) await marks.failed().catch(() => {});
      throw error;
    });
    // The mark must be durable before the first append, or a torn tail could not be told from corruption
    // after a power loss. If a full disk has no room for it, the next start assumes that the page cache was
    // lost.
    await marks.opened().catch(unlessFull);
    await directory.#offsetsCheckpoint.run().catch(unlessFull);
    await directory.#trash.resume();
    directory.#startHousekeeping();
    logger.info({ dir, logs: directory.#logs.size, cleanShutdown: directory.cleanShutdown }, 'Logs are open');
    return directory;
  }

  private constructor(o: LogDirectoryOptions, marks: StopMarks) {
    this.#options = o;
    this.#marks = marks;
    this.cleanShutdown = marks.nothingLost;
    this.slabs = o.slabs ?? new Slabs();
    const { disk, clock, timers, random, logger, dir } = o;
    const limits = { ...DEFAULT_LOG_LIMITS, ...o.limits };
    this.#limits = limits;
    const events = new LogEvents(logger, o.meter);
    this.#rounds = new Rounds(timers, limits.diskFullRetryMs, events, (error) => void this.#fail(error));
    this.#housekeeping = new Housekeeping(timers, events, (error) => void this.#fail(error));
    this.#trash = new Trash(disk, timers, dir, limits.trashDelayMs, (error) => void this.#fail(error));
    this.#offsetsFile = new OffsetsFile(disk, dir, logger, limits.recoveriesMax);
    this.#offsetsCheckpoint = new Coalesced(() => this.#offsetsFile.write([...this.#logs.values()]));
    this.#dirSync = new Coalesced(() => disk.syncDir(dir));
    this.#context = {
      disk,
      clock,
      logger,
      events,
      limits,
      pool: new FilePool(disk, limits.openFilesMax, (error) => void this.#fail(error)),
      slabs: this.slabs,
      budget: new TailBudget(limits.tailCacheBytesMax),
      indexCache: new IndexCache(limits.indexCacheBytesMax),
      freeSpace: new FreeSpace(disk, dir, limits.diskFreeBytesMin, (isLow) => this.#trash.hurry(isLow)),
      mayPad: () => this.mayPad(),
      persistOffsets: () => this.#offsetsCheckpoint.run(),
      doubtPageCache: () => this.#marks.failed(),
      moveToTrash: (folder) => this.#moveToTrash(folder),
    };
    this.#cleaner = new Cleaner({
      disk,
      timers,
      random,
      logger,
      events,
      startCompactionThread: o.startCompactionThread,
      bytesPerSecondMax: () =>
        this.#cleanerTuning.compactionBytesPerSecondMax ?? limits.compactionBytesPerSecondMax,
      logs: () => this.#logs.values(),
      isStopping: () => this.#isClosing,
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

  /** Returns the log of a partition, unless it is being created or removed: then `create` waits for that. */
  get(topicId: string, partition: number): PartitionLog | undefined {
    const name = `${topicId}-${partition}`;
    return this.#changes.has(name) ? undefined : this.#logs.get(name);
  }

  all(): Iterable<PartitionLog> {
    return this.#logs.values();
  }

  /** Bytes of batches in memory. */
  get tailCacheBytes(): number {
    return this.#context.budget.bytes;
  }

  #sample(sample: Sample): void {
    let corrupt = 0;
    for (const log of this.#logs.values()) if (log.failed) corrupt++;
    sample(LOG_METRICS.logs, this.#logs.size);
    sample(LOG_METRICS.tailCache, this.tailCacheBytes);
    sample(LOG_METRICS.cleanStart, this.cleanShutdown ? 1 : 0);
    sample(LOG_METRICS.corrupt, corrupt);
    sample(LOG_METRICS.diskFull, this.#context.events.fullCount);
  }

  /** Returns the log of a partition and creates it if there is none. An existing log takes over `config`. */
  create(topicId: string, partition: number, config: LogConfig): Promise<PartitionLog> {
    const name = `${topicId}-${partition}`;
    if (!LOG_NAME.test(name)) throw new Error(`not a topic id and partition: ${name}`);
    return this.#change(name, async () => {
      const existing = this.#logs.get(name);
      existing?.setConfig(config);
      return existing ?? (await this.#create(name, config));
    });
  }

  /** Takes a partition's log out of use, durably; its files are deleted later. */
  remove(topicId: string, partition: number): Promise<void> {
    const name = `${topicId}-${partition}`;
    return this.#change(name, async () => {
      const log = this.#logs.get(name);
      if (log === undefined) return;
      log.markClosed();
      this.#logs.delete(name);
      await this.#rounds.drop(log.flusher);
      await log.idle();
      while (!(await this.#tryRemove(name, log))) {
        // The next start removes what is left.
        if (this.#isClosing) return;
        const { timers } = this.#options;
        await new Promise<void>((resolve) => timers.set(this.#limits.diskFullRetryMs, resolve));
      }
      this.#context.events.diskHasRoom(name);
      this.#options.logger.info({ name }, 'Removed a log');
    });
  }

  /** Returns false if the disk is full, because even a removal needs some room. */
  async #tryRemove(name: string, log: PartitionLog): Promise<boolean> {
    try {
      // The next steps need room, even on a full disk.
      await log.writer.removeIndexes();
      // Take its offsets out of the checkpoint first: without its folder they would look like lost data.
      await this.#offsetsCheckpoint.run();
      await this.#moveToTrash(`${this.#options.dir}/${name}`);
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

  async #moveToTrash(folder: string): Promise<void> {
    await this.#trash.take(folder);
    // Forget the open files only after the move. Until then, a read under way may open a file by its name,
    // and the next log of that name would write to it.
    this.#context.pool.forgetFolder(folder);
  }

  /** Call this once the controller has durably recorded what `cleanShutdown` says. */
  async lossTold(): Promise<void> {
    if (this.#isClosing) return;
    try {
      await this.#marks.told();
    } catch (error) {
      // If the mark stays, the next start reports the loss again. The controller then distrusts this copy
      // once more, but no record is lost.
      if (!isDiskFull(error)) await this.#fail(error);
    }
  }

  /** Runs one pass of retention over all logs. It also runs by itself every `retentionIntervalMs`. */
  applyRetention(nowWallMs: number): Promise<void> {
    return this.#change('retention', async () => {
      let refusal: KafkaError | undefined;
      for (const log of [...this.#logs.values()]) {
        if (this.#isClosing) return;
        try {
          await log.applyRetention(nowWallMs);
        } catch (error) {
          if (!(error instanceof KafkaError)) throw error;
          // Go on with the next log: on a full disk, it may be the one that makes room.
          refusal ??= error;
        }
      }
      if (refusal !== undefined) throw refusal;
    });
  }

  /** Overrides limits of compaction. Those that are left out go back to what the directory was opened with. */
  tuneCleaner(tuning: CleanerTuning): void {
    this.#cleanerTuning = tuning;
    this.#housekeeping.changeInterval(
      'compaction',
      tuning.compactionIntervalMs ?? this.#limits.compactionIntervalMs,
    );
  }

  /** Compacts the logs that are due. It also runs by itself every `compactionIntervalMs`. */
  compact(nowWallMs: number): Promise<void> {
    return this.#change('compaction', async () => {
      if (this.mayCompact()) await this.#cleaner.run(nowWallMs);
    });
  }

  /** Syncs everything and leaves the mark of a clean stop. No appends may follow. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#housekeeping.stop();
    this.#trash.close();
    this.#scrubber.stop();
    // Failures are reported to those who asked for the changes.
    await Promise.allSettled(this.#changes.values());
    await this.#rounds.idle();
    const logs = [...this.#logs.values()];
    const isWritten = !this.#rounds.isBroken && logs.every((log) => !log.flusher.isDirty);
    const isWhole = isWritten && (await this.#leaveForCleanStart(logs));
    for (const log of logs) log.markClosed();
    this.#rounds.stop();
    await this.#context.pool.close();
    const { dir, logger } = this.#options;
    if (!isWhole) {
      logger.warn({ dir }, 'Closed with writes that the disk did not take, so not marked as clean');
      return;
    }
    await this.#marks.closed();
  }

  /** Writes the files that spare the next start a scan. Returns false if a full disk did not take them. */
  async #leaveForCleanStart(logs: readonly PartitionLog[]): Promise<boolean> {
    try {
      await severalAtOnce(logs, this.#limits.recoveriesMax, (log) => log.writer.close());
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
      rounds: this.#rounds,
    });
    this.#logs.set(name, log);
    return log;
  }

  #filesOf(name: string): LogFiles {
    return new LogFiles(this.#options.disk, this.#context.pool, `${this.#options.dir}/${name}`);
  }

  async #recover(names: readonly string[]): Promise<void> {
    const { dir, disk, startDisk = disk, config = CONFIG_UNKNOWN } = this.#options;
    const checkpoints = await this.#offsetsFile.read();
    const pool = new FilePool(startDisk, this.#limits.openFilesMax, (error) => void this.#fail(error));
    const context = { ...this.#context, disk: startDisk, pool };
    const found = { dir, names, checkpoints, marks: this.#marks };
    await loadLogs(context, found, config, (name, state) => this.#add(name, state));
    await pool.close();
  }

  #startHousekeeping(): void {
    const { clock } = this.#options;
    const { checkpointIntervalMs, retentionIntervalMs, compactionIntervalMs } = this.#limits;
    const jobs = this.#housekeeping;
    jobs.every(checkpointIntervalMs, OFFSETS_FILE, () => this.#offsetsCheckpoint.run());
    jobs.every(FREE_SPACE_INTERVAL_MS, 'free space', () => this.#context.freeSpace.check());
    jobs.every(retentionIntervalMs, 'retention', () => this.applyRetention(clock.wallMs()));
    jobs.every(compactionIntervalMs, 'compaction', () => this.compact(clock.wallMs()));
    if (this.#limits.scrubBytesPerSecondMax === 0) return;
    const pauseMs = Math.min(this.#limits.scrubIntervalMs * SCRUB_PAUSE_SHARE, SCRUB_PAUSE_MS_MAX);
    jobs.every(pauseMs, 'scrub', () => this.#change('scrub', () => this.#scrubber.run()));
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
   * Ends the process after a disk failure. The page cache may show data that the disk does not have, so the
   * next start must not trust it.
   */
  async #fail(cause: unknown): Promise<void> {
    if (this.#rounds.isBroken) return;
    this.#rounds.stop();
    this.#housekeeping.stop();
    this.#isClosing = true;
    const { dir, logger, crash, timers } = this.#options;
    const error = asError(cause);
    logger.error({ err: error, dir }, 'The disk failed; the process ends');
    const end = () => crash(new Error(`disk failure in ${dir}: ${error.message}`, { cause: error }));
    // Limit the wait for the mark. A disk that failed may never answer, and while the process lives, no other
    // broker leads its partitions.
    const waited = new Promise<void>((resolve) => timers.set(FAILED_MARK_MS_MAX, resolve));
    // `crash` may throw where it cannot end the process at once.
    await Promise.race([this.#marks.failed(), waited])
      .then(end, end)
      .catch(() => {});
  }
}
