/** Implements the interfaces of api.ts without their type parameters. Each method adds nodes to the graph. */

import { checkedLater, integer, oneOf } from '../../client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { aggregatorOf } from '../operators/aggregator.ts';
import { type AsyncMapper, coalesce, mapAsync, synchronous } from '../operators/buffers.ts';
import { resolveResponses, serveSubscriptions, subscribe } from '../operators/foreign-key-join.ts';
import { currentRowJoin, tableLookupJoin } from '../operators/lookup-join.ts';
import { type Processor, processor, STATE_PREFIX } from '../operators/processor.ts';
import { type Joiner, type JoinKind, streamJoin } from '../operators/stream-join.ts';
import {
  aggregate,
  derivedTable,
  type KeySelector,
  type Lookup,
  regroup,
  storeLookup,
  tableJoin,
  tableWriter,
} from '../operators/tables.ts';
import { type Key, keyOf, repartition, type SinkOptions, sinkNode } from '../operators/topics.ts';
import { WINDOW_PREFIX, type Window, windowAggregate } from '../operators/windows.ts';
import { keyValueReader, windowReader } from '../state/queries.ts';
import type { Emit } from '../topology/context.ts';
import { checkName, type Graph } from '../topology/graph.ts';
import type { Operator, Port } from '../topology/node.ts';
import type { JoinWindow, RecordFunction, Stream, Table, TableJoinOptions } from './api.ts';
import { CLOSING_RULES, checkFunction, checkOptions, msOf, serdeRules, timingOf } from './options.ts';

type Callback<R = unknown> = RecordFunction<unknown, string | null, R>;
type JoinArguments = [name: string, other: unknown, joiner: Joiner, options?: { on?: KeySelector }];

const output = ({ node }: Port, index: number): Port => ({ node, index });
const forward: Operator = (_, emit) => [emit, emit];

function checkedJoiner(kind: JoinKind, ...[name, , joiner, options]: JoinArguments): Joiner {
  checkName(`the name of a ${kind}`, name);
  checkFunction(kind, joiner);
  if (options?.on !== undefined) checkFunction('the option on', options.on);
  return (left, right, key) => synchronous(joiner(left, right, key));
}

function aggregateTable(
  graph: Graph,
  input: Port,
  name: string,
  given: object,
  of: 'values' | 'changes',
): TableChain {
  const aggregator = aggregatorOf(given, of === 'changes' ? 'subtract' : undefined);
  const store = graph.store(name, `${aggregator.signature} of ${of}`, keyValueReader('', aggregator.result));
  const port = graph.add({
    label: 'aggregate',
    inputs: [input],
    store,
    operator: aggregate(name, aggregator, of),
  });
  return new TableChain(graph, port, storeLookup(name, aggregator.result));
}

export class StreamChain implements Record<keyof Stream<unknown>, unknown> {
  readonly #graph: Graph;
  readonly #port: Port;
  /** True if each record is in the partition of its key. */
  readonly #partitioned: boolean;

  constructor(graph: Graph, port: Port, partitioned: boolean) {
    this.#graph = graph;
    this.#port = port;
    this.#partitioned = partitioned;
  }

