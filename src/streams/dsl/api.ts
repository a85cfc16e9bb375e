/** The types of the DSL. Every stateful operator has a name, from which its store and topics are named. */

import type { AggregateResult, Aggregates, Aggregator } from '../operators/aggregator.ts';
import type { Processor } from '../operators/processor.ts';
import type { Key, SinkOptions } from '../operators/topics.ts';
import type { Window } from '../operators/windows.ts';
import type { ClosingOptions, Duration } from './options.ts';

/** A function of a record. The timestamp is its event time in milliseconds since the epoch. */
export type RecordFunction<V, K, R> = (value: V, key: K, timestamp: number) => R;

/** The window of a join between two streams. */
export interface JoinWindow extends ClosingOptions {
  /** The largest difference between the timestamps of two records that match. */
  readonly within: Duration;
}

/** Which version of a row a stream is joined with. */
export interface TableJoinOptions {
  /**
   * With `as-of`, the default, a record sees the row as it was at the record's event time. With `loaded`, it sees the
   * latest row, whatever its timestamp, after the table has been read to its end.
   */
  readonly table?: 'as-of' | 'loaded';
  /** How far the stream and the table may be out of order, and how long a record waits for a change. The default is 0. */
  readonly grace?: Duration;
}

/** Joins by a key other than the record's own. */
export interface JoinOn<V, K> {
  /** Returns the key of the row in the other table. */
  readonly on?: (value: V, key: K) => Key;
}

/** A sequence of records with values of type `V`. Keys are strings, and `K` says whether they can be null. */
export interface Stream<V, K extends string | null = string | null> {
  /** Replaces each value. */
  map<R>(map: RecordFunction<V, K, R>): Stream<R, K>;
  /** Keeps the records of a narrower type. */
  filter<R extends V>(keep: (value: V, key: K, timestamp: number) => value is R): Stream<R, K>;
  /** Keeps the records for which the function returns a truthy value. */
  filter(keep: RecordFunction<V, K, unknown>): Stream<V, K>;
  /** Replaces each value with any number of values. */
  flatMap<R>(map: RecordFunction<V, K, Iterable<R>>): Stream<R, K>;
  /**
   * Replaces each value with the result of an asynchronous call, and keeps the order. Each task runs at most
   * `concurrency` calls (default 16). A commit waits for them, and they are repeated after a failure.
   */
  mapAsync<R>(
    map: (value: V, key: K, call: { timestamp: number; signal: AbortSignal }) => PromiseLike<R>,
    options?: { concurrency?: number },
  ): Stream<R, K>;
  /** Calls a function for each record, at least once, and passes the record on. */
  peek(action: RecordFunction<V, K, void>): Stream<V, K>;
  /** Calls a function for each record, at least once. */
  forEach(action: RecordFunction<V, K, void>): void;
  /** Changes the key. The stream is repartitioned before the next stateful operator. */
  keyBy<N extends Key>(
    select: RecordFunction<V, K, N>,
  ): Stream<V, N extends null | undefined ? null : string>;
  /** Sends each record to the first branch whose condition it meets, or else to `rest`. */
  branch<Name extends string>(
    conditions: Record<Name, RecordFunction<V, K, unknown>>,
  ): Record<Name | 'rest', Stream<V, K>>;
  /** Combines the records of two streams. */
  merge<W, L extends string | null>(other: Stream<W, L>): Stream<V | W, K | L>;
  /** Emits only the last record of each key in each commit interval, without headers. It thins out updates. */
  coalesce(): Stream<V, K>;
  /** Sends the records through an internal topic, partitioned by key. */
  repartition(name: string, options?: { partitions?: number }): Stream<V, K>;
  /** Groups the records by a new key. Records without a key are dropped. */
  groupBy(select: RecordFunction<V, K, Key>): GroupedStream<V>;
  /** Groups the records by their key. Records without a key are dropped. */
  groupByKey(): GroupedStream<V>;
  /** Emits a result for each pair of records that have the same key and are close in time. */
  join<W, R>(
    name: string,
    other: Stream<W>,
    join: (left: NonNullable<V>, right: NonNullable<W>, key: string) => R,
    window: JoinWindow,
  ): JoinedStream<R, string, V | W>;
  /** Joins each record with a row of a table, by default as of its event time, and drops it if there is none. */
  join<W, R>(
    name: string,
    table: Table<W>,
    join: (value: NonNullable<V>, row: W, key: string) => R,
    options?: TableJoinOptions,
  ): Stream<R, string>;
  /** Joins each record with a row of a global table, and drops it if there is none. */
  join<W, R>(
    name: string,
    table: GlobalTable<W>,
    join: (value: NonNullable<V>, row: W, key: K) => R,
    options?: JoinOn<NonNullable<V>, K>,
  ): Stream<R, K>;
  /** Joins two streams, and emits each unmatched left record when its window closes. */
  leftJoin<W, R>(
    name: string,
    other: Stream<W>,
    join: (left: NonNullable<V>, right: W | null, key: K) => R,
    window: JoinWindow,
  ): JoinedStream<R, K, V | W>;
  /** Joins each record with a row of a table, by default as of its event time, or with null. */
  leftJoin<W, R>(
    name: string,
    table: Table<W>,
    join: (value: NonNullable<V>, row: W | null, key: K) => R,
    options?: TableJoinOptions,
  ): Stream<R, K>;
  /** Joins each record with a row of a global table, or with null. */
  leftJoin<W, R>(
    name: string,
    table: GlobalTable<W>,
    join: (value: NonNullable<V>, row: W | null, key: K) => R,
    options?: JoinOn<NonNullable<V>, K>,
  ): Stream<R, K>;
  /** Joins two streams, and emits each unmatched record of either one when its window closes. */
  outerJoin<W, R>(
    name: string,
    other: Stream<W>,
    join: (left: V | null, right: W | null, key: string | null) => R,
    window: JoinWindow,
  ): JoinedStream<R, string | null, V | W>;
  /** Runs custom code with timers and a state of type `S` for each key. It emits values of type `R`. */
  process<S, R = V>(name: string, processor: Processor<V, S, R>): Stream<R, string>;
  /** Keeps the last value of each key. A null value deletes its key. */
  toTable(name: string): Table<NonNullable<V>>;
  /** Writes the records to a topic. */
  to(topic: string, options?: SinkOptions<V>): void;
}

