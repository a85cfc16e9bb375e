/** Implements the interfaces of api.ts without their type parameters. Each method adds nodes to the graph. */

import { checkedLater, integer, ofType, oneOf } from '../../client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { aggregatorOf, commutativeOf, withNaNMeans } from '../operators/aggregator.ts';
import { type AsyncMapper, coalesce, mapAsync, synchronous } from '../operators/buffers.ts';
import { distinct, type Identified } from '../operators/distinct.ts';
import {
  partitionOfResponse,
  resolveResponses,
  serveSubscriptions,
  subscribe,
} from '../operators/foreign-key-join.ts';
import { toIds, toTokens, toWindowTokens } from '../operators/key-conversion.ts';
import { currentRowJoin, type Order, sortedTableJoin, tableLookupJoin } from '../operators/lookup-join.ts';
import { ordered } from '../operators/ordered.ts';
import { type Processor, type ProcessorContext, processor, STATE_PREFIX } from '../operators/processor.ts';
import { repartition } from '../operators/repartition.ts';
import { type Joiner, type JoinKind, streamJoin } from '../operators/stream-join.ts';
import {
  aggregate,
  derivedTable,
  type KeySelector,
  keptChanges,
  type Lookup,
  newestRows,
  regroup,
  storeLookup,
  tableJoin,
  tableWriter,
} from '../operators/tables.ts';
import { type SinkOptions, sinkNode } from '../operators/topics.ts';
import { WINDOW_PREFIX, type Window, windowAggregate } from '../operators/windows.ts';
import { idOf, idOfToken, type Key, KeyTypes, keyFrom, textTokenOf, tokenOf } from '../state/keys.ts';
import { keyValueReader, windowReader } from '../state/queries.ts';
import type { Emit } from '../topology/context.ts';
import { checkName, type Graph, HIDDEN } from '../topology/graph.ts';
import { bySemantics, type Operator, type Port } from '../topology/node.ts';
import type { DistinctOptions, JoinWindow, RecordFunction, Stream, Table, TableJoinOptions } from './api.ts';
import { labelOf } from './calendar.ts';
import {
  CLOSING_RULES,
  type ClosingOptions,
  checkFunction,
  checkOptions,
  msOf,
  serdeRules,
  timingOf,
} from './options.ts';

type Callback<R = unknown> = RecordFunction<unknown, unknown, R>;
type RowFunction<R = unknown> = (value: unknown, key: unknown) => R;
type JoinArguments = [
  name: string,
  other: unknown,
  joiner: (left: unknown, right: unknown, key: unknown) => unknown,
  options?: { on?: RowFunction<Key> },
];
type Handlers = Processor<unknown, unknown, unknown>;
/** The argument of `aggregate` for each semantics. Both forms have the same signature, and read each other's state. */
type AggregateForms = readonly [first: object, second: object];

/** What is known about the records of a stream. */
interface Traits {
  /** True if each record is in the partition of its key. */
  readonly partitioned: boolean;
  /** False if all keys are strings. */
  readonly typed: boolean;
  /** True if keys may be those of windows. */
  readonly windows: boolean;
  /** True if the values have passed a filter since they were computed. */
  readonly filtered: boolean;
  readonly order: Order;
  /** True if the records of one key arrive in an order that differs between runs. */
  readonly isShuffled: boolean;
  /** True if the records themselves differ between runs, as the running totals of a shuffled stream do. */
  readonly isUnstable: boolean;
  /** False if it depends on timing which input record a record stems from, as for the result of a stream join. */
  readonly hasOrigins: boolean;
  /** True if tombstones have the timestamp of their record, while other records have an extracted event time. */
  readonly untimedTombstones: boolean;
}

type TableTraits = Pick<TableChain, 'types' | 'hasWindows' | 'order' | 'isUnstable' | 'untimedTombstones'>;