  map(map: Callback): StreamChain {
    return this.#each(
      'map',
      map,
      (emit) => (key, value, time) => emit(key, synchronous(map(value, key, time)) ?? null, time),
    );
  }

  filter(keep: Callback): StreamChain {
    return this.#each('filter', keep, (emit) => (key, value, time) => {
      if (synchronous(keep(value, key, time))) emit(key, value, time);
    });
  }

  flatMap(map: Callback<Iterable<unknown>>): StreamChain {
    return this.#each('flatMap', map, (emit) => (key, value, time) => {
      for (const item of synchronous(map(value, key, time))) emit(key, item ?? null, time);
    });
  }

  mapAsync(map: AsyncMapper, options: { concurrency?: number } = {}): StreamChain {
    checkFunction('mapAsync', map);
    checkOptions('mapAsync', options, { concurrency: integer(1) });
    const { concurrency = 16 } = options;
    return this.#append('mapAsync', mapAsync(map, concurrency));
  }

  peek(action: Callback): StreamChain {
    return this.#each('peek', action, (emit) => (key, value, time) => {
      synchronous(action(value, key, time));
      emit(key, value, time);
    });
  }

  forEach(action: Callback): void {
    this.#each('forEach', action, () => (key, value, time) => synchronous(action(value, key, time)));
  }

  keyBy(select: Callback<Key>): StreamChain {
    const keyed = this.#each(
      'keyBy',
      select,
      (emit) => (key, value, time) => emit(keyOf(synchronous(select(value, key, time))), value, time),
    );
    return this.#at(keyed.#port, false);
  }

  branch(conditions: Record<string, Callback>): Record<string, StreamChain> {
    const tests = Object.values(conditions);
    if (tests.length === 0 || 'rest' in conditions)
      throw new TopologyError(
        'branch requires an object of named conditions; the name "rest" is reserved for unmatched records',
      );
    for (const test of tests) checkFunction('branch', test);
    const operator: Operator = (_, ...branches) => [
      (key, value, time) =>
        branches.at(tests.findIndex((test) => synchronous(test(value, key, time))))?.(key, value, time),
    ];
    const port = this.#graph.add({
      label: 'branch',
      inputs: [this.#port],
      outputs: tests.length + 1,
      operator,
    });
    return Object.fromEntries(
      [...Object.keys(conditions), 'rest'].map((name, i) => [name, this.#at(output(port, i))]),
    );
  }

  merge(other: unknown, ...more: unknown[]): StreamChain {
    if (!(other instanceof StreamChain) || more.length > 0)
      throw new TopologyError(
        'merge requires one stream; call toStream() on a table, and chain calls to merge more streams',
      );
    const port = this.#graph.add({ label: 'merge', inputs: [this.#port, other.#port], operator: forward });
    return this.#at(port, this.#partitioned && other.#partitioned);
  }

  coalesce(): StreamChain {
    return this.#append('coalesce', coalesce);
  }

  repartition(name: string, options: { partitions?: number } = {}): StreamChain {
    checkOptions('repartition', options, { partitions: integer(1) });
    return this.#at(repartition(this.#graph, this.#port, name, options.partitions), true);
  }

  groupBy(select: Callback<Key>): object {
    checkFunction('groupBy', select);
    return this.keyBy(select).groupByKey();
  }

  groupByKey(): object {
    return {
      aggregate: (name: string, given: object) =>
        aggregateTable(this.#graph, this.#byKey(name), name, given, 'values'),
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

  process(name: string, handlers: Processor<unknown, unknown, unknown>): StreamChain {
    const store = this.#graph.store(
      name,
      `processor(${handlers?.version ?? 1})`,
      keyValueReader(STATE_PREFIX),
    );
    checkFunction('onRecord', handlers?.onRecord);
    return this.#at(
      this.#graph.add({
        label: 'process',
        inputs: [this.#byKey(name)],
        store,
        operator: processor(name, handlers, timingOf(handlers)),
      }),
      true,
    );
  }

  toTable(name: string): TableChain {
    const store = this.#graph.store(name, 'table', keyValueReader());
    const operator: Operator = (context, emit) => [tableWriter(context, name, emit)];
    const port = this.#graph.add({ label: 'table', inputs: [this.#byKey(name)], store, operator });
    return new TableChain(this.#graph, port, storeLookup(name));
  }

  to(topic: string, options: SinkOptions<unknown> = {}): void {
    checkOptions('to', options, serdeRules('serialize'));
    this.#graph.add(sinkNode(this.#port, topic, options));
  }

  #windowed(window: Window, name: string, given: object): object {
    if (window?.kind === undefined)
      throw new TopologyError('window requires the result of tumbling(), hopping(), sliding() or session()');
    const aggregator = aggregatorOf(given, window.kind === 'session' ? 'merge' : undefined);
    const label = `${window.kind} ${window.sizeMs} ms${window.kind === 'hopping' ? ` every ${window.stepMs} ms` : ''}`;
    const store = this.#graph.store(
      name,
      `${aggregator.signature} over ${label}`,
      windowReader(WINDOW_PREFIX, aggregator.result),
    );
    const operator = windowAggregate(name, window, aggregator);
    const port = this.#graph.add({ label, inputs: [this.#byKey(name)], outputs: 3, store, operator });
    return {
      updates: () => this.#at(port, false),
      final: () => this.#at(output(port, 1), false),
      late: () => this.#at(output(port, 2), true),
    };
  }

  #join(kind: JoinKind, ...args: JoinArguments): StreamChain {
    const joiner = checkedJoiner(kind, ...args);
    const [name, other, , options = {}] = args;
    if (other instanceof StreamChain)
      return this.#joinStream(kind, name, other, joiner, options as JoinWindow);
    if (kind === 'outerJoin')
      throw new TopologyError('outerJoin of a stream requires another stream; use leftJoin with a table');
    const label = `${kind}: ${name}`;
    if (other instanceof TableChain) {
      if (options.on)
        throw new TopologyError('a stream joins a table by key; call keyBy() first, or use a global table');
      checkOptions('a join of a stream and a table', options, {
        table: oneOf('as-of', 'loaded'),
        grace: checkedLater,
      });
      const { table: mode, grace = 0 } = options as TableJoinOptions;
      const operator = tableLookupJoin(
        { name, kind, table: other.lookup, joiner },
        mode,
        msOf('grace', grace),
      );
      return this.#at(
        this.#graph.add({ label, inputs: [this.#byKey(name), other.port], keyed: true, operator }),
        true,
      );
    }
    const table = this.#graph.globalTables.find((spec) => spec === other);
    if (!table)
      throw new TopologyError(`${kind} requires a stream, table or global table of the same application`);
    checkOptions('a join with a global table', options, { on: checkedLater });
    // A global table changes outside the task, so its rows must not be cached.
    const lookup: Lookup = (context) => (key) => context.store(table.name).getCommitted(key);
    const operator = currentRowJoin({ name, kind, table: lookup, joiner }, options.on);
    return this.#at(this.#graph.add({ label, inputs: [this.#port], globalTopic: table.topic, operator }));
  }

  #joinStream(
    kind: JoinKind,
    name: string,
    other: StreamChain,
    joiner: Joiner,
    window: JoinWindow,
  ): StreamChain {
    checkOptions('a join of two streams', window, { within: checkedLater, ...CLOSING_RULES });
    if (window.within === undefined)
      throw new TopologyError('a join of two streams requires a window, as in { within: { minutes: 5 } }');
    const withinMs = msOf('within', window.within);
    const port = this.#graph.add({
      label: kind,
      store: this.#graph.store(name, `${kind} of streams within ${withinMs} ms`),
      inputs: [this.#byKey(`${name}-left`), other.#byKey(`${name}-right`)],
      outputs: 2,
      operator: streamJoin(name, kind, joiner, withinMs, timingOf(window)),
    });
    return Object.assign(this.#at(port, true), { late: () => this.#at(output(port, 1), true) });
  }

  /** Returns the records partitioned by key, through a topic named after the operator if necessary. */
  #byKey(name: string): Port {
    return this.#partitioned ? this.#port : repartition(this.#graph, this.#port, name);
  }

  #each(label: string, callback: unknown, handler: (emit: Emit) => Emit): StreamChain {
    checkFunction(label, callback);
    return this.#append(label, (_, emit) => [handler(emit)]);
  }

  #append(label: string, operator: Operator): StreamChain {
    return this.#at(this.#graph.add({ label, inputs: [this.#port], operator }));
  }

  #at(port: Port, partitioned = this.#partitioned): StreamChain {
    return new StreamChain(this.#graph, port, partitioned);
  }
}

