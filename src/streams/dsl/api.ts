/** The types of the DSL. Every stateful operator has a name, from which its store and topics are named. */

import type { AggregateResult, Aggregates, Aggregator } from '../operators/aggregator.ts';
import type { Processor } from '../operators/processor.ts';
import type { SinkOptions } from '../operators/topics.ts';
import type { Window } from '../operators/windows.ts';
import type { Key, ScalarKey } from '../state/keys.ts';
import type { Rank } from '../state/sort-keys.ts';
import type { ClosingOptions, Duration } from './options.ts';

/** A function of a record. The timestamp is its event time in milliseconds since the epoch. */
export type RecordFunction<V, K, R> = (value: V, key: K, timestamp: number) => R;

/** The result `R` of a function, unless it is a promise. */
export type Synchronous<R> = R &
  (R extends PromiseLike<unknown>
    ? 'This function must be synchronous. Do asynchronous work in mapAsync'
    : unknown);

/** The table `T` with rows of type `W`, or an explanation if `T` is a stream. */
export type JoinedTable<T, W, L> = T extends { groupByKey: unknown }
  ? 'A join of two streams requires a window as its last argument, such as { within: { minutes: 5 } }'
  : T & Table<W, L>;

/** The key that results if a function selects `N`. Scalars become strings. */
export type SelectedKey<N> = N extends null | undefined ? null : N extends ScalarKey ? string : N;

/** The window of a join between two streams. */
export interface JoinWindow extends ClosingOptions {
  /**
   * The largest difference between the timestamps of two records that match. With `before` and `after`, which default
   * to 0, it says how long before and after the left record the right one may be.
   */
  readonly within: Duration | { readonly before?: Duration; readonly after?: Duration };
}

/** Which version of a row a stream is joined with. */
export interface TableJoinOptions {
  /**
   * With `as-of`, the default, a record sees the row as it was at the record's event time. With `loaded`, it sees the
   * latest row, whatever its timestamp, after the table has been read to its end.
   */
  readonly table?: 'as-of' | 'loaded';
  /**
   * How far the stream and the table may be out of order, and how long a record waits for a change. By default they
   * must be in order, and a record waits 250 ms.
   */
  readonly grace?: Duration;
  /**
   * Only for an as-of join with a table that follows `ordered`, where records wait for the watermark. After this long
   * without a record, event time advances with the wall clock.
   */
  readonly idle?: Duration;
}

/** The options of `distinct`. */
export interface DistinctOptions extends ClosingOptions {
  /** The largest difference between the timestamps of a record and its duplicate. */
  readonly within: Duration;
  /**
   * Compares only records with the same key, which keeps the order of each key and saves a repartition topic.
   * By default, the records are repartitioned by their ID.
   */
  readonly perKey?: boolean;
  /**
   * Holds each record until the watermark reaches it, so that the duplicate with the earliest event time passes. By
   * default, the first to arrive passes at once.
   */
  readonly ordered?: boolean;
}

/** Joins by a key other than the record's own. */
export interface JoinOn<V, K, L = unknown> {
  /** Returns the key of the row in the other table. */
  readonly on?: (
    value: V,
    key: K,
  ) => unknown extends L ? Key : L extends ScalarKey ? ScalarKey : Exclude<Key, NonNullable<ScalarKey>>;
}