/** Returns the order of records that come together from several partitions. */
const shuffled = (...orders: Order[]): Order =>
  orders.some((order) => order === 'timing' || order === 'sorted') ? 'timing' : 'timestamps';
/** Returns the order of results that depend on all earlier records of their key. */
const accumulated = (order: Order): Order => (order === 'timestamps' ? 'timing' : order);

const output = ({ node }: Port, index: number): Port => ({ node, index });
const forward: Operator = (_, emit) => [emit, emit];
const step = (graph: Graph, input: Port, operator: Operator): Port =>
  graph.add({ label: HIDDEN, inputs: [input], operator });

/** Returns the key that application code sees inside a stateful operator. */
const keyIn = (types: KeyTypes | undefined, id: string | null): unknown =>
  types ? types.restoreKey(id) : keyFrom(id);

function checkJoin(kind: JoinKind, ...[name, , joiner, options]: JoinArguments): void {
  checkName(`the name of a ${kind}`, name);
  checkFunction(kind, joiner);
  if (options?.on !== undefined) checkFunction('the option on', options.on);
}

const joinerOf =
  (types: KeyTypes | undefined, [, , joiner]: JoinArguments): Joiner =>
  (left, right, id) =>
    synchronous(joiner(left, right, keyIn(types, id)));

const selectorOf =
  (types: KeyTypes | undefined, select: RowFunction<Key>): KeySelector =>
  (value, id) =>
    synchronous(select(value, keyIn(types, id)));

function handlersOf(types: KeyTypes | undefined, handlers: Handlers): Handlers {
  const typed = (call: ProcessorContext<unknown, unknown>) => {
    (call as { key: unknown }).key = keyIn(types, call.key);
    return call;
  };
  // Inheriting keeps the options of handlers that are an instance of a class.
  return Object.assign(Object.create(handlers), {
    onRecord: (value, call) => handlers.onRecord(value, typed(call)),
    ...(handlers.onTimer && { onTimer: (timer, call) => handlers.onTimer?.(timer, typed(call)) }),
  } satisfies Handlers);
}

function aggregateTable(
  graph: Graph,
  input: Port,
  name: string,
  forms: AggregateForms,
  of: 'values' | 'changes',
  traits: TableTraits,
): TableChain {
  const [first, aggregator] = forms.map((form) =>
    aggregatorOf(form, of === 'changes' ? 'subtract' : undefined),
  );
  const store = graph.store(name, `${aggregator.signature} of ${of}`, keyValueReader('', aggregator.result));
  const port = graph.add({
    label: 'aggregate',
    inputs: [input],
    store,
    subtracts: of === 'changes',
    operator: bySemantics(aggregate(name, first, of), aggregate(name, aggregator, of)),
  });
  const lookup: Lookup = (context) =>
    storeLookup(name, (context.host.semantics === 1 ? first : aggregator).result)(context);
  return new TableChain(graph, port, lookup, traits);
}

export class StreamChain implements Record<keyof Stream<unknown>, unknown> {
  readonly #graph: Graph;
  readonly #port: Port;
  readonly #traits: Traits;

  constructor(graph: Graph, port: Port, traits: Traits) {
    this.#graph = graph;
    this.#port = port;
    this.#traits = traits;
  }