class TableChain implements Record<keyof Table<unknown>, unknown> {
  readonly #graph: Graph;
  readonly port: Port;
  readonly lookup: Lookup;

  constructor(graph: Graph, port: Port, lookup: Lookup) {
    this.#graph = graph;
    this.port = port;
    this.lookup = lookup;
  }

  map(map: (value: unknown, key: string) => unknown): TableChain {
    checkFunction('map', map);
    return this.#derive('map', (value, key) => synchronous(map(value, key)));
  }

  filter(keep: (value: unknown, key: string) => unknown): TableChain {
    checkFunction('filter', keep);
    return this.#derive('filter', (value, key) => (synchronous(keep(value, key)) ? value : null));
  }

  groupBy(select: KeySelector): object {
    checkFunction('groupBy', select);
    const graph = this.#graph;
    const changes = graph.add({ label: 'groupBy', inputs: [this.port], operator: regroup(select) });
    return {
      aggregate: (name: string, given: object) =>
        aggregateTable(graph, repartition(graph, changes, name), name, given, 'changes'),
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
    return new StreamChain(this.#graph, this.port, true);
  }

  to(topic: string, options?: SinkOptions<unknown>): void {
    this.toStream().to(topic, options);
  }

  #derive(label: string, derive: (value: unknown, key: string) => unknown): TableChain {
    const [operator, lookup] = derivedTable(this.lookup, derive);
    return new TableChain(this.#graph, this.#graph.add({ label, inputs: [this.port], operator }), lookup);
  }

  #join(kind: JoinKind, ...args: JoinArguments): TableChain {
    const joiner = checkedJoiner(kind, ...args);
    const [name, other, , options = {}] = args;
    if (!(other instanceof TableChain))
      throw new TopologyError(
        `${kind} of a table requires another table; use toTable() or toStream() on one side`,
      );
    checkOptions(`${kind} of two tables`, options, kind === 'outerJoin' ? {} : { on: checkedLater });
    const { on } = options;
    const port = this.#graph.add({
      label: kind,
      store: this.#graph.store(name, `${kind} of tables by ${on ? 'foreign key' : 'key'}`, keyValueReader()),
      inputs: on ? this.#subscribe(kind, name, other, on) : [this.port, other.port],
      operator: on
        ? resolveResponses(name, kind, this.lookup, on, joiner)
        : tableJoin(name, kind, this.lookup, other.lookup, joiner),
    });
    return new TableChain(this.#graph, port, storeLookup(name));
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
    return [repartition(graph, responses, `${name}-responses`), output(requests, 1)];
  }
}
