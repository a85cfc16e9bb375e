/** Adds the nodes that aggregate groups, for an application with `views`. */

import { TopologyError } from '../errors.ts';
import { top } from '../operators/aggregator.ts';
import type { ExitRoutes, RowRoute } from '../operators/exits.ts';
import {
  groupTokenOf,
  positions,
  streamAggregates,
  type TableAggregates,
  tableAggregates,
} from '../operators/groups.ts';
import { toIds } from '../operators/key-conversion.ts';
import { repartition } from '../operators/repartition.ts';
import { aggregate, type Lookup, storeLookup, tableWriter } from '../operators/tables.ts';
import { KeyTypes, textOfId } from '../state/keys.ts';
import { keyValueReader } from '../state/queries.ts';
import { type Rank, type RowMember, rowMemberOf } from '../state/sort-keys.ts';
import { checkName, type Graph, viewNameOf } from '../topology/graph.ts';
import type { Operator, Port } from '../topology/node.ts';
import { checkFunction } from './options.ts';
import { keyIn, type RowFunction, step } from './traits.ts';
import { tableExit } from './views.ts';

/** The parts of a new table. */
export interface GroupTable {
  readonly port: Port;
  readonly lookup: Lookup;
  readonly types: KeyTypes | undefined;
}

type Rows = Parameters<typeof tableExit>[1];

/** The arguments of the method `top`. */
export type TopArguments = [name: string, limit: number, rank: RowFunction];

/** @param input Records with IDs, in the partitions of their keys */
export function aggregateRecords(graph: Graph, input: Port, name: string, given: object): [Port, Lookup] {
  const { signature, result, bind } = streamAggregates(given);
  graph.tableFunctions.push(given);
  const store = graph.store(name, `${signature} of values`, keyValueReader('', result));
  const operator: Operator = (context, emit) => aggregate(name, bind(context, name), 'values')(context, emit);
  return [graph.add({ label: 'aggregate', inputs: [input], store, operator }), storeLookup(name, result)];
}

export function aggregateRows(
  graph: Graph,
  table: Rows,
  select: RowFunction,
  name: string,
  given: object,
): GroupTable {
  const aggregates = tableAggregates(name, given);
  graph.tableFunctions.push(select, given);
  return groupsOf(graph, table, name, aggregates, { route: routeOf(table, select, aggregates.termsOf) });
}

const routeOf =
  (
    table: Rows,
    select: RowFunction,
    termsOf: (value: unknown, key: unknown, partition: number) => unknown,
  ): RowRoute =>
  (value, id, partition) => {
    const key = keyIn(table.types, id);
    return [groupTokenOf(select(value, key)), termsOf(value, key, partition)];
  };

function groupsOf(
  graph: Graph,
  table: Rows,
  name: string,
  { signature, result, operator }: TableAggregates,
  routes: ExitRoutes,
): GroupTable {
  const store = graph.viewStore(name, `${signature} of rows`, keyValueReader('', result));
  const changes = tableExit(graph, table, name, store.signature, routes);
  const types = new KeyTypes();
  const inputs = [step(graph, changes, toIds(types, name))];
  const port = graph.add({ label: 'aggregate', inputs, store, operator });
  return { port, lookup: storeLookup(name, result), types };
}

/**
 * Keeps the leading rows of each group as an array, and sends each position of it to a table of its own.
 * @param select Undefined if all rows form one group
 */
export function topRows(
  graph: Graph,
  table: Rows,
  select: RowFunction | undefined,
  ...[name, limit, rank]: TopArguments
): GroupTable {
  if (!graph.views) throw new TopologyError('top requires the option views: true');
  checkName('the name of top', name);
  checkFunction('top', rank);
  const leaders = top<{ key: unknown; value: unknown }>(limit, ({ key, value }) => rank(value, key) as Rank);
  graph.tableFunctions.push(select, rank);
  const aggregates = tableAggregates(`${name}-top`, leaders);
  const groupOf = select ?? (() => 'all');
  // The key comes first in the encoding, which breaks ties.
  const termsOf = (value: unknown, key: unknown) => aggregates.termsOf({ key, value }) as [string | null];
  const arrays = groupsOf(graph, table, `${name}-top`, aggregates, {
    route: routeOf(table, groupOf, termsOf),
    byReference: {
      route: routeOf(table, groupOf, (value, key, partition) =>
        termsOf(value, key).map((term) => term && rowMemberOf(term, key, partition)),
      ),
      referenceOf: ([member]: [RowMember | null]) => [member?.[0] ?? null],
    },
  });
  const changes = step(
    graph,
    arrays.port,
    positions((id, rank, row) =>
      select
        ? [`${textOfId(id)}/${rank}`, row && { group: keyIn(arrays.types, id), rank, ...row }]
        : [`${rank}`, row && { rank, ...row }],
    ),
  );
  const port = graph.add({
    label: 'top',
    inputs: [repartition(graph, changes, viewNameOf(name))],
    store: graph.viewStore(name, `positions of ${leaders.signature}`, keyValueReader()),
    operator: (context, emit) => [tableWriter(context, name, emit)],
  });
  return { port, lookup: storeLookup(name), types: undefined };
}