  map(map: Callback): StreamChain {
    return this.#each(
      'map',
      map,
      (emit) => (key, value, time) => emit(key, synchronous(map(value, keyFrom(key), time)), time),
      { filtered: false },
    );
  }

  filter(keep: Callback): StreamChain {
    return this.#each(
      'filter',
      keep,
      (emit) => (key, value, time) => {
        if (synchronous(keep(value, keyFrom(key), time))) emit(key, value, time);
      },
      { filtered: true },
    );
  }

  flatMap(map: Callback<Iterable<unknown>>): StreamChain {
    return this.#each(
      'flatMap',
      map,
      (emit) => (key, value, time) => {
        for (const item of synchronous(map(value, keyFrom(key), time))) emit(key, item, time);
      },
      { filtered: false },
    );
  }

  mapAsync(
    map: (value: unknown, key: unknown, call: Parameters<AsyncMapper>[2]) => unknown,
    options: { concurrency?: number } = {},
  ): StreamChain {
    checkFunction('mapAsync', map);
    checkOptions('mapAsync', options, { concurrency: integer(1) });
    const { concurrency = 16 } = options;
    return this.#append(
      'mapAsync',
      mapAsync((value, key, call) => map(value, keyFrom(key), call), concurrency),
      { filtered: false },
    );
  }

  peek(action: Callback): StreamChain {
    return this.#each('peek', action, (emit) => (key, value, time) => {
      synchronous(action(value, keyFrom(key), time));
      emit(key, value, time);
    });
  }

  forEach(action: Callback): void {
    this.#each('forEach', action, () => (key, value, time) => synchronous(action(value, keyFrom(key), time)));
  }

  keyBy(select: Callback<Key>, options: { keepType?: boolean } = {}): StreamChain {
    checkOptions('keyBy', options, { keepType: ofType('boolean') });
    const convert = options.keepType ? tokenOf : textTokenOf;
    return this.#each(
      'keyBy',
      select,
      (emit) => (key, value, time) =>
        emit(convert(synchronous(select(value, keyFrom(key), time))), value, time),
      {
        partitioned: false,
        typed: true,
        windows: false,
        order: shuffled(this.#traits.order),
        isShuffled: true,
      },
    );
  }

  branch(conditions: Record<string, Callback>): Record<string, StreamChain> {
    const tests = Object.values(conditions);
    if (tests.length === 0 || 'rest' in conditions)
      throw new TopologyError(
        'branch requires an object of named conditions; the name "rest" is reserved for unmatched records',
      );
    for (const test of tests) checkFunction('branch', test);
    const operator: Operator = (_, ...branches) => [
      (token, value, time) => {
        const key = keyFrom(token);
        branches.at(tests.findIndex((test) => synchronous(test(value, key, time))))?.(token, value, time);
      },
    ];
    const port = this.#graph.add({
      label: 'branch',
      inputs: [this.#port],
      outputs: tests.length + 1,
      operator,
    });
    return Object.fromEntries(
      [...Object.keys(conditions), 'rest'].map((name, i) => [
        name,
        this.#at(output(port, i), { filtered: true }),
      ]),
    );
  }

  merge(other: unknown, ...more: unknown[]): StreamChain {
    if (!(other instanceof StreamChain) || more.length > 0)
      throw new TopologyError(
        'merge requires one stream; call toStream() on a table, and chain calls to merge more streams',
      );
    const port = this.#graph.add({ label: 'merge', inputs: [this.#port, other.#port], operator: forward });
    const [a, b] = [this.#traits, other.#traits];
    return this.#at(port, {
      partitioned: a.partitioned && b.partitioned,
      typed: a.typed || b.typed,
      windows: a.windows || b.windows,
      filtered: a.filtered || b.filtered,
      order: shuffled(a.order, b.order),
      isShuffled: true,
      isUnstable: a.isUnstable || b.isUnstable,
      hasOrigins: a.hasOrigins && b.hasOrigins,
      untimedTombstones: a.untimedTombstones || b.untimedTombstones,
    });
  }

  coalesce(): StreamChain {
    return this.#append(
      'coalesce',
      bySemantics(coalesce(false), coalesce(this.#rowOrder() === 'timestamps')),
    );
  }

  ordered(name: string, options: ClosingOptions = {}): StreamChain {
    checkOptions('ordered', options, CLOSING_RULES);
    const { partitioned, isShuffled, hasOrigins } = this.#traits;
    const store = this.#graph.store(name, 'ordered');
    const port = this.#graph.add({
      label: 'ordered',
      inputs: [partitioned ? this.#port : repartition(this.#graph, this.#port, name)],
      store,
      operator: ordered(name, timingOf(options), isShuffled ? (hasOrigins ? 'origin' : 'value') : 'arrival'),
    });
    const order = this.#traits.isUnstable ? 'timing' : 'sorted';
    return this.#at(port, { partitioned: true, order, isShuffled: false });
  }

  distinct(name: string, id: Callback<Key>, options: DistinctOptions): StreamChain {
    const graph = this.#graph;
    checkName('the name of distinct', name);
    checkFunction('distinct', id);
    if (options?.within === undefined)
      throw new TopologyError('distinct requires a time, as in { within: { minutes: 5 } }');
    const flag = ofType('boolean');
    checkOptions('distinct', options, {
      within: checkedLater,
      perKey: flag,
      ordered: flag,
      ...CLOSING_RULES,
    });
    const { perKey = false, ordered: isOrdered = false } = options;
    const operator = distinct(name, msOf('within', options.within), timingOf(options), isOrdered);
    const store = graph.store(name, perKey ? 'distinct per key' : 'distinct');
    const input = perKey && !this.#traits.partitioned ? repartition(graph, this.#port, name) : this.#port;
    const identified = step(graph, input, (_, emit) => [
      (key, value, time) => {
        const own = idOf(synchronous(id(value, keyFrom(key), time)));
        const scoped = perKey && own !== null ? idOf([key && idOfToken(key), own]) : own;
        emit(scoped, [key, value] satisfies Identified, time);
      },
    ]);
    const inputs = [perKey ? identified : repartition(graph, identified, name)];
    const order = perKey ? this.#traits.order : shuffled(this.#traits.order);
    return this.#at(graph.add({ label: 'distinct', inputs, store, operator }), {
      partitioned: perKey,
      order,
      isShuffled: this.#traits.isShuffled || !perKey,
      hasOrigins: this.#traits.hasOrigins && !isOrdered,
    });
  }

  repartition(name: string, options: { partitions?: number } = {}): StreamChain {
    checkOptions('repartition', options, { partitions: integer(1) });
    return this.#at(repartition(this.#graph, this.#port, name, options), { partitioned: true });
  }

  groupBy(select: Callback<Key>): object {
    checkFunction('groupBy', select);
    return this.keyBy(select).groupByKey();
  }

  groupByKey(): object {
    return {
      aggregate: (name: string, given: object) => {
        const traits = this.#tableTraits(accumulated(this.#traits.order));
        return aggregateTable(
          this.#graph,
          this.#byKey(name, traits.types, name),
          name,
          this.#aggregates(name, given),
          'values',
          traits,
        );
      },
      window: (window: Window) => ({
        aggregate: (name: string, given: object) => this.#windowed(window, name, given),
      }),
    };
  }

  join(...args: JoinArguments): StreamChain {
    return this.#join('join', ...args);
  }

  leftJoin(...args: JoinArguments): StreamChain {
    return this.#join('leftJoin', ...args);
  }

  outerJoin(...args: JoinArguments): StreamChain {
    return this.#join('outerJoin', ...args);
  }

  process(name: string, handlers: Handlers): StreamChain {
    const store = this.#graph.store(
      name,
      `processor(${handlers?.version ?? 1})`,
      keyValueReader(STATE_PREFIX),
    );
    checkFunction('onRecord', handlers?.onRecord);
    const isOrdered = handlers.grace !== undefined;
    this.#noteUnordered(name, isOrdered);
    const types = this.#types();
    const port = this.#graph.add({
      label: 'process',
      inputs: [this.#byKey(name, types, name)],
      store,
      operator: processor(name, handlersOf(types, handlers), timingOf(handlers)),
    });
    const { order, isShuffled, isUnstable } = this.#traits;
    return this.#resultAt(port, types, {
      // An as-of join does not wait for the records that `grace` holds back.
      order: isOrdered && order !== 'sorted' ? 'timing' : accumulated(order),
      isShuffled: false,
      isUnstable: isUnstable || (isShuffled && !isOrdered),
    });
  }

  toTable(name: string): TableChain {
    const store = this.#graph.store(name, 'table', keyValueReader());
    const traits = this.#tableTraits(this.#rowOrder());
    const keepsNewest = traits.order === 'timestamps';
    if (this.#traits.isShuffled && !keepsNewest) this.#graph.unordered.push(name);
    const lastRows: Operator = (context, emit) => [tableWriter(context, name, emit)];
    const operator = keepsNewest ? bySemantics(lastRows, newestRows(name)) : lastRows;
    const port = this.#graph.add({
      label: 'table',
      inputs: [this.#defined().#byKey(name, traits.types, name)],
      store,
      operator,
    });
    return new TableChain(this.#graph, port, storeLookup(name), traits);
  }

  to(topic: string, options: SinkOptions<unknown, unknown> = {}): void {
    checkOptions('to', options, serdeRules('serialize'));
    this.#graph.add(
      sinkNode(this.#defined().#port, topic, options, this.#traits.windows, this.#graph.client),
    );
  }

  #windowed(window: Window, name: string, given: object): object {
    if (window?.kind === undefined)
      throw new TopologyError(
        'window requires the result of tumbling(), hopping(), sliding(), session() or calendar()',
      );
    const [first, aggregator] = this.#aggregates(name, given).map((form) =>
      aggregatorOf(form, window.kind === 'session' ? 'merge' : undefined),
    );
    const label = labelOf(window);
    const store = this.#graph.store(
      name,
      `${aggregator.signature} over ${label}`,
      windowReader(WINDOW_PREFIX, aggregator.result),
    );
    const operator = bySemantics(
      windowAggregate(name, window, first),
      windowAggregate(name, window, aggregator),
    );
    const types = this.#types();
    const port = this.#graph.add({
      label,
      inputs: [this.#byKey(name, types, name)],
      outputs: 3,
      store,
      operator,
    });
    const { order: inputOrder, isShuffled, isUnstable } = this.#traits;
    const results = (from: Port, order: Order, isUnstable: boolean) =>
      this.#at(types ? step(this.#graph, from, toWindowTokens(types)) : from, {
        partitioned: false,
        typed: false,
        windows: true,
        filtered: false,
        order,
        isShuffled: false,
        isUnstable,
      });
    return {
      updates: () => results(port, accumulated(inputOrder), isShuffled || isUnstable),
      // A result is emitted later than its timestamp says.
      final: () => results(output(port, 1), 'timing', false),
      late: () => this.#resultAt(output(port, 2), types),
    };
  }

  #join(kind: JoinKind, ...args: JoinArguments): StreamChain {
    checkJoin(kind, ...args);
    const [name, other, , options = {}] = args;
    const types = (kind === 'outerJoin' && other instanceof StreamChain && other.#types()) || this.#types();
    const joiner = joinerOf(types, args);
    if (other instanceof StreamChain)
      return this.#joinStream(kind, name, other, joiner, options as JoinWindow, types);
    if (kind === 'outerJoin')
      throw new TopologyError('outerJoin of a stream requires another stream; use leftJoin with a table');
    const label = `${kind}: ${name}`;
    if (other instanceof TableChain) {
      if (options.on)
        throw new TopologyError('a stream joins a table by key; call keyBy() first, or use a global table');
      checkOptions('a join of a stream and a table', options, {
        table: oneOf('as-of', 'loaded'),
        ...CLOSING_RULES,
      });
      const { table: mode, grace, idle } = options as TableJoinOptions;
      const join = { name, kind, table: other.lookup, joiner };
      const inputs = [this.#byKey(name, types), other.versions];
      if (other.order === 'sorted' && mode !== 'loaded') {
        const store = this.#graph.store(name, 'join with an ordered table');
        const operator = sortedTableJoin(join, timingOf(options as ClosingOptions));
        return this.#resultAt(this.#graph.add({ label, inputs, store, keyed: true, operator }), types, {
          order: accumulated(this.#traits.order) === 'timing' ? 'timing' : 'sorted',
        });
      }
      if (idle !== undefined)
        throw new TopologyError(
          'the option idle applies only to an as-of join with a table that follows ordered()',
        );
      const operator = tableLookupJoin(
        join,
        other.order,
        mode,
        grace === undefined ? undefined : msOf('grace', grace),
      );
      return this.#resultAt(this.#graph.add({ label, inputs, keyed: true, operator }), types);
    }
    const table = this.#graph.globalTables.find((spec) => spec === other);
    if (!table)
      throw new TopologyError(`${kind} requires a stream, table or global table of the same application`);
    checkOptions('a join with a global table', options, { on: checkedLater });
    // A global table changes outside the task, so its rows must not be cached.
    const lookup: Lookup = (context) => (key) => context.store(table.name).getCommitted(key);
    const operator = currentRowJoin(
      { name, kind, table: lookup, joiner },
      options.on && selectorOf(types, options.on),
    );
    const inputs = [step(this.#graph, this.#port, toIds(types))];
    const port = this.#graph.add({ label, inputs, globalTopic: table.topic, operator });
    return this.#resultAt(port, types, { partitioned: this.#traits.partitioned });
  }

  #joinStream(
    kind: JoinKind,
    name: string,
    other: StreamChain,
    joiner: Joiner,
    window: JoinWindow,
    types: KeyTypes | undefined,
  ): StreamChain {
    checkOptions('a join of two streams', window, { within: checkedLater, ...CLOSING_RULES });
    if (window.within === undefined)
      throw new TopologyError('a join of two streams requires a window, as in { within: { minutes: 5 } }');
    const withinMs = msOf('within', window.within);
    const port = this.#graph.add({
      label: kind,
      store: this.#graph.store(name, `${kind} of streams within ${withinMs} ms`),
      inputs: [
        this.#byKey(`${name}-left`, types, name),
        // Only an outer join emits the keys of its right side.
        kind === 'outerJoin'
          ? other.#byKey(`${name}-right`, types, name)
          : other.#byKey(`${name}-right`, other.#types()),
      ],
      outputs: 2,
      operator: streamJoin(name, kind, joiner, withinMs, timingOf(window)),
    });
    const [a, b] = [this.#traits, other.#traits];
    const traits: Partial<Traits> = {
      order: a.order === 'sorted' || b.order === 'sorted' ? 'timing' : a.order,
      isShuffled: true,
      isUnstable: a.isUnstable || b.isUnstable,
      hasOrigins: false,
    };
    return Object.assign(this.#resultAt(port, types, traits), {
      late: () => this.#resultAt(output(port, 1), types, traits),
    });
  }

  /** Returns the aggregates in the form that suits the order of this stream. */
  #aggregates(name: string, given: object): AggregateForms {
    const [aggregates, isCommutative] = commutativeOf(given);
    this.#noteUnordered(name, isCommutative);
    return [given, this.#traits.isShuffled ? aggregates : given];
  }

  #noteUnordered(name: string, acceptsAnyOrder: boolean): void {
    const { isShuffled, isUnstable } = this.#traits;
    if (isUnstable || (isShuffled && !acceptsAnyOrder)) this.#graph.unordered.push(name);
  }

  /** Returns what orders the records if they are the versions of rows. */
  #rowOrder(): Order {
    const { order, untimedTombstones } = this.#traits;
    return untimedTombstones && order === 'timestamps' ? 'timing' : order;
  }

  /**
   * Guards an operator for which undefined deletes a key. That suits `map((row) => row?.field)`, but a filter was
   * probably meant to remove the value, as a test for null did while `map` converted undefined to null.
   */
  #defined(): StreamChain {
    if (!this.#traits.filtered) return this;
    return this.#append(HIDDEN, (_, emit) => [
      (key, value, time) => {
        if (value !== undefined) return emit(key, value, time);
        throw new TypeError(
          'an undefined value has passed a filter and would delete its key; make the filter remove it, or map to null instead',
        );
      },
    ]);
  }

  #types(): KeyTypes | undefined {
    return this.#traits.typed ? new KeyTypes() : undefined;
  }

  #tableTraits(order: Order): TableTraits {
    const { windows, isShuffled, isUnstable, untimedTombstones } = this.#traits;
    return {
      types: this.#types(),
      hasWindows: windows,
      order,
      isUnstable: isShuffled || isUnstable,
      untimedTombstones,
    };
  }

  /** Returns the input of a stateful operator: records with IDs, through a repartition topic if necessary. */
  #byKey(name: string, types: KeyTypes | undefined, store?: string): Port {
    const port = this.#traits.partitioned ? this.#port : repartition(this.#graph, this.#port, name);
    return step(this.#graph, port, toIds(types, store));
  }

  /** Returns an output of a stateful operator as a stream. */
  #resultAt(port: Port, types: KeyTypes | undefined, changes: Partial<Traits> = {}): StreamChain {
    return this.#at(types ? step(this.#graph, port, toTokens(types)) : port, {
      partitioned: true,
      typed: types !== undefined,
      filtered: false,
      ...changes,
    });
  }

  #each(
    label: string,
    callback: unknown,
    handler: (emit: Emit) => Emit,
    changes?: Partial<Traits>,
  ): StreamChain {
    checkFunction(label, callback);
    return this.#append(label, (_, emit) => [handler(emit)], changes);
  }

  #append(label: string, operator: Operator, changes?: Partial<Traits>): StreamChain {
    return this.#at(this.#graph.add({ label, inputs: [this.#port], operator }), changes);
  }

  #at(port: Port, changes: Partial<Traits> = {}): StreamChain {
    return new StreamChain(this.#graph, port, { ...this.#traits, ...changes });
  }
}

