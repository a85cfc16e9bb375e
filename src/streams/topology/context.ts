/** What the operators of one task share: stores, hooks, the current record and error handling. */

import { string } from '../../core/client/serde.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { ProcessingError } from '../errors.ts';
import { encodeState } from '../state/codec.ts';
import { textOfId } from '../state/keys.ts';
import { Store } from '../state/store.ts';
import { Timeline } from '../state/timeline.ts';
import type { OperatorTime } from './time.ts';
import type { RawRecord, TaskHost } from './types.ts';

/** Passes a record to an operator. A change of a table also carries the old row, whose value is null for a new one. */
export type Emit = (
  key: string | null,
  value: unknown,
  timestamp: number,
  old?: unknown,
  oldTimestamp?: number,
) => void;

/** Work that waits for a time, such as open windows. */
export interface Schedule {
  /** Returns the time at which the next item is due, or Infinity. */
  nextDue(): number;
  /** Removes and handles the next item. */
  fire(): void;
}

/** The events of a task that an operator may take part in. See `Task`. */
export interface Hooks {
  /** Follows the time of the inputs, and also the wall clock if `isTick`. Returns false if due work is left. */
  advance?(isTick: boolean): boolean;
  /** Follows only the wall clock. Unlike `advance`, it costs nothing per record. */
  tick?(): void;
  resume?(): void;
  /** Emits held results. Returns false if some are left. */
  release?(): boolean;
  /** Writes values that the operator keeps in fields to its store. */
  save?(): void;
  close?(): void;
}

export const NO_HEADERS: readonly RecordHeader[] = [];

export const utf8 = (text: string): Uint8Array => string.serialize(text, '');

export class TaskContext {
  readonly host: TaskHost;
  readonly stores = new Map<string, Store>();
  /** Upstream operators come first. */
  readonly hooks: Hooks[] = [];
  /** The in-memory indexes of the stores, which count toward the memory limit. */
  readonly indexes: { store: string; index: { readonly bytes: number }; chargedBytes: number }[] = [];
  /** The work of `Task.refresh`, in order. Each step handles one row. */
  readonly chores: Iterator<void>[] = [];
  /** True during one of these steps. */
  isRefreshing = false;
  /** The input record being processed, or the last one. */
  record: RawRecord;
  /** True while emitting results that do not stem from `record`, such as closed windows. */
  detached = false;
  pending = 0;
  fullOperators = 0;
  /** The number of records that have left `mapAsync` and `coalesce`. */
  released = 0;
  /** False during a flush. Due work then stays in its store, so that the commit does not wait for it. */
  mayFire = true;
  /** Asks for another tick without delay. */
  tickAgain = false;
  /** The operator that is being created. */
  time!: OperatorTime;
  readonly #names = new Map<string, number>();
  #reported: RawRecord | undefined;
  #fatal: { error: unknown } | undefined;

  constructor(host: TaskHost, topic: string) {
    this.host = host;
    this.record = {
      topic,
      partition: host.partition,
      offset: -1,
      timestamp: 0,
      key: null,
      value: null,
      headers: NO_HEADERS,
    };
  }

  get headers(): readonly RecordHeader[] {
    return this.detached ? NO_HEADERS : this.record.headers;
  }

  /** Registers the hooks of an operator. Operators are created from the sinks backward. */
  on(hooks: Hooks): void {
    this.hooks.unshift(hooks);
  }

  store<V>(name: string): Store<V> {
    if (!this.stores.has(name))
      this.stores.set(name, new Store(name, this.host.backend(name), (error) => this.abort(error)));
    return this.stores.get(name) as Store<V>;
  }

  timeline<V>(store: string, prefix: string, expiresBy: 'start' | 'end'): Timeline<V> {
    const index = new Timeline(this.store<V>(store), prefix, expiresBy);
    this.indexes.push({ store, index, chargedBytes: 0 });
    return index;
  }

  /** Returns a number that survives restarts, such as a clock. It is stored once per commit. */
  register(storeName: string, name: string, initial: number): { value: number } {
    const store = this.store<number>(storeName);
    let saved = store.get(`#${name}`)?.[1] ?? initial;
    const register = { value: saved };
    this.on({
      save() {
        if (register.value !== saved) store.set(`#${name}`, [0, register.value]);
        saved = register.value;
      },
    });
    return register;
  }

  /** Returns the name, with a suffix if another operator of the task has asked for the same. */
  uniqueName(name: string): string {
    const count = this.#names.get(name) ?? 0;
    this.#names.set(name, count + 1);
    return count === 0 ? name : `${name}#${count}`;
  }

  /**
   * Handles the items that are due by `time`, and returns false if it had to stop early. Any number of items can be
   * due at once, so they must not all end up in one transaction.
   */
  fire(schedule: Schedule, time: number): boolean {
    while (schedule.nextDue() <= time) {
      if (!this.mayFire || this.fullOperators > 0) return false;
      schedule.fire();
      if (this.host.shouldYield()) return schedule.nextDue() > time;
    }
    return true;
  }

  /** Stops the task permanently, even if application code catches the error. */
  abort(error: unknown): never {
    this.#fatal ??= { error };
    throw this.#fatal.error;
  }

  throwIfAborted(): void {
    if (this.#fatal) throw this.#fatal.error;
  }

  /** Applies the error policy where an operator throws, so that a skip leaves upstream operators consistent. */
  guard(operator: Emit): Emit {
    return (key, value, timestamp, old, oldTimestamp) => {
      try {
        operator(key, value, timestamp, old, oldTimestamp);
      } catch (error) {
        this.operatorFailed(error, key, value, timestamp);
      }
    };
  }

  operatorFailed(cause: unknown, key: string | null, value: unknown, timestamp: number): void {
    const { topic, partition, offset } = this.record;
    const letter = this.detached
      ? {
          topic,
          partition,
          offset,
          timestamp,
          key: key === null ? null : utf8(textOfId(key)),
          value: deadLetterValue(value),
          headers: NO_HEADERS,
          isResult: true,
        }
      : this.record;
    this.fail('OPERATOR_FAILED', cause, letter);
  }

  /** Reports that a function of a table has failed. A stored row fails at every start, so it makes no dead letter. */
  rowFailed(cause: unknown, key: string | null, value: unknown, timestamp: number): void {
    this.throwIfAborted();
    if (this.isRefreshing && !this.host.views.stopsOnError && !(cause instanceof InvariantError))
      this.host.dropped('failed-row', this.record.topic);
    else this.operatorFailed(cause, key, value, timestamp);
  }

  /** Reports a failure. A record that fails in several branches in a row is reported once. */
  fail(code: ProcessingError['code'], cause: unknown, record: RawRecord): void {
    this.throwIfAborted();
    // The record is not to blame for a bug, so no error policy may skip it.
    if (cause instanceof InvariantError) this.abort(cause);
    if (this.#reported === record) return;
    this.#reported = record;
    try {
      this.host.fail(new ProcessingError(code, record, cause), record);
    } catch (error) {
      this.abort(error);
    }
  }

  /** Emits a result that does not stem from the current record. */
  emitDetached(emit: Emit, key: string | null, value: unknown, timestamp: number): void {
    const before = this.detached;
    this.detached = true;
    emit(key, value, timestamp);
    this.detached = before;
  }
}

function deadLetterValue(value: unknown): Uint8Array | null {
  try {
    return utf8(encodeState(value));
  } catch {
    // The value may have failed precisely because it cannot be encoded. The error then says so.
    return null;
  }
}