/** A sequence of records with values of type `V` and keys of type `K`. */
export interface Stream<V, K = string | null> {
  /** Replaces each value. */
  map<R>(map: RecordFunction<V, K, R>): Stream<R, K>;
  /** Keeps the records of a narrower type. */
  filter<R extends V>(keep: (value: V, key: K, timestamp: number) => value is R): Stream<R, K>;
  /** Keeps the records for which the function returns a truthy value. */
  filter<R>(keep: RecordFunction<V, K, Synchronous<R>>): Stream<V, K>;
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
  peek<R>(action: RecordFunction<V, K, Synchronous<R>>): Stream<V, K>;
  /** Calls a function for each record, at least once. */
  forEach<R>(action: RecordFunction<V, K, Synchronous<R>>): void;
  /** Changes the key, and converts a scalar to a string. The stream is repartitioned before the next stateful operator. */
  keyBy<N extends Key>(
    select: RecordFunction<V, K, N>,
    options?: { keepType?: false },
  ): Stream<V, SelectedKey<N>>;
  /** Changes the key, and keeps a number, bigint or boolean as it is, for a serializer that requires one. */
  keyBy<N extends Key>(
    select: RecordFunction<V, K, N>,
    options: { keepType: true },
  ): Stream<V, N extends undefined ? null : N>;
  /** Sends each record to the first branch whose condition it meets, or else to `rest`. */
  branch<Name extends string, C = unknown>(
    conditions: Record<Name, RecordFunction<V, K, unknown>> & {
      [N in keyof C]: RecordFunction<V, K, Synchronous<C[N]>>;
    },
  ): Record<Name | 'rest', Stream<V, K>>;
  /** Combines the records of two streams. */
  merge<W, L>(other: Stream<W, L>): Stream<V | W, K | L>;
  /** Emits only the last record of each key in each commit interval, without headers. It thins out updates. */
  coalesce(): Stream<V, K>;
  /** Drops a record if one with the same ID has passed within a time. Records whose ID is null or undefined pass. */
  distinct(name: string, id: RecordFunction<V, K, Key>, options: DistinctOptions): Stream<V, K>;
  /**
   * Holds each record until the watermark has passed it, and emits the records of each key in event-time order, without
   * their headers. Equal timestamps have the same order in every run. A late record is counted and passes at once.
   */
  ordered(name: string, options?: ClosingOptions): Stream<V, K>;
  /** Sends the records through an internal topic, partitioned by key. */
  repartition(name: string, options?: { partitions?: number }): Stream<V, K>;
  /** Groups the records by a new key. Records without one are dropped, or with `views` form the group null. */
  groupBy<N extends Key>(select: RecordFunction<V, K, N>): GroupedStream<V, NonNullable<SelectedKey<N>>>;
  /** Groups the records by their key. Records without a key are dropped. */
  groupByKey(): GroupedStream<V, NonNullable<K>>;
  /** Emits a result for each pair of records that have the same key and are close in time. */
  join<W, R, L = string | null>(
    name: string,
    other: Stream<W, L>,
    join: (left: NonNullable<V>, right: NonNullable<W>, key: NonNullable<K>) => R,
    window: JoinWindow,
  ): JoinedStream<R, NonNullable<K>, V | W>;
  /** Joins each record with a row of a global table, and drops it if there is none. */
  join<W, R>(
    name: string,
    table: GlobalTable<W>,
    join: (value: NonNullable<V>, row: W, key: K) => R,
    options?: JoinOn<NonNullable<V>, K>,
  ): Stream<R, K>;
  /** Joins each record with a row of a table, by default as of its event time, and drops it if there is none. */
  join<W, R, L = string, T = unknown>(
    name: string,
    table: JoinedTable<T, W, L>,
    join: (value: NonNullable<V>, row: W, key: NonNullable<K>) => R,
    options?: TableJoinOptions,
  ): Stream<R, NonNullable<K>>;
  /** Joins two streams, and emits each unmatched left record when its window closes. */
  leftJoin<W, R, L = string | null>(
    name: string,
    other: Stream<W, L>,
    join: (left: NonNullable<V>, right: W | null, key: K) => R,
    window: JoinWindow,
  ): JoinedStream<R, K, V | W>;
  /** Joins each record with a row of a global table, or with null. */
  leftJoin<W, R>(
    name: string,
    table: GlobalTable<W>,
    join: (value: NonNullable<V>, row: W | null, key: K) => R,
    options?: JoinOn<NonNullable<V>, K>,
  ): Stream<R, K>;
  /** Joins each record with a row of a table, by default as of its event time, or with null. */
  leftJoin<W, R, L = string, T = unknown>(
    name: string,
    table: JoinedTable<T, W, L>,
    join: (value: NonNullable<V>, row: W | null, key: K) => R,
    options?: TableJoinOptions,
  ): Stream<R, K>;
  /** Joins two streams, and emits each unmatched record of either one when its window closes. */
  outerJoin<W, R, L = string | null>(
    name: string,
    other: Stream<W, L>,
    join: (left: V | null, right: W | null, key: K | L | null) => R,
    window: JoinWindow,
  ): JoinedStream<R, K | L | null, V | W>;
  /** Runs custom code with timers and a state of type `S` for each key. It emits values of type `R`. */
  process<S, R = V>(name: string, processor: Processor<V, S, R, NonNullable<K>>): Stream<R, NonNullable<K>>;
  /**
   * Keeps the last value of each key, or after `keyBy` or `merge` the one with the newest event time. A null or
   * undefined value deletes its key.
   */
  toTable(name: string): Table<NonNullable<V>, NonNullable<K>>;
  /** Writes the records to a topic. */
  to(topic: string, options?: SinkOptions<V, K>): void;
}

/** The results of a join between two streams. */
export interface JoinedStream<V, K, Input> extends Stream<V, K> {
  /** Returns the records of both sides that were too old to be retained for later partners. */
  late(): Stream<NonNullable<Input>, NonNullable<K>>;
}

/** Values that are grouped by key. */
export interface Grouped<V, K = string> {
  /** Maintains a table with one aggregate, or several named ones, for each group. */
  aggregate<R = never, A extends Aggregates<NonNullable<V>> = never>(
    name: string,
    aggregates: Aggregator<NonNullable<V>, R> | A,
  ): Table<AggregateResult<R, A>, K>;
}

/** The rows of a table with keys of type `K`, grouped by a key of type `G`. */
export interface GroupedTable<V, G = string, K = string> extends Grouped<V, G> {
  /** Like `Table.top`, but for each group. The keys of the result are `GROUP/POSITION`. Requires `views`. */
  top(
    name: string,
    limit: number,
    rank: (value: V, key: K) => Rank | null | undefined,
  ): Table<Ranked<V, K> & { readonly group: G }>;
}