class TableChain implements Record<keyof Table<unknown>, unknown> {
  readonly #graph: Graph;
  /** The changes of the table. */
  readonly port: Port;
  /** The changes, and the versions that arrived after a newer one. */
  readonly versions: Port;
  readonly lookup: Lookup;
  /** Restores keys from the IDs that a table carries. It is undefined if all keys are strings. */
  readonly types: KeyTypes | undefined;
  readonly hasWindows: boolean;
  readonly order: Order;
  readonly isUnstable: boolean;
  readonly untimedTombstones: boolean;

  constructor(graph: Graph, port: Port, lookup: Lookup, traits: TableTraits) {
    this.types = traits.types;
    this.hasWindows = traits.hasWindows;
    this.order = traits.order;
    this.#graph = graph;
    this.isUnstable = traits.isUnstable;
    this.untimedTombstones = traits.untimedTombstones;
    this.versions = port;
    this.port = traits.order === 'timestamps' ? step(graph, port, bySemantics(forward, keptChanges)) : port;
    this.lookup = lookup;
  }

  map(map: RowFunction): TableChain {
    checkFunction('map', map);
    return this.#derive('map', (value, key) => synchronous(map(value, key)));
  }

  filter(keep: RowFunction): TableChain {
    checkFunction('filter', keep);
    return this.#derive('filter', (value, key) => (synchronous(keep(value, key)) ? value : null));
  }

