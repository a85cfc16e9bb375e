/**
 * A node's log cleaner. It periodically looks for compacted logs with enough new records and cleans them one
 * at a time, dirtiest first, with throttled I/O.
 */

import { asError } from '../../../platform/as-error.ts';
import type { BackgroundThread, Counter, Disk, Logger, Random, Sample } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { RecordBatchError } from '../../../protocol/records/record-batch.ts';
import { isDiskFull } from '../files/file-helpers.ts';
import type { LogEvents } from '../log-events.ts';
import { LOG_METRICS as M } from '../metrics.ts';
import type { PartitionLog } from '../partition-log.ts';
import { CleanerThrottle, type CleanerThrottleOptions } from './cleaner-throttle.ts';
import { bytesOf, type DirtyPart } from './dirty-part.ts';
import type { CleanerHost } from './log-cleaner.ts';
import { type CompactionRun, type CompactionWork, LocalWork } from './work.ts';
import { beginOn, ThreadFailed } from './work-thread.ts';

/** The delay before the cleaner retries a log whose compaction failed. */
const RETRY_MS = 600_000;
const SECRET_BYTES = 8;

export interface CleanerOptions extends CleanerThrottleOptions {
  readonly disk: Disk;
  /** Starts the worker thread for compaction. If omitted, compaction runs on the main thread. */
  readonly startCompactionThread?: (() => BackgroundThread) | undefined;
  readonly random: Random;
  readonly logger: Logger;
  readonly events: LogEvents;
  readonly isStopping: () => boolean;
  /** Returns whether `bytes` more can be written without falling below the free space threshold. */
  readonly hasRoom: (bytes: number) => boolean;
  /** Resolves to false if a surveyed log must be skipped in this run. */
  confirm(topicId: string): Promise<boolean>;
  /** Returns the timestamp from which the next backup needs a topic's records uncompacted. */
  uncompactedSinceMs(topicId: string, nowWallMs: number): number | undefined;
  /** Returns the offset from which a standby needs a log uncompacted. */
  uncompactedFromOffset(log: PartitionLog, nowWallMs: number): number | undefined;
  /** Returns the lowest offset that a group has committed in a log. */
  unreadOffset(log: PartitionLog): number | undefined;
  /** Resolves to false if the tombstones below an offset must not be removed yet. */
  confirmPurge(log: PartitionLog, endOffset: number): Promise<boolean>;
}

interface DirtyLog {
  readonly log: PartitionLog;
  readonly part: DirtyPart & { readonly isDue: boolean };
}

/**
 * The extra disk space that compaction needs, at most, while a new segment coexists with the ones it
 * replaces.
 */
function copyBytesOf({ log, part }: DirtyLog): number {
  return Math.min(bytesOf(part.segments), log.config.segmentBytes);
}

export class Cleaner implements CleanerHost {
  readonly #options: CleanerOptions;
  readonly #throttle: CleanerThrottle;
  readonly #bytesRead: Counter;
  readonly #bytesKept: Counter;
  /** The logs that failed to compact, each with the time of its next attempt. */
  readonly #failed = new Map<PartitionLog, number>();
  /** The same for the erasure of single records. */
  readonly #erasureRetryMs = new WeakMap<PartitionLog, number>();
  #dirtyRatioMax = 0;
  #isPaused = false;
  /**
   * The worker thread, from the first compaction on. Each new thread can get another of glibc's arenas, which
   * keeps about 20 MB after the thread has exited.
   */
  #thread: BackgroundThread | undefined;
  #hasThreadFailed = false;

  constructor(options: CleanerOptions) {
    this.#options = options;
    this.#throttle = new CleanerThrottle(options);
    const { meter } = options.events;
    this.#bytesRead = meter.counter(M.compactionReadBytes);
    this.#bytesKept = meter.counter(M.compactionKeptBytes);
  }

