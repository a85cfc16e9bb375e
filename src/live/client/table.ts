/** A live map of a compacted topic. Where a subscription would fail with a gap, a table loads the topic again. */

import type { ConsumerRecord } from '../../core/client/consumer/options.ts';
import { Emitter } from '../../core/client/emitter.ts';
import { bounded, type CallOptions } from '../../core/client/waiting.ts';
import { warnOnce } from '../../core/platform/logging/console-logger.ts';
import type { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { LiveConnection } from './connection.ts';
import { checkOptions, type LiveError, type LiveStatus, TABLE_RULES, type TableOptions } from './options.ts';
import { Subscription, type SubscriptionEvents, whenLive } from './subscription.ts';
import { TableRows } from './table-rows.ts';

/** After a longer absence the table reloads, because compaction may have removed tombstones that it has not seen. */
const AWAY_MS_MAX = 300_000;
const RELOAD_ON = ['OFFSET_OUT_OF_RANGE', 'LOG_TRUNCATED', 'UNKNOWN_TOPIC_ID', 'REBALANCE_IN_PROGRESS'];

/** The events of a table. */
export type TableEvents<V> = SubscriptionEvents & {
  /** A key was set or deleted. A load or reload emits one event for each key. */
  readonly change: {
    /** The key. */
    readonly key: string;
    /** The new value, or undefined if the key was deleted. */
    readonly value: V | undefined;
    /** The value before the change, or undefined if the key is new. */
    readonly previous: V | undefined;
  };
};

/**
 * The newest value of each key of a topic, whichever partition holds it. Create one with `client.table()`. A tombstone
 * deletes its key, and so does retention. Records without a key are ignored. The table is empty until `ready`, keeps
 * its contents while it reconnects, and is emptied if access is denied.
 */
export class Table<V = string> implements Iterable<[string, V]> {
  /** Resolves once the table has all records that existed when it was created. Rejects if it closes before that. */
  readonly ready: Promise<void>;
  readonly #connection: LiveConnection;
  readonly #events: Emitter<TableEvents<V> & { readonly update: object }>;
  #subscription: Subscription<string, V>;
  #rows = new TableRows<V>();
  /** The rows of a load in progress. They replace `#rows` in one step, so that old values never reappear. */
  #loading: TableRows<V> | undefined;
  #snapshot: ReadonlyMap<string, V> | undefined;
  #hasChanged = false;
  #status: LiveStatus = 'connecting';
  #error: Error | undefined;

  /** @internal Use `client.table()`. */
  constructor(connection: LiveConnection, topic: string, options: TableOptions<V>) {
    checkOptions('table', TABLE_RULES, options);
    this.#connection = connection;
    this.#events = new Emitter(connection.runtime.warnings, undefined, connection.runtime.captureContext?.());
    this.#subscription = this.#load(topic, options);
    this.ready = whenLive(this);
    void this.#run(topic, options);
  }

  /** Waits for `ready` within a limit. The table keeps loading after a timeout or an abort. */
  untilReady(options?: CallOptions): Promise<void> {
    return bounded(
      { runtime: this.#connection.runtime, failureSince: () => this.error },
      options,
      () => this.ready,
    );
  }

  /** `live` while the table is connected and has caught up. */
  get status(): LiveStatus {
    return this.#status;
  }

  /** The reason why the table is reconnecting or has failed. */
  get error(): LiveError | undefined {
    return this.#error;
  }

  /** True after `close` or a fatal error. */
  get closed(): boolean {
    return this.#status === 'closed';
  }

  /** The number of keys. */
  get size(): number {
    return this.#rows.values.size;
  }

  /** Returns the latest value of a key, or undefined if there is none. */
  get(key: string): V | undefined {
    return this.#rows.values.get(key);
  }

  /** Returns whether the key has a value. */
  has(key: string): boolean {
    return this.#rows.values.has(key);
  }

  /** Iterates over the `[key, value]` pairs. */
  [Symbol.iterator](): IterableIterator<[string, V]> {
    return this.#rows.values.entries();
  }

  /** Adds a listener, and returns a function that removes it. */
  on<N extends keyof TableEvents<V>>(name: N, listener: (event: TableEvents<V>[N]) => void): () => void {
    return this.#events.on(name, listener);
  }

  /**
   * Calls `listener` after each group of changes and each change of `status`, until the returned function is
   * called. It is bound to the table, for `useSyncExternalStore(table.subscribe, table.getSnapshot)`.
   */
  readonly subscribe = (listener: () => void): (() => void) => this.#events.on('update', () => listener());

  /** Returns a copy of the contents, which is the same object until the table changes. It is bound to the table. */
  readonly getSnapshot = (): ReadonlyMap<string, V> => {
    this.#snapshot ??= new Map(this.#rows.values);
    return this.#snapshot;
  };

  /** Stops updating the table. Its contents stay readable. */
  close(): void {
    this.#setStatus('closed');
    this.#subscription.close();
  }

  #load(topic: string, options: TableOptions<V>): Subscription<string, V> {
    this.#loading = new TableRows();
    // Without a filter, the permissions select the keys, and they may differ on the next connection.
    const mayChangeKeys = this.#connection.runtime.login && !options.keys && !options.keyPrefix;
    let wasDenied = false;
    const subscription: Subscription<string, V> = new Subscription(
      this.#connection,
      topic,
      { ...options, from: 'earliest' },
      {
        onCaughtUp: (isAtEnds) => this.#publish(isAtEnds),
        onLogStart: (partition, offset) =>
          (this.#loading ?? this.#rows).expire(partition, offset, this.#onChange),
        onResume: (awayMs) => {
          // Restarting a subscription that has read nothing would only reset its count of retries, forever.
          const isOutdated = (mayChangeKeys || awayMs > AWAY_MS_MAX) && subscription.positions().length > 0;
          if (isOutdated || wasDenied) subscription.close();
        },
      },
    );
    subscription.on('status', ({ status, error }) => {
      if (error === undefined) return;
      const { code } = error as KafkaError;
      const mustReload = RELOAD_ON.includes(code);
      if (mustReload) subscription.close();
      if (code === 'TOPIC_AUTHORIZATION_FAILED') {
        wasDenied = true;
        // The page must not keep showing rows to a user who may no longer read them.
        this.#replaceRows(new TableRows());
      }
      if (status === 'closed' && !mustReload) {
        // Nothing else would report the failure to an application that only reads the contents.
        this.#connection.runtime.warnings.warn(
          { topic, err: error },
          `The table of ${topic} failed: ${error.message}`,
        );
        this.#setStatus(status, error);
      } else this.#setStatus(this.#status === 'connecting' ? 'connecting' : 'reconnecting', error);
    });
    return subscription;
  }

  async #run(topic: string, options: TableOptions<V>): Promise<void> {
    while (!this.closed) {
      try {
        for await (const record of this.#subscription) this.#apply(record);
      } catch {
        // The subscription's status listener has handled the error.
      }
      if (!this.closed) await this.#connection.backOff(1);
      if (!this.closed) this.#subscription = this.#load(topic, options);
    }
  }

  #apply({ topic, key, value, partition, offset, timestamp }: ConsumerRecord<string, V>): void {
    if (key === null) {
      warnOnce(this.#connection.runtime.warnings, {}, `The table of ${topic} ignores records without a key`);
      return;
    }
    const rows = this.#loading ?? this.#rows;
    const previous = rows.values.get(key);
    const newest = rows.apply(key, { partition, offset, timestamp, value: value ?? undefined });
    this.#onChange(key, newest, previous);
  }

  readonly #onChange = (key: string, value: V | undefined, previous: V | undefined): void => {
    if (this.#loading || value === previous) return;
    this.#snapshot = undefined;
    this.#hasChanged = true;
    this.#events.emit('change', { key, value, previous });
  };

  #replaceRows(rows: TableRows<V>): void {
    const [before, after] = [this.#rows.values, rows.values];
    this.#rows = rows;
    this.#loading = undefined;
    for (const key of new Set([...before.keys(), ...after.keys()]))
      this.#onChange(key, after.get(key), before.get(key));
  }

  #publish(isAtEnds: boolean): void {
    if (this.#loading) this.#replaceRows(this.#loading);
    if (isAtEnds) this.#rows.trim();
    if (this.#status !== 'live') this.#setStatus('live');
    else if (this.#hasChanged) this.#events.emit('update', {});
    this.#hasChanged = false;
  }

  #setStatus(status: LiveStatus, error?: Error): void {
    if (this.closed) return;
    this.#status = status;
    this.#error = error;
    this.#events.emit('status', { status, error });
    this.#events.emit('update', {});
  }
}