  groupBy(select: RowFunction<Key>): object {
    checkFunction('groupBy', select);
    const graph = this.#graph;
    const selectKey = selectorOf(this.types, select);
    // `regroup` emits IDs, and the task that aggregates them must learn their types from tokens.
    const selected = new KeyTypes();
    const operator = regroup((value, id) => {
      const token = textTokenOf(selectKey(value, id));
      return token && (keyFrom(selected.learnId(token)) as Key);
    });
    const changes = step(
      graph,
      graph.add({ label: 'groupBy', inputs: [this.port], operator }),
      toTokens(selected),
    );
    return {
      aggregate(name: string, given: object) {
        const types = new KeyTypes();
        const input = step(graph, repartition(graph, changes, name), toIds(types, name));
        return aggregateTable(graph, input, name, [withNaNMeans(given), given], 'changes', {
          types,
          hasWindows: false,
          order: 'timing',
          isUnstable: true,
          untimedTombstones: false,
        });
      },
    };
  }

  join(...args: JoinArguments): TableChain {
    return this.#join('join', ...args);
  }

  leftJoin(...args: JoinArguments): TableChain {
    return this.#join('leftJoin', ...args);
  }

  outerJoin(...args: JoinArguments): TableChain {
    return this.#join('outerJoin', ...args);
  }