  /** True while compaction waits for disk space. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  sample(sample: Sample): void {
    sample(M.dirtyRatio, this.#dirtyRatioMax);
    sample(M.compactionFailed, this.#failed.size);
    sample(M.compactionPaused, this.#isPaused ? 1 : 0);
  }

  /** Compacts every log that is due, dirtiest first. */
  async run(nowWallMs: number): Promise<void> {
    try {
      await this.#run(nowWallMs);
      for (const log of [...this.#options.logs()])
        if (log.cleaner.unwanted.request) await this.#erase(log, nowWallMs);
    } finally {
      this.#hasThreadFailed = false;
    }
  }

  async #run(nowWallMs: number): Promise<void> {
    const cleaned = new Set<PartitionLog>();
    const skippedTopics = new Set<string>();
    for (let isStale = true; isStale;) {
      isStale = false;
      for (const { log, part: surveyed } of await this.#due(nowWallMs, cleaned)) {
        if (this.isStopping()) return;
        if (skippedTopics.has(log.topicId)) continue;
        // Surveying all logs again after each compaction would take quadratic time.
        const part = isStale ? await this.#survey(log, nowWallMs) : surveyed;
        if (!part?.isDue) continue;
        if (!(await this.#options.confirm(log.topicId))) {
          skippedTopics.add(log.topicId);
          continue;
        }
        if (this.isStopping()) return;
        this.#pause(this.#options.hasRoom(copyBytesOf({ log, part })) ? undefined : log.name);
        if (this.#isPaused) return;
        if (await this.#clean(log, part, nowWallMs)) cleaned.add(log);
        isStale = true;
      }
    }
    this.#pause(undefined);
  }

  /** Erases the single records that a higher layer has asked for. */
  async #erase(log: PartitionLog, nowWallMs: number): Promise<void> {
    if (awaitsRetry(this.#erasureRetryMs.get(log), nowWallMs)) return;
    const { hasRoom, logger } = this.#options;
    const { name, cleaner } = log;
    const { request } = cleaner.unwanted;
    const segments = cleaner.unwanted.segmentsOf(request);
    if (!request || segments.length === 0 || !segments.every(({ sizeBytes }) => hasRoom(sizeBytes))) return;
    try {
      // The cut of a running backup may precede the removal of these records.
      if (!(await this.#options.confirm(log.topicId)) || this.isStopping()) return;
      await log.rollIfIdle(nowWallMs);
      const records = await cleaner.erase(request, nowWallMs, this);
      if (records) logger.info({ name, records }, 'Erased single records of a log');
    } catch (error) {
      if (!(isDiskFull(error) || error instanceof KafkaError || error instanceof RecordBatchError))
        throw error;
      this.#erasureRetryMs.set(log, nowWallMs + RETRY_MS);
      logger.warn({ name, reason: asError(error).message }, 'Could not erase single records of a log');
    }
  }

  after(bytes: number): Promise<void> {
    return this.#throttle.after(bytes);
  }

  isStopping(): boolean {
    return this.#options.isStopping();
  }

  hasRoom(): boolean {
    return this.#options.hasRoom(0);
  }

  async begin(run: CompactionRun): Promise<CompactionWork> {
    const { disk, startCompactionThread } = this.#options;
    if (startCompactionThread === undefined || this.#hasThreadFailed) return new LocalWork(disk, run);
    this.#thread ??= startCompactionThread();
    return beginOn(this.#thread, run);
  }

  /** Ends the worker thread. The next compaction starts another. */
  endThread(): void {
    this.#thread?.end();
    this.#thread = undefined;
  }

  /** Pauses compaction because the log `name` needs more disk space, or resumes it if `name` is undefined. */
  #pause(name: string | undefined): void {
    const isPaused = name !== undefined;
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    const { logger } = this.#options;
    if (isPaused) logger.warn({ name }, 'Compaction paused: not enough disk space to rewrite a segment');
    else logger.info({}, 'Compaction resumed');
  }

  secret(): Uint8Array {
    return this.#options.random.bytes(SECRET_BYTES);
  }

  /** Returns the logs that are due, dirtiest first. */
  async #due(nowWallMs: number, cleaned: ReadonlySet<PartitionLog>): Promise<DirtyLog[]> {
    const due: DirtyLog[] = [];
    this.#dirtyRatioMax = 0;
    const logs = new Set(Array.from(this.#options.logs()).filter(({ config }) => config.isCompacted));
    for (const log of this.#failed.keys()) if (!logs.has(log)) this.#failed.delete(log);
    for (const log of logs) {
      if (cleaned.has(log) || awaitsRetry(this.#failed.get(log), nowWallMs)) continue;
      const part = await this.#survey(log, nowWallMs);
      if (part === undefined) continue;
      this.#dirtyRatioMax = Math.max(this.#dirtyRatioMax, part.dirtyRatio);
      if (part.isDue) due.push({ log, part });
    }
    return due.sort((a, b) => b.part.dirtyRatio - a.part.dirtyRatio);
  }

  #survey(log: PartitionLog, nowWallMs: number): Promise<DirtyLog['part'] | undefined> {
    const keptSinceMs = this.#options.uncompactedSinceMs(log.topicId, nowWallMs);
    const unreadOffset = this.#options.unreadOffset(log);
    return log
      .rollIfIdle(nowWallMs)
      .then(() =>
        log.cleaner.survey(
          nowWallMs,
          log.overridesHolds ? undefined : keptSinceMs,
          this.#options.uncompactedFromOffset(log, nowWallMs),
          log.overridesHolds ? undefined : unreadOffset,
        ),
      )
      .catch((error) => {
        // A KafkaError means that the log is corrupt and has gone offline, so it is skipped.
        if (!(error instanceof KafkaError)) throw error;
        return undefined;
      });
  }

  /**
   * Compacts one log. Returns false if the worker thread failed and the log must be retried on the main
   * thread.
   */
  async #clean(log: PartitionLog, part: DirtyPart, nowWallMs: number): Promise<boolean> {
    const { logger } = this.#options;
    const { name } = log;
    this.#throttle.begin(part);
    try {
      const report = await log.cleaner.clean(part, nowWallMs, this, (endOffset) =>
        this.#options.confirmPurge(log, endOffset),
      );
      this.#failed.delete(log);
      if (report === undefined) return true;
      this.#bytesRead.add(report.bytesRead);
      this.#bytesKept.add(report.bytesKept);
      logger.info({ name, ...report }, 'Compacted a log');
    } catch (error) {
      if (error instanceof ThreadFailed) {
        this.endThread();
        this.#hasThreadFailed = true;
        logger.warn({ name, reason: error.message }, 'Compacting on the main thread instead');
        return false;
      }
      const isKnown = isDiskFull(error) || error instanceof KafkaError || error instanceof RecordBatchError;
      if (!isKnown) throw error;
      this.#failed.set(log, nowWallMs + RETRY_MS);
      const reason = asError(error).message;
      logger.warn(
        { name, reason, retryMs: RETRY_MS },
        'Could not compact a log; all its records are retained',
      );
    }
    return true;
  }
}

/** A retry that is further away than `RETRY_MS` was scheduled by a clock that was ahead. */
function awaitsRetry(retryAtMs: number | undefined, nowWallMs: number): boolean {
  return retryAtMs !== undefined && nowWallMs < retryAtMs && retryAtMs <= nowWallMs + RETRY_MS;
}
