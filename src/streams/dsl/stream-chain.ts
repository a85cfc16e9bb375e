/** Implements `Stream` of api.ts without its type parameters. Each method adds nodes to the graph. */

import { checkedLater, integer, ofType } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { aggregatorOf, commutativeOf } from '../operators/aggregator.ts';
import { type AsyncMapper, coalesce, mapAsync, synchronous } from '../operators/buffers.ts';
import { distinct, type Identified } from '../operators/distinct.ts';
import { groupTokenOf, type StreamAggregates, streamAggregates } from '../operators/groups.ts';
import { toWindowTokens } from '../operators/key-conversion.ts';
import type { Order } from '../operators/lookup-join.ts';
import { ordered } from '../operators/ordered.ts';
import { type Processor, type ProcessorContext, processor, STATE_PREFIX } from '../operators/processor.ts';
import { repartition } from '../operators/repartition.ts';
import type { JoinKind } from '../operators/stream-join.ts';
import { newestRows, storeLookup, tableWriter } from '../operators/tables.ts';
import { type SinkOptions, sinkNode } from '../operators/topics.ts';
import { WINDOW_PREFIX, type Window, windowAggregate } from '../operators/windows.ts';
import { idOf, idOfToken, type Key, type KeyTypes, keyFrom, textTokenOf, tokenOf } from '../state/keys.ts';
import { keyValueReader, windowReader } from '../state/queries.ts';
import type { Emit } from '../topology/context.ts';
import { checkName, type Graph, HIDDEN } from '../topology/graph.ts';
import { bySemantics, type Operator, type Port } from '../topology/node.ts';
import type { DistinctOptions, RecordFunction, Stream } from './api.ts';
import { labelOf } from './calendar.ts';
import { aggregateRecords } from './groups.ts';
import {
  CLOSING_RULES,
  type ClosingOptions,
  checkFunction,
  checkOptions,
  msOf,
  serdeRules,
  timingOf,
} from './options.ts';
import { joinStreams, joinTable } from './stream-joins.ts';
import { type AggregateForms, aggregateTable, TableChain, type TableTraits } from './table-chain.ts';
import {
  accumulated,
  byKey,
  checkJoin,
  type Flow,
  forward,
  type JoinArguments,
  keyIn,
  output,
  resultOf,
  shuffled,
  step,
  type Traits,
  typesOf,
} from './traits.ts';

type Callback<R = unknown> = RecordFunction<unknown, unknown, R>;
type Handlers = Processor<unknown, unknown, unknown>;

const chainOf = ({ graph, port, traits }: Flow): StreamChain => new StreamChain(graph, port, traits);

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

export class StreamChain implements Record<keyof Stream<unknown>, unknown> {
  readonly #graph: Graph;
  readonly #port: Port;
  readonly #traits: Traits;

  constructor(graph: Graph, port: Port, traits: Traits) {
    this.#graph = graph;
    this.#port = port;
    this.#traits = traits;
  }

  get #flow(): Flow {
    return { graph: this.#graph, port: this.#port, traits: this.#traits };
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
    return this.#keyBy(select, options.keepType ? tokenOf : textTokenOf);
  }

  #keyBy(select: Callback<Key>, convert: (key: unknown) => string | null): StreamChain {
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
    return this.#keyBy(select, this.#graph.views ? groupTokenOf : textTokenOf).groupByKey();
  }

  groupByKey(): object {
    return {
      aggregate: (name: string, given: object) => {
        const traits = this.#tableTraits(accumulated(this.#traits.order));
        const graph = this.#graph;
        const input = byKey(this.#flow, name, traits.types, name);
        const forms = this.#aggregates(name, given);
        if (!graph.views) return aggregateTable(graph, input, name, forms, 'values', traits);
        return new TableChain(graph, ...aggregateRecords(graph, input, name, given), traits);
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
    const types = typesOf(this.#flow);
    const port = this.#graph.add({
      label: 'process',
      inputs: [byKey(this.#flow, name, types, name)],
      store,
      operator: processor(name, handlersOf(types, handlers), timingOf(handlers)),
    });
    const { order, isShuffled, isUnstable } = this.#traits;
    return chainOf(
      resultOf(this.#flow, port, types, {
        // An as-of join does not wait for the records that `grace` holds back.
        order: isOrdered && order !== 'sorted' ? 'timing' : accumulated(order),
        isShuffled: false,
        isUnstable: isUnstable || (isShuffled && !isOrdered),
      }),
    );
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
      inputs: [byKey(this.#defined().#flow, name, traits.types, name)],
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
        'window requires the result of tumbling(), hopping(), cumulating(), sliding(), session() or calendar()',
      );
    const { views } = this.#graph;
    const needs = window.kind === 'session' ? 'merge' : undefined;
    const [first, aggregator] = this.#aggregates(name, given).map((form): StreamAggregates => {
      if (views) return streamAggregates(given, needs);
      const plain = aggregatorOf(form, needs);
      return { ...plain, bind: () => plain };
    });
    const label = labelOf(window);
    const store = this.#graph.store(
      name,
      `${aggregator.signature} over ${label}`,
      windowReader(WINDOW_PREFIX, aggregator.result),
    );
    const operator = bySemantics(
      windowAggregate(name, window, (context) => first.bind(context, name), views),
      windowAggregate(name, window, (context) => aggregator.bind(context, name), views),
    );
    const types = typesOf(this.#flow);
    const port = this.#graph.add({
      label,
      inputs: [byKey(this.#flow, name, types, name)],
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
      late: () => chainOf(resultOf(this.#flow, output(port, 2), types)),
    };
  }

  #join(kind: JoinKind, ...args: JoinArguments): StreamChain {
    checkJoin(kind, ...args);
    const [, other] = args;
    if (!(other instanceof StreamChain)) return chainOf(joinTable(this.#flow, kind, args));
    const [results, late] = joinStreams(this.#flow, other.#flow, kind, args);
    return Object.assign(chainOf(results), { late: () => chainOf(late()) });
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

  #tableTraits(order: Order): TableTraits {
    const { windows, isShuffled, isUnstable, untimedTombstones } = this.#traits;
    return {
      types: typesOf(this.#flow),
      hasWindows: windows,
      order,
      isUnstable: isShuffled || isUnstable,
      untimedTombstones,
      streamOf: (port, traits) => new StreamChain(this.#graph, port, traits),
    };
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
