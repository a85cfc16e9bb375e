/**
 * The part of one log in the group commit: it brings the files up to date in each round, remembers a full disk, and
 * tells those who wait for a truncation once that is durable.
 */

import { asError } from '../platform/as-error.ts';
import { KafkaError } from '../protocol/errors.ts';
import { isDiskFull } from './file-helpers.ts';
import type { LogContext } from './log-context.ts';
import { DamagedSegment } from './log-reader.ts';
import type { LogState } from './log-state.ts';
import type { LogWriter } from './log-writer.ts';
import type { RoundLog, Rounds } from './rounds.ts';

/** The log that is flushed. */
interface FlushedLog {
  readonly name: string;
  /** Called after a round that moved `syncedOffset`. */
  onSynced(): void;
  /** Called when a cut found records damaged from `soundOffset` on. */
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

  /** The error code of the last write if it found no room. */
  get noRoom(): string | undefined {
    return this.#noRoom;
  }

  get isDirty(): boolean {
    return !this.#isClosed && this.#writer.isDirty;
  }

  /** Lets the next round take what is in memory only. */
  request(): void {
    this.#rounds.request(this);
  }

  /** Lets what was just appended wait for a later request. */
  defer(): void {
    this.#rounds.defer(this);
  }

  requestDeferred(): void {
    if (this.#rounds.isDeferred(this)) this.request();
  }

  /** Resolves once the present truncation or reset is on disk. */
  cut(): Promise<void> {
    this.request();
    return new Promise((resolve, reject) => this.#cutWaiters.push({ resolve, reject }));
  }

  /** Does the log's part of a round. After `disk-full`, it must be tried again later. */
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
        // The writer found damage below the truncation after the cut was on disk.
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

  /** Tells those who wait that the cut is durable, or with an error that it never will be. */
  #settleCut(error?: Error): void {
    for (const { resolve, reject } of this.#cutWaiters.splice(0)) {
      if (error === undefined) resolve();
      else reject(error);
    }
  }
}
