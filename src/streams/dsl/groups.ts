/** Adds the nodes that aggregate groups, for an application with `views`. */

import { TopologyError } from '../errors.ts';
import { top } from '../operators/aggregator.ts';
import { groupTokenOf, positions, streamAggregates, tableAggregates } from '../operators/groups.ts';
import { toIds } from '../operators/key-conversion.ts';
import { repartition } from '../operators/repartition.ts';
import { aggregate, type Lookup, storeLookup, tableWriter } from '../operators/tables.ts';
import { KeyTypes, textOfId } from '../state/keys.ts';
import { keyValueReader } from '../state/queries.ts';
import type { Rank } from '../state/sort-keys.ts';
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
  const store = graph.store(name, `${signature} of values`, keyValueReader('', result));
  const operator: Operator = (context, emit) => aggregate(name, bind(context, name), 'values')(context, emit);
  return [graph.add({ label: 'aggregate', inputs: [input], store, operator }), storeLookup(name, result)];
}

/** @param inputOf Returns what the aggregates see of a row */
export function aggregateRows(
  graph: Graph,
  table: Rows,
  select: RowFunction,
  name: string,
  given: object,
  inputOf: RowFunction = (value) => value,
): GroupTable {
  const { signature, result, termsOf, operator } = tableAggregates(name, given);
  const store = graph.viewStore(name, `${signature} of rows`, keyValueReader('', result));
  const changes = tableExit(graph, table, name, store.signature, (value, id) => {
    const key = keyIn(table.types, id);
    return [groupTokenOf(select(value, key)), termsOf(inputOf(value, key))];
  });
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
  // The key comes first in the encoding, which breaks ties.
  const arrays = aggregateRows(
    graph,
    table,
    select ?? (() => 'all'),
    `${name}-top`,
    leaders,
    (value, key) => ({
      key,
      value,
    }),
  );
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
