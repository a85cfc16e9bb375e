/**
 * Re-evaluates stored rows when a task starts with functions that may have changed. Each operator that remembers its
 * results looks all rows up again, and forwards only the differences.
 */

import { MemoryBackend, type StoreBackend } from '../state/backend.ts';
import { INTERNAL_IDS, SHAPE_ID } from '../state/keys.ts';
import type { Row } from '../state/store.ts';
import type { Emit, TaskContext } from './context.ts';
import type { Operator } from './node.ts';

const PAGE_ROWS = 1_000;

/** The current rows of a table. */
export interface TableView {
  /** The store that has a row for each key of the table, and possibly for more. */
  readonly store: string;
  readonly lookup: (context: TaskContext) => (key: string) => Row | null;
}

/** Yields each key that stays in a backend, while commits change it. */
function* keysOf(backend: StoreBackend): Generator<string> {
  // A range costs a full scan in memory, and a cursor on disk does not outlast a write.
  if (backend instanceof MemoryBackend) return yield* backend.keys();
  for (let from = ''; ;) {
    const keys = backend.range(from, undefined, PAGE_ROWS).map(([key]) => key);
    yield* keys;
    if (keys.length < PAGE_ROWS) return;
    from = `${keys[PAGE_ROWS - 1]}\0`;
  }
}

const isRow = (id: string): boolean => id !== SHAPE_ID && !id.startsWith(INTERNAL_IDS.from);

export function scan(
  context: TaskContext,
  tables: readonly TableView[],
  ownStore: string | undefined,
  handler: Emit,
): Iterator<void> {
  const { views } = context.host;
  return views.isUnchanged ? [].values() : steps(context, tables, ownStore, handler, views.beginScan?.());
}

/** Returns a scan that is needed whatever the functions are. Until it ends, a restart scans too. */
export const pendingScan = (
  context: TaskContext,
  table: TableView,
  ownStore: string,
  handler: Emit,
): Generator<void> => steps(context, [table], ownStore, handler, context.host.views.beginScan?.());

function* steps(
  context: TaskContext,
  tables: readonly TableView[],
  ownStore: string | undefined,
  handler: Emit,
  onEnd: (() => void) | undefined,
): Generator<void> {
  const get = tables[0].lookup(context);
  const names = [...new Set([...tables.map(({ store }) => store), ...(ownStore ? [ownStore] : [])])];
  const backends = names.map((name) => context.host.backend(name));
  // A key of several stores is visited with the last. If it enters that one meanwhile, a change has brought it there.
  for (const [i, backend] of backends.entries()) {
    const later = backends.slice(i + 1);
    for (const id of keysOf(backend)) {
      if (isRow(id) && later.every((other) => other.get(id) === undefined)) {
        const row = get(id);
        handler(id, row?.[1] ?? null, row?.[0] ?? context.store(names[i]).get(id)?.[0] ?? 0, null);
      }
      yield;
    }
  }
  onEnd?.();
}

/**
 * Also calls one input of an operator for each key of its tables and of its own store, whenever a task starts. The
 * value is the row of the first table, or null. There is no old value.
 */
export function refreshing(
  operator: Operator,
  tables: readonly TableView[],
  ownStore: string | undefined,
  input = 0,
): Operator {
  return Object.assign<Operator, object>(
    (context, ...outputs) => {
      const handlers = operator(context, ...outputs);
      // Operators are created from the sinks backward, and upstream results must be corrected first.
      context.chores.unshift(scan(context, tables, ownStore, context.guard(handlers[input])));
      return handlers;
    },
    operator.time ? { time: operator.time } : {},
  );
}
