/**
 * Group commit. Each log has at most one flush (writes plus an fsync) in flight, and appends that arrive
 * during a flush share the next one. Logs with small writes share one write to the journal. The others flush
 * independently of each other, up to `RUNNING_MAX` at a time.
 */

import { asError } from '../../../platform/as-error.ts';
import type { Timers } from '../../../platform/ports.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { isDiskFull } from '../files/file-helpers.ts';
import type { Journal, JournalWrite } from '../journal/journal.ts';
import type { LogContext } from '../log-context.ts';
import type { LogEvents } from '../log-events.ts';
import type { LogState } from '../log-state.ts';
import { CorruptSegment } from '../reading/log-reader.ts';
import type { LogWriter } from './log-writer.ts';

/** The interface through which the group commit flushes a log. */
export interface Flushable {
  /** True if the log has data to write or to fsync. */
  readonly isDirty: boolean;
  flush(): Promise<'done' | 'disk-full'>;
  /** The number of bytes that the journal can write in place of the next flush, or 0. */
  readonly journalBytes: number;
  journalWrite(): JournalWrite;
  /** Called when a `journalWrite` is durable. */
  journaled(write: JournalWrite): void;
}

/**
 * The maximum number of concurrent flushes, which is enough to keep the disk busy. Each pending flush holds
 * several kilobytes of promises and frames. With thousands pending, these reach V8's old generation, and
 * collecting them costs a third of the node's CPU time.
 */
export const RUNNING_MAX = 128;
/** A write to the journal accepts no more logs once it has this many bytes of batches. */
const JOURNAL_WRITE_BYTES = 2 ** 20;

export class GroupCommit {
  readonly #timers: Timers;
  readonly #journal: Journal;
  readonly #diskFullRetryMs: number;
  readonly #events: LogEvents;
  readonly #onError: (error: unknown) => void;
  readonly #dirty = new Set<Flushable>();
  /** Logs with appends for which no flush has been requested yet. */
  readonly #deferred = new Set<Flushable>();
  readonly #running = new Map<Flushable, Promise<void>>();
  /** Logs that are waiting for a free flush slot, in FIFO order. */
  readonly #waiting = new Set<Flushable>();
  /** Logs that are waiting for the next write to the journal. */
  #forJournal = new Set<Flushable>();
  /** The write to the journal that is in flight. */
  #journaling: { readonly logs: ReadonlySet<Flushable>; readonly done: Promise<void> } | undefined;
  #isScheduled = false;
  #isStopped = false;
  #idleWaiters: (() => void)[] = [];

  constructor(
    timers: Timers,
    journal: Journal,
    diskFullRetryMs: number,
    events: LogEvents,
    onError: (error: unknown) => void,
  ) {
    this.#timers = timers;
    this.#journal = journal;
    this.#diskFullRetryMs = diskFullRetryMs;
    this.#events = events;
    this.#onError = onError;
  }

  /** True after `stop`, which is called at shutdown and when the disk fails. */
  get isBroken(): boolean {
    return this.#isStopped;
  }

  /** Schedules a flush of the log, to start after its current flush, if any. */
  request(log: Flushable): void {
    if (this.#isStopped) return;
    this.#dirty.add(log);
    if (!this.#isScheduled && !this.#isFlushing(log)) this.#schedule();
  }

  #schedule(): void {
    this.#isScheduled = true;
    // Defer the start, so that all appends in this event loop iteration share the flush.
    this.#timers.soon(() => {
      this.#isScheduled = false;
      for (const dirty of this.#dirty) this.#start(dirty);
      this.#startJournal();
      this.#wakeIdle();
    });
  }

  /** Marks a log as having appends that need not be flushed until `request` is called. */
  defer(log: Flushable): void {
    this.#deferred.add(log);
  }

  isDeferred(log: Flushable): boolean {
    return this.#deferred.has(log);
  }

  /** Reports a disk failure outside a flush, which makes the process exit. */
  fail(error: unknown): void {
    this.#onError(error);
  }

