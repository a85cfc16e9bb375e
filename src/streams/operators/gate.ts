/** Holds the changes of a table back until its task is at a cut, and then emits the net change of each row. */

import { copy, encodeState } from '../state/codec.ts';
import { StoredQueue } from '../state/queue.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Emit, Schedule, TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { scan, type TableView } from '../topology/refresh.ts';

/** A commit waits for this many rows of a cut, so that readers get them in one transaction. */
const ATOMIC_ROWS_MAX = 10_000;

/** Re-evaluates the rows of an output, as `refreshing` does. Before the first cut, they may be half changed. */
function refreshOf(context: TaskContext, table: TableView, memory: string, emit: Emit): Schedule {
  const rows = scan(context, [table], memory, emit);
  let isDone = false;
  return {
    nextDue: () => (!isDone && context.host.isAtCut?.() ? 0 : NEVER),
    fire() {
      context.detached = context.isRefreshing = true;
      isDone = rows.next().done === true;
      context.detached = context.isRefreshing = false;
    },
  };
}

/**
 * The store holds each changed key with the row that it had at the last cut. The table has the new one.
 * @param memory The store of the output that follows, if there is one
 */
export function gate(name: string, table: TableView, memory: string | undefined): Operator {
  return (context, emit) => {
    const store = context.store(name);
    const keys = new StoredQueue<string>(store, 'q');
    const getRow = table.lookup(context);
    const changes: Schedule = {
      nextDue: () => (keys.length > 0 && context.host.isAtCut?.() ? 0 : NEVER),
      fire() {
        const key = keys.shift();
        const [timestamp, old] = store.require(`k${key}`);
        store.set(`k${key}`, null);
        const value = getRow(key)?.[1] ?? null;
        context.released++;
        if (old === null ? value === null : encodeState(value) === encodeState(old)) return;
        context.emitDetached(() => emit(key, value, timestamp, old), key, value, timestamp);
      },
    };
    const refresh = memory === undefined ? undefined : refreshOf(context, table, memory, emit);
    context.on({
      advance: () => context.fire(changes, 0) && (!refresh || context.fire(refresh, 0)),
      release() {
        if (keys.length > ATOMIC_ROWS_MAX || context.fire(changes, 0)) return true;
        context.host.wake();
        return false;
      },
    });
    return [
      (key, _value, timestamp, old) => {
        const pending = store.get(`k${key}`);
        if (!pending) keys.push(key as string);
        if (!pending) store.set(`k${key}`, [timestamp, copy(old ?? null)]);
        else if (timestamp > pending[0]) store.set(`k${key}`, [timestamp, pending[1]]);
      },
    ];
  };
}
