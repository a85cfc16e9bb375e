/** Copies a table into other tasks, which keeps the tasks of a consistent application free of cycles. */

import { toIds } from '../operators/key-conversion.ts';
import { storeLookup, tableWriter } from '../operators/tables.ts';
import { KeyTypes } from '../state/keys.ts';
import type { Graph } from '../topology/graph.ts';
import type { Operator } from '../topology/node.ts';
import { step } from './traits.ts';
import { type ExitSource, tableExit } from './views.ts';

/**
 * Returns the same table in a subtopology of its own. A task waits for the commit time of all its inputs, so it must not
 * feed itself, as it would if it joined a table with a grouping of that table.
 */
export function copyOf(graph: Graph, table: ExitSource, name: string) {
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