  /** Stops flushing a closed log. Resolves when its current flush has finished. */
  async drop(log: Flushable): Promise<void> {
    this.#deferred.delete(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
    this.#forJournal.delete(log);
    if (this.#journaling?.logs.has(log)) await this.#journaling.done;
    await this.#running.get(log);
    this.#dirty.delete(log);
    this.#waiting.delete(log);
  }

  /** Resolves when no flush is running or scheduled. Does not wait for logs that are blocked by a full disk. */
  async idle(): Promise<void> {
    for (const log of this.#deferred) this.request(log);
    while (!this.#isStopped && (this.#isScheduled || this.#running.size > 0 || this.#journaling)) {
      await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    }
  }

  /** Prevents any further flush from starting. */
  stop(): void {
    this.#isStopped = true;
    this.#wakeIdle();
  }

  #isFlushing(log: Flushable): boolean {
    return this.#running.has(log) || this.#journaling?.logs.has(log) === true;
  }

  #start(log: Flushable): void {
    if (this.#isStopped || this.#isFlushing(log)) return;
    this.#dirty.delete(log);
    if (this.#waiting.has(log) || this.#forJournal.has(log)) return;
    if (log.journalBytes > 0) this.#forJournal.add(log);
    else this.#flush(log);
  }

  #startIfDirty(log: Flushable): void {
    if (this.#dirty.has(log) || (log.isDirty && !this.#deferred.has(log))) this.#start(log);
  }

  /** Journals the waiting logs together. It creates no promise per log, which would cost more than the write. */
  #startJournal(): void {
    if (this.#isStopped || this.#journaling || this.#forJournal.size === 0) return;
    const logs = this.#forJournal;
    this.#forJournal = new Set();
    const writes: JournalWrite[] = [];
    const { roomBytes } = this.#journal;
    let totalBytes = 0;
    for (const log of logs) {
      const bytes = log.journalBytes;
      const fits = bytes > 0 && totalBytes + bytes <= roomBytes;
      if (fits && totalBytes < JOURNAL_WRITE_BYTES) {
        totalBytes += bytes;
        this.#deferred.delete(log);
        this.#dirty.delete(log);
        writes.push(log.journalWrite());
        continue;
      }
      logs.delete(log);
      if (fits) this.#forJournal.add(log);
      else this.#flush(log);
    }
    if (writes.length === 0) return;
    const startedAt = this.#events.meter.now();
    const finish = (isDurable: boolean) => {
      this.#events.flushSeconds.observe(this.#events.meter.now() - startedAt);
      let i = 0;
      // On a full disk the logs stay dirty, and each then tries its own segment.
      if (isDurable) for (const log of logs) log.journaled(writes[i++] as JournalWrite);
      this.#journaling = undefined;
      for (const log of logs) this.#startIfDirty(log);
      if (this.#forJournal.size > 0 && !this.#isScheduled) this.#schedule();
      this.#wakeIdle();
    };
    this.#journaling = { logs, done: this.#journal.append(writes, finish) };
  }

  #flush(log: Flushable): void {
    if (this.#isStopped) return;
    if (this.#running.size >= RUNNING_MAX) {
      this.#waiting.add(log);
      return;
    }
    this.#waiting.delete(log);
    this.#deferred.delete(log);
    const startedAt = this.#events.meter.now();
    const flush = log.flush().then(
      (outcome) => {
        this.#events.flushSeconds.observe(this.#events.meter.now() - startedAt);
        this.#running.delete(log);
        const [next] = this.#waiting;
        if (next) this.#flush(next);
        if (outcome === 'disk-full') this.#timers.set(this.#diskFullRetryMs, () => this.request(log));
        else this.#startIfDirty(log);
        this.#startJournal();
        this.#wakeIdle();
      },
      (error) => this.#onError(error),
    );
    this.#running.set(log, flush);
  }

  #wakeIdle(): void {
    const waiters = this.#idleWaiters;
    if (waiters.length === 0) return;
    this.#idleWaiters = [];
    for (const wake of waiters) wake();
  }
}

/** The callbacks of the log that a `LogFlusher` flushes. */
interface FlushedLog {
  readonly name: string;
  /** Called after a flush that advanced `syncedOffset`. */
  onSynced(): void;
  /** Called when a truncation finds corrupt records from `validOffset` on. */
  onCorruption(cause: Error, validOffset: number): void;
}

/** Flushes one log for the group commit, tracks a full disk, and reports when a truncation is durable. */
export class LogFlusher implements Flushable {
  readonly #log: FlushedLog;
  readonly #state: LogState;
  readonly #writer: LogWriter;
  readonly #context: LogContext;
  readonly #groupCommit: GroupCommit;
  /** The callers that wait for a truncation or reset to be on disk. */
  readonly #truncationWaiters: { resolve(): void; reject(error: Error): void }[] = [];
  #diskFullCode: string | undefined;
  #isClosed = false;

  constructor(
    log: FlushedLog,
    state: LogState,
    writer: LogWriter,
    context: LogContext,
    groupCommit: GroupCommit,
  ) {
    this.#log = log;
    this.#state = state;
    this.#writer = writer;
    this.#context = context;
    this.#groupCommit = groupCommit;
  }

  /** The error code of the last write if it failed because the disk is full. */
  get diskFullCode(): string | undefined {
    return this.#diskFullCode;
  }

  get isDirty(): boolean {
    return !this.#isClosed && this.#writer.isDirty;
  }

  get journalBytes(): number {
    return this.#isClosed || this.#diskFullCode !== undefined ? 0 : this.#writer.journalBytes;
  }

  journalWrite(): JournalWrite {
    return this.#writer.journalWrite();
  }

  journaled(write: JournalWrite): void {
    if (this.#writer.journaled(write)) this.#log.onSynced();
  }

  /** Schedules a flush of the unwritten batches. */
  request(): void {
    this.#groupCommit.request(this);
  }

  /** Marks the latest appends as deferred: they are not written until a flush is requested. */
  defer(): void {
    this.#groupCommit.defer(this);
  }

  requestDeferred(): void {
    if (this.#groupCommit.isDeferred(this)) this.request();
  }

  /** Requests a flush and resolves once the pending truncation or reset is on disk. */
  truncation(): Promise<void> {
    this.request();
    return new Promise((resolve, reject) => this.#truncationWaiters.push({ resolve, reject }));
  }

  /** Flushes the log once. The caller must retry later if the result is `disk-full`. */
  async flush(): Promise<'done' | 'disk-full'> {
    if (this.#isClosed) return 'done';
    try {
      const moved = await this.#writer.flush();
      if (this.#diskFullCode !== undefined) this.#context.events.diskHasRoom(this.#log.name);
      this.#diskFullCode = undefined;
      if (this.#state.truncation === undefined) this.#settleTruncation();
      if (moved) this.#log.onSynced();
      return 'done';
    } catch (error) {
      if (error instanceof CorruptSegment) {
        // While handling a truncation, the writer found corruption in the records that remain. End the
        // truncation, mark the log as corrupt, and fail the callers that were waiting for the truncation.
        this.#state.truncationDone();
        this.#log.onCorruption(error, error.offset);
        this.#settleTruncation(new KafkaError('KAFKA_STORAGE_ERROR', error.message, { cause: error }));
        return 'done';
      }
      if (!isDiskFull(error)) throw error;
      this.#context.events.diskFull(this.#log.name, asError(error).message);
      this.#diskFullCode = error.code;
      return 'disk-full';
    }
  }

  close(error: Error): void {
    this.#isClosed = true;
    this.#settleTruncation(error);
  }

  /** Resolves the promises that wait for the truncation, or rejects them with `error`. */
  #settleTruncation(error?: Error): void {
    for (const { resolve, reject } of this.#truncationWaiters.splice(0)) {
      if (error === undefined) resolve();
      else reject(error);
    }
  }
}
