/** Implements `Table` of api.ts without its type parameters. Each method adds nodes to the graph. */

import { checkedLater } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { aggregatorOf, withNaNMeans } from '../operators/aggregator.ts';
import { synchronous } from '../operators/buffers.ts';
import type { RowRoute } from '../operators/exits.ts';
import {
  partitionOfResponse,
  resolveResponses,
  serveSubscriptions,
  subscribe,
} from '../operators/foreign-key-join.ts';
import { toIds, toTokens } from '../operators/key-conversion.ts';
import type { Order } from '../operators/lookup-join.ts';
import { type Claim, claimedValue, claimOf, rekeyed } from '../operators/rekey.ts';
import { repartition } from '../operators/repartition.ts';
import type { JoinKind } from '../operators/stream-join.ts';
import {
  aggregate,
  derivedTable,
  type KeySelector,
  keptChanges,
  type Lookup,
  regroup,
  storeLookup,
  tableJoin,
  tableWriter,
} from '../operators/tables.ts';
import type { SinkOptions } from '../operators/topics.ts';
import { type Key, KeyTypes, keyFrom, textTokenOf } from '../state/keys.ts';
import { keyValueReader } from '../state/queries.ts';
import { checkName, type Graph, refilled } from '../topology/graph.ts';
import { bySemantics, type Operator, type Port } from '../topology/node.ts';
import { refreshing, type TableView } from '../topology/refresh.ts';
import { storeOf } from '../topology/task-time.ts';
import type { Table, TableSinkOptions } from './api.ts';
import { foreignKeyView } from './foreign-key-view.ts';
import { aggregateRows, type GroupTable, type TopArguments, topRows } from './groups.ts';
import { checkFunction, checkOptions } from './options.ts';
import {
  checkJoin,
  forward,
  type JoinArguments,
  joinerOf,
  keyIn,
  output,
  type RowFunction,
  selectorOf,
  step,
  type Traits,
} from './traits.ts';
import { type ExitSource, gated, tableExit, writeView } from './views.ts';

/** The argument of `aggregate` for each semantics. Both forms have the same signature, and read each other's state. */
export type AggregateForms = readonly [first: object, second: object];

export interface TableTraits
  extends Pick<TableChain, 'types' | 'hasWindows' | 'order' | 'isUnstable' | 'untimedTombstones'> {
  /** Creates a stream. The stream chain supplies it, so that the two chains do not import each other. */
  readonly streamOf: (
    port: Port,
    traits: Traits,
  ) => { to(topic: string, options?: SinkOptions<unknown, unknown>): void };
}