/** The results of a join between two streams. */
export interface JoinedStream<V, K extends string | null, Input> extends Stream<V, K> {
  /** Returns the records of both sides that were too old to be retained for later partners. */
  late(): Stream<NonNullable<Input>, string>;
}

/** Values that are grouped by key. */
export interface Grouped<V> {
  /** Maintains a table with one aggregate, or several named ones, for each group. */
  aggregate<R = never, A extends Aggregates<NonNullable<V>> = never>(
    name: string,
    aggregates: Aggregator<NonNullable<V>, R> | A,
  ): Table<AggregateResult<R, A>>;
}

/** The records of a stream, grouped by key. */
export interface GroupedStream<V> extends Grouped<V> {
  /** Divides each group into windows of event time. */
  window<Kind extends Window['kind']>(
    window: Window<Kind>,
  ): WindowedStream<V, Kind extends 'session' ? null : never>;
}

/** Records that are grouped by key and window. `Deleted` is null for sessions, whose updates include tombstones. */
export interface WindowedStream<V, Deleted> {
  /** Aggregates each window. */
  aggregate<R = never, A extends Aggregates<V> = never>(
    name: string,
    aggregates: Aggregator<V, R> | A,
  ): WindowedAggregate<V, AggregateResult<R, A>, Deleted>;
}

/** The result of one window. The key of its record is `KEY@START/END`. */
export interface Windowed<R> {
  /** The key of the group. */
  readonly key: string;
  /** The start of the window, in milliseconds since the epoch. */
  readonly start: number;
  /** The end of the window, in milliseconds since the epoch. */
  readonly end: number;
  /** The aggregate. */
  readonly value: R;
}

/** The outputs of a windowed aggregation. An application may use several of them. */
export interface WindowedAggregate<V, R, Deleted> {
  /** Emits each window once, when it closes. */
  final(): Stream<Windowed<R>, string>;
  /** Emits a window whenever it changes. A session that is replaced gets a tombstone. */
  updates(): Stream<Windowed<R> | Deleted, string>;
  /** Returns the records that arrived after all their windows had closed. */
  late(): Stream<V, string>;
}

/** The current value of each key. Its functions must be pure, because they also run on old values. */
export interface Table<V> {
  /** Replaces each value. Null deletes the row. */
  map<R>(map: (value: V, key: string) => R): Table<NonNullable<R>>;
  /** Keeps the rows for which the function returns a truthy value, and deletes the others. */
  filter(keep: (value: V, key: string) => unknown): Table<V>;
  /** Groups the rows by a new key. A changed row is subtracted from its old group and added to its new one. */
  groupBy(select: (value: V, key: string) => Key): Grouped<V>;
  /** Joins the rows that have the same key, or, with `on`, by a foreign key. The result has this table's keys. */
  join<W, R>(
    name: string,
    other: Table<W>,
    join: (left: V, right: W, key: string) => R,
    options?: JoinOn<V, string>,
  ): Table<NonNullable<R>>;
  /** Joins two tables, and keeps the unmatched rows of this one. */
  leftJoin<W, R>(
    name: string,
    other: Table<W>,
    join: (left: V, right: W | null, key: string) => R,
    options?: JoinOn<V, string>,
  ): Table<NonNullable<R>>;
  /** Joins two tables by key, and keeps the unmatched rows of both. */
  outerJoin<W, R>(
    name: string,
    other: Table<W>,
    join: (left: V | null, right: W | null, key: string) => R,
  ): Table<NonNullable<R>>;
  /** Returns the changes. Null is a deletion. */
  toStream(): Stream<V | null, string>;
  /** Writes the changes to a topic, which `client.table` can read. */
  to(topic: string, options?: SinkOptions<V>): void;
}

/** A table that every instance holds in full, so that a stream can look up any key without repartitioning. */
export interface GlobalTable<V> {
  /** The name of the store. */
  readonly name: string;
  /** Carries the type of the values. It is never set. */
  readonly valueType?: V;
}