/** A row at a position of `top`. */
export interface Ranked<V, K = string> {
  /** The position, from 1. Rows with equal ranks have different positions. */
  readonly rank: number;
  /** The key of the row. */
  readonly key: K;
  /** The row. */
  readonly value: V;
}

/** The records of a stream, grouped by key. */
export interface GroupedStream<V, K = string> extends Grouped<V, K> {
  /** Divides each group into windows of event time. */
  window<Kind extends Window['kind']>(
    window: Window<Kind>,
  ): WindowedStream<V, Kind extends 'session' ? null : never, K>;
}

/** Records that are grouped by key and window. `Deleted` is null for sessions, whose updates include tombstones. */
export interface WindowedStream<V, Deleted, K = string> {
  /** Aggregates each window. */
  aggregate<R = never, A extends Aggregates<V> = never>(
    name: string,
    aggregates: Aggregator<V, R> | A,
  ): WindowedAggregate<V, AggregateResult<R, A>, Deleted, K>;
}

/** The result of one window. The key of its record is `KEY@START/END`. */
export interface Windowed<R, K = string> {
  /** The key of the group. */
  readonly key: K;
  /** The start of the window, in milliseconds since the epoch. */
  readonly start: number;
  /** The end of the window, in milliseconds since the epoch. */
  readonly end: number;
  /** The aggregate. */
  readonly value: R;
}

/** The outputs of a windowed aggregation. An application may use several of them. */
export interface WindowedAggregate<V, R, Deleted, K = string> {
  /** Emits each window once, when it closes. With `views`, the timestamp is the last millisecond of the window. */
  final(): Stream<Windowed<R, K>, string>;
  /** Emits a window whenever it changes. A session that is replaced gets a tombstone. */
  updates(): Stream<Windowed<R, K> | Deleted, string>;
  /** Returns the records that arrived after all their windows had closed. */
  late(): Stream<V, K>;
}

/** How to write a table to a topic. The options beside the serializers require `views`. */
export interface TableSinkOptions<V, K = string> extends SinkOptions<V, K> {
  /** Also deletes the rows that other writers, or a version without `views`, have left in the topic. Default false. */
  readonly exclusive?: boolean;
  /** Tells several tables apart that write the same topic. The default is the name of the topic. */
  readonly name?: string;
}

/** The current value of each key. Its functions must be pure, because they also run on old values. */
export interface Table<V, K = string> {
  /** Replaces each value. Null or undefined deletes the row. */
  map<R>(map: (value: V, key: K) => R): Table<NonNullable<R>, K>;
  /** Keeps the rows for which the function returns a truthy value, and deletes the others. */
  filter<R>(keep: (value: V, key: K) => Synchronous<R>): Table<V, K>;
  /**
   * Gives each row a new key, and deletes it under the key that it had before. A row with a null key is left out. If
   * several rows have the same new key, the one with the smallest old key is visible, and `keysDuplicated` counts it.
   */
  keyBy<N extends Key>(name: string, select: (value: V, key: K) => N): Table<V, NonNullable<SelectedKey<N>>>;
  /**
   * Groups the rows by a new key. A changed row is subtracted from its old group and added to its new one. With
   * `views`, the rows without a key form the group null, and a group that loses all its rows is deleted.
   */
  groupBy<N extends Key>(select: (value: V, key: K) => N): GroupedTable<V, NonNullable<SelectedKey<N>>, K>;
  /**
   * Maintains a table of the `limit` rows with the largest ranks, whose keys are the positions '1', '2' and so on. The
   * keys of the rows break ties. Requires `views`.
   */
  top(name: string, limit: number, rank: (value: V, key: K) => Rank | null | undefined): Table<Ranked<V, K>>;
  /** Joins the rows that have the same key, or, with `on`, by a foreign key. The result has this table's keys. */
  join<W, R, L = string>(
    name: string,
    other: Table<W, L>,
    join: (left: V, right: W, key: K) => R,
    options?: JoinOn<V, K, NoInfer<L>>,
  ): Table<NonNullable<R>, K>;
  /** Joins two tables, and keeps the unmatched rows of this one. */
  leftJoin<W, R, L = string>(
    name: string,
    other: Table<W, L>,
    join: (left: V, right: W | null, key: K) => R,
    options?: JoinOn<V, K, NoInfer<L>>,
  ): Table<NonNullable<R>, K>;
  /** Joins two tables by key, and keeps the unmatched rows of both. */
  outerJoin<W, R, L = string>(
    name: string,
    other: Table<W, L>,
    join: (left: V | null, right: W | null, key: K | L) => R,
  ): Table<NonNullable<R>, K | L>;
  /** Returns the changes. Null is a deletion. */
  toStream(): Stream<V | null, K>;
  /** Writes the changes to a topic, which `client.table` can read. With `views`, the topic is kept equal to the table. */
  to(topic: string, options?: TableSinkOptions<V, K>): void;
}

/** A table that every instance holds in full, so that a stream can look up any key without repartitioning. */
export interface GlobalTable<V> {
  /** The name of the store. */
  readonly name: string;
  /** Carries the type of the values. It is never set. */
  readonly valueType?: V;
}
