/** Adds the three stages of a foreign-key join of `views` to a graph. */

import { collectResults, joinLeftRows, sendLeftRows } from '../operators/foreign-key-view.ts';
import { toIds } from '../operators/key-conversion.ts';
import { repartition } from '../operators/repartition.ts';
import type { JoinKind } from '../operators/stream-join.ts';
import type { KeySelector } from '../operators/tables.ts';
import { KeyTypes } from '../state/keys.ts';
import { keyValueReader } from '../state/queries.ts';
import { type Graph, refilled } from '../topology/graph.ts';
import type { Port } from '../topology/node.ts';
import { refreshing, type TableView } from '../topology/refresh.ts';
import { type JoinArguments, joinerOf, step } from './traits.ts';

interface Side {
  readonly port: Port;
  readonly view: TableView;
  readonly types: KeyTypes | undefined;
}

/** Returns the changes of the result, whose store has the name of the join. */
export function foreignKeyView(
  graph: Graph,
  kind: JoinKind,
  [left, right]: readonly [Side, Side],
  on: KeySelector,
  args: JoinArguments,
): Pick<Side, 'port' | 'types'> {
  const [name] = args;
  const keys = refilled(graph.store(`${name}-foreign-keys`, 'foreign keys'));
  const send = sendLeftRows(keys.name, kind, on, (id) => left.types?.restoreToken(id) ?? id);
  const references = graph.add({
    label: 'refer',
    inputs: [left.port],
    store: keys,
    operator: refreshing(send, [left.view], keys.name),
  });
  const rows = graph.viewStore(`${name}-left-rows`, 'left rows');
  const join = joinLeftRows(rows.name, name, kind, right.view.lookup, joinerOf(undefined, args));
  const results = graph.add({
    label: kind,
    inputs: [repartition(graph, references, rows.name), right.port],
    store: rows,
    operator: refreshing(join, [{ store: rows.name, lookup: () => () => null }], undefined, 2),
  });
  const types = left.types && new KeyTypes();
  const port = graph.add({
    label: 'table',
    inputs: [step(graph, repartition(graph, results, `${name}-results`), toIds(types, name))],
    store: graph.viewStore(name, 'tables joined by foreign key', keyValueReader()),
    operator: collectResults(name),
  });
  return { port, types };
}
