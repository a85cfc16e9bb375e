
import { asError } from '../platform/as-error.ts';
import { KafkaError } from '../protocol/errors.ts';
import { isDiskFull } from './file-helpers.ts';
import type { LogContext } from './log-context.ts';
import { DamagedSegment } from './log-reader.ts';
import type { LogState } from './log-state.ts';
import type { LogWriter } from './log-writer.ts';
import type { RoundLog, Rounds } from './rounds.ts';

/** The callbacks of the log that a `LogFlusher` flushes. */
interface FlushedLog {
  readonly name: string;
  /** Called after a flush that advanced `syncedOffset`. */
  onSynced(): void;
  /** Called when a truncation finds corrupt records from `soundOffset` on. */
  onDamage(cause: Error, soundOffset: number): void;
}

export class LogFlusher implements RoundLog {
  readonly #log: FlushedLog;
  readonly #state: LogState;
  readonly #writer: LogWriter;
  readonly #context: LogContext;
  readonly #rounds: Rounds;
  /** The callers that wait for a truncation or reset to be on disk. */
  readonly #cutWaiters: { resolve(): void; reject(error: Error): void }[] = [];
  #noRoom: string | undefined;
  #isClosed = false;

  constructor(log: FlushedLog, state: LogState, writer: LogWriter, context: LogContext, rounds: Rounds) {
    this.#log = log;
    this.#state = state;
    this.#writer = writer;
    this.#context = context;
    this.#rounds = rounds;
  }

  /** The error code of the last write if it failed because the disk is full. */
  get noRoom(): string | undefined {
    return this.#noRoom;
  }

  get isDirty(): boolean {
    return !this.#isClosed && this.#writer.isDirty;
  }

  /** Schedules a flush of the unwritten batches. */
  request(): void {
    this.#rounds.request(this);
  }

  /** Marks the latest appends as deferred: they are not written until a flush is requested. */
  defer(): void {
    this.#rounds.defer(this);
  }

  requestDeferred(): void {
    if (this.#rounds.isDeferred(this)) this.request();
  }

  /** Requests a flush and resolves once the pending truncation or reset is on disk. */
  cut(): Promise<void> {
    this.request();
    return new Promise((resolve, reject) => this.#cutWaiters.push({ resolve, reject }));
  }

  /** Flushes the log once. The caller must retry later if the result is `disk-full`. */
  async flush(): Promise<'done' | 'disk-full'> {
    if (this.#isClosed) return 'done';
    try {
      const moved = await this.#writer.flush();
      if (this.#noRoom !== undefined) this.#context.events.diskHasRoom(this.#log.name);
      this.#noRoom = undefined;
      if (this.#state.cut === undefined) this.#settleCut();
      if (moved) this.#log.onSynced();
      return 'done';
    } catch (error) {
      if (error instanceof DamagedSegment) {
        // The writer found corruption below the truncation point, after the truncation reached the disk.
        this.#state.cutDone();
        this.#log.onDamage(error, error.offset);
        this.#settleCut(new KafkaError('KAFKA_STORAGE_ERROR', error.message, { cause: error }));
        return 'done';
      }
      if (!isDiskFull(error)) throw error;
      this.#context.events.diskFull(this.#log.name, asError(error).message);
      this.#noRoom = error.code;
      return 'disk-full';
    }
  }

  close(error: Error): void {
    this.#isClosed = true;
    this.#settleCut(error);
  }

  /** Resolves the promises that wait for the truncation, or rejects them with `error`. */
  #settleCut(error?: Error): void {
    for (const { resolve, reject } of this.#cutWaiters.splice(0)) {
      if (error === undefined) resolve();
      else reject(error);
    }
  }
}