  toStream(): StreamChain {
    const { types, port } = this;
    return new StreamChain(this.#graph, types ? step(this.#graph, port, toTokens(types)) : port, {
      partitioned: true,
      typed: types !== undefined,
      windows: this.hasWindows,
      filtered: false,
      order: this.order,
      isShuffled: false,
      isUnstable: this.isUnstable,
      hasOrigins: this.order !== 'timing',
      untimedTombstones: this.untimedTombstones,
    });
  }

  to(topic: string, options?: SinkOptions<unknown, unknown>): void {
    this.toStream().to(topic, options);
  }

  #derive(label: string, derive: RowFunction): TableChain {
    const [operator, lookup] = derivedTable(this.lookup, (value, id) => derive(value, keyIn(this.types, id)));
    return new TableChain(
      this.#graph,
      this.#graph.add({ label, inputs: [this.versions], derivesTable: true, operator }),
      lookup,
      this,
    );
  }

  #join(kind: JoinKind, ...args: JoinArguments): TableChain {
    checkJoin(kind, ...args);
    const [name, other, , options = {}] = args;
    if (!(other instanceof TableChain))
      throw new TopologyError(
        `${kind} of a table requires another table; use toTable() or toStream() on one side`,
      );
    checkOptions(`${kind} of two tables`, options, kind === 'outerJoin' ? {} : { on: checkedLater });
    const types = this.types ?? (kind === 'outerJoin' ? other.types : undefined);
    const joiner = joinerOf(types, args);
    const on = options.on && selectorOf(types, options.on);
    const port = this.#graph.add({
      label: kind,
      store: this.#graph.store(name, `${kind} of tables by ${on ? 'foreign key' : 'key'}`, keyValueReader()),
      inputs: on ? this.#subscribe(kind, name, other, on) : [this.port, other.port],
      operator: on
        ? resolveResponses(name, kind, this.lookup, on, joiner)
        : tableJoin(name, kind, this.lookup, other.lookup, joiner),
    });
    // A task interleaves two tables by time only if it reads them directly, and typed keys are repartitioned.
    const isInOrder = !on && [this, other].every((table) => table.order === 'log' && !table.types);
    const order = isInOrder ? 'log' : 'timing';
    return new TableChain(this.#graph, port, storeLookup(name), {
      types,
      hasWindows: this.hasWindows,
      order,
      isUnstable: !isInOrder,
      untimedTombstones: this.untimedTombstones || other.untimedTombstones,
    });
  }

  /** Returns the remote and the local responses of a foreign-key join. */
  #subscribe(kind: JoinKind, name: string, other: TableChain, on: KeySelector): Port[] {
    const graph = this.#graph;
    const requests = graph.add({
      label: 'subscribe',
      inputs: [this.port],
      outputs: 2,
      operator: subscribe(kind, on),
    });
    const store = graph.store(`${name}-subscriptions`, 'subscriptions');
    const inputs = [repartition(graph, requests, store.name), other.port];
    const responses = graph.add({
      label: 'respond',
      inputs,
      store,
      operator: serveSubscriptions(store.name, other.lookup),
    });
    return [
      repartition(graph, responses, `${name}-responses`, { partitionOf: partitionOfResponse }),
      output(requests, 1),
    ];
  }
}