export function aggregateTable(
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
  graph.tableFunctions.push(forms[1]);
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

export class TableChain implements Record<keyof Table<unknown>, unknown> {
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
  readonly streamOf: TableTraits['streamOf'];

  constructor(graph: Graph, port: Port, lookup: Lookup, traits: TableTraits) {
    this.types = traits.types;
    this.hasWindows = traits.hasWindows;
    this.order = traits.order;
    this.#graph = graph;
    this.isUnstable = traits.isUnstable;
    this.untimedTombstones = traits.untimedTombstones;
    this.streamOf = traits.streamOf;
    this.versions = port;
    this.port = traits.order === 'timestamps' ? step(graph, port, bySemantics(forward, keptChanges)) : port;
    this.lookup = lookup;
  }

  get view(): TableView {
    return { store: storeOf(this.versions.node), lookup: this.lookup };
  }

  map(map: RowFunction): TableChain {
    checkFunction('map', map);
    this.#graph.tableFunctions.push(map);
    return this.#derive('map', (value, key) => synchronous(map(value, key)));
  }

  filter(keep: RowFunction): TableChain {
    checkFunction('filter', keep);
    this.#graph.tableFunctions.push(keep);
    return this.#derive('filter', (value, key) => (synchronous(keep(value, key)) ? value : null));
  }

  keyBy(name: string, select: RowFunction<Key>): TableChain {
    this.#graph.queriesTables = true;
    checkName('the name of keyBy', name);
    checkFunction('keyBy', select);
    this.#graph.tableFunctions.push(select);
    const graph = this.#graph;
    const selectKey = selectorOf(this.types, select);
    const store = graph.viewStore(name, 'table with new keys', keyValueReader('', claimedValue));
    const route: RowRoute = (value, id, partition) => {
      const token = textTokenOf(selectKey(value, id));
      return token === null ? null : [token, claimOf(value, id, partition)];
    };
    const byReference = { route, referenceOf: ([claimant]: Claim) => [claimant] };
    const claims = tableExit(graph, this, name, store.signature, { route, byReference });
    const types = new KeyTypes();
    const inputs = [step(graph, claims, toIds(types, name))];
    const port = graph.add({ label: 'keyBy', inputs, store, operator: rekeyed(name) });
    return new TableChain(graph, port, storeLookup(name, claimedValue), {
      types,
      hasWindows: false,
      order: 'timing',
      isUnstable: true,
      untimedTombstones: this.untimedTombstones,
      streamOf: this.streamOf,
    });
  }

  groupBy(select: RowFunction<Key>): object {
    this.#graph.queriesTables = true;
    checkFunction('groupBy', select);
    const graph = this.#graph;
    const top = (...args: TopArguments) => this.#groups(topRows(graph, this, select, ...args));
    if (graph.views)
      return {
        aggregate: (name: string, given: object) =>
          this.#groups(aggregateRows(graph, this, select, name, given)),
        top,
      };
    const { streamOf } = this;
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
      top,
      aggregate(name: string, given: object) {
        const types = new KeyTypes();
        const input = step(graph, repartition(graph, changes, name), toIds(types, name));
        return aggregateTable(graph, input, name, [withNaNMeans(given), given], 'changes', {
          types,
          hasWindows: false,
          order: 'timing',
          isUnstable: true,
          untimedTombstones: false,
          streamOf,
        });
      },
    };
  }

  top(...args: TopArguments): TableChain {
    return this.#groups(topRows(this.#graph, this, undefined, ...args));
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

  toStream(): ReturnType<TableTraits['streamOf']> {
    const { types } = this;
    this.#graph.streamsTables = true;
    const port = this.#graph.consistent ? gated(this.#graph, this) : this.port;
    return this.streamOf(types ? step(this.#graph, port, toTokens(types)) : port, {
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

  to(topic: string, options?: TableSinkOptions<unknown, unknown>): void {
    this.#graph.tableOutputs.add(topic);
    if (this.#graph.views) writeView(this.#graph, this, topic, options);
    else if (options?.exclusive) throw new TopologyError('the option exclusive requires views: true');
    else this.toStream().to(topic, options);
  }

  #groups({ port, lookup, types }: GroupTable): TableChain {
    return new TableChain(this.#graph, port, lookup, {
      types,
      hasWindows: false,
      order: 'timing',
      isUnstable: true,
      untimedTombstones: false,
      streamOf: this.streamOf,
    });
  }

  #copy(name: string): TableChain {
    const { port, lookup, types } = copyOf(this.#graph, this, name);
    return new TableChain(this.#graph, port, lookup, { ...this, types, order: 'timing', isUnstable: true });
  }

  #derive(label: string, derive: RowFunction): TableChain {
    this.#graph.queriesTables = true;
    const [operator, lookup] = derivedTable(this.lookup, (value, id) => derive(value, keyIn(this.types, id)));
    return new TableChain(
      this.#graph,
      this.#graph.add({ label, inputs: [this.versions], derivesTable: true, operator }),
      lookup,
      this,
    );
  }

  #join(kind: JoinKind, ...args: JoinArguments): TableChain {
    this.#graph.queriesTables = true;
    checkJoin(kind, ...args);
    const [name, other, , options = {}] = args;
    if (!(other instanceof TableChain))
      throw new TopologyError(
        `${kind} of a table requires another table; use toTable() or toStream() on one side`,
      );
    checkOptions(`${kind} of two tables`, options, kind === 'outerJoin' ? {} : { on: checkedLater });
    if (this.#graph.consistent) {
      const [, , joiner] = args;
      const relation = this.#graph.relationOf(other.port, this.port);
      if (relation === 'upstream' || (relation === 'same' && options.on))
        return this.#join(kind, name, other.#copy(`${name}-copy`), joiner, options);
      if (!options.on && this.#graph.relationOf(this.port, other.port) === 'upstream')
        return this.#copy(`${name}-copy`).#join(kind, ...args);
    }
    this.#graph.tableFunctions.push(args[2], options.on);
    const types = this.types ?? (kind === 'outerJoin' ? other.types : undefined);
    const joiner = joinerOf(types, args);
    const on = options.on && selectorOf(types, options.on);
    if (on && this.#graph.views) {
      const result = foreignKeyView(this.#graph, kind, [this, other], on, args);
      return new TableChain(this.#graph, result.port, storeLookup(name), {
        ...this,
        types: result.types,
        order: 'timing',
        isUnstable: true,
        untimedTombstones: this.untimedTombstones || other.untimedTombstones,
      });
    }
    const store = this.#graph.store(
      name,
      `${kind} of tables by ${on ? 'foreign key' : 'key'}`,
      keyValueReader(),
    );
    const isView = this.#graph.views;
    const byKey = tableJoin(name, kind, this.lookup, other.lookup, joiner);
    const port = this.#graph.add({
      label: kind,
      store: isView ? refilled(store) : store,
      inputs: on ? this.#subscribe(kind, name, other, on) : [this.port, other.port],
      operator: on
        ? resolveResponses(name, kind, this.lookup, on, joiner)
        : isView
          ? refreshing(byKey, kind === 'outerJoin' ? [this.view, other.view] : [this.view], name)
          : byKey,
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
      streamOf: this.streamOf,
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
      operator: serveSubscriptions(store.name, name, other.lookup),
    });
    return [
      repartition(graph, responses, `${name}-responses`, { partitionOf: partitionOfResponse }),
      output(requests, 1),
    ];
  }
}

/**
 * Copies a table into a subtopology of its own, which keeps the tasks of a consistent application free of cycles. A task
 * waits for the commit time of all its inputs, so it must not feed itself, as it would if it joined a table with a
 * grouping of that table.
 */
function copyOf(graph: Graph, table: ExitSource, name: string) {
  const store = graph.viewStore(name, 'copy of a table');
  const changes = tableExit(graph, table, name, store.signature, {
    route: (value, id) => [table.types?.restoreToken(id) ?? id, value],
  });
  const types = table.types && new KeyTypes();
  const operator: Operator = (context, emit) => {
    const write = tableWriter(context, name, emit);
    return [(id, change, timestamp) => write(id, (change as unknown[])[0], timestamp)];
  };
  const inputs = [step(graph, changes, toIds(types, name))];
  return { port: graph.add({ label: 'copy', inputs, store, operator }), lookup: storeLookup(name), types };
}
