/** Operators that maintain or read tables. A table emits each change with the old value; null is a missing row. */

import { copy, encodeState } from '../state/codec.ts';
import { idOf, type Key } from '../state/keys.ts';
import type { Row } from '../state/store.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import { DISCARD, type Operator } from '../topology/node.ts';
import type { AnyAggregator } from './aggregator.ts';
import { JoinMonitor } from './join-monitor.ts';
import type { Joiner, JoinKind } from './stream-join.ts';

/** Gives a task access to the current rows of a table. The caller owns the values that it gets. */
export type Lookup = (context: TaskContext) => (key: string) => Row | null;

export type KeySelector = (value: unknown, key: string | null) => Key;

export function storeLookup(name: string, result: (state: unknown) => unknown = copy): Lookup {
  return (context) => {
    const store = context.store(name);
    return (key) => {
      const row = store.get(key);
      const value = row && result(row[1]);
      return row === null || value === null ? null : [row[0], value];
    };
  };
}

/** Returns a function that stores a row and emits the change. */
export function tableWriter(context: TaskContext, name: string, emit: Emit): Emit {
  const store = context.store(name);
  return (key, value, timestamp) => {
    if (key === null) return context.host.dropped('null-key', name);
    const old = emit === DISCARD ? null : store.get(key);
    store.set(key, value === null ? null : [timestamp, copy(value)]);
    emit(key, value, timestamp, old && copy(old[1]), old?.[0]);
  };
}

/**
 * Keeps the row with the newest event time. It also emits the older versions that it does not keep, because an as-of
 * join needs them. `keptChanges` removes those for all other operators.
 */
export function newestRows(name: string): Operator {
  return (context, emit) => {
    const { host } = context;
    const store = context.store(name);
    let hasWarned = false;
    return [
      (key, value, timestamp) => {
        if (key === null) return host.dropped('null-key', name);
        let old = store.get(key);
        // A release without the bound may have stored a timestamp that would freeze the row.
        if (old && old[0] > timestamp && host.isMigrated && old[0] > host.wallMs() + host.timestampAheadMsMax)
          old = [timestamp, old[1]];
        if (!hasWarned && (value === null || old?.[0] === timestamp)) {
          hasWarned = true;
          host.dropped('unordered-change', name);
        }
        if (old === null || old[0] <= timestamp)
          store.set(key, value === null ? null : [timestamp, copy(value)]);
        emit(key, value, timestamp, old && copy(old[1]), old?.[0]);
      },
    ];
  };
}

export const keptChanges: Operator = (_, emit) => [
  (key, value, timestamp, old, oldTimestamp) => {
    if ((oldTimestamp ?? 0) <= timestamp) emit(key, value, timestamp, old, oldTimestamp);
  },
];

/** Returns a writer for the result of a join, which ignores the deletion of a missing row, and with views any unchanged row. */
export function resultWriter(context: TaskContext, name: string, emit: Emit): Emit {
  const store = context.store(name);
  const write = tableWriter(context, name, emit);
  if (context.host.views.isOn)
    return (key, value, timestamp) => {
      if (encodeState(value) !== encodeState(store.get(key as string)?.[1] ?? null))
        write(key, value, timestamp);
    };
  return (key, value, timestamp) => {
    if (value !== null || store.get(key as string) !== null) write(key, value, timestamp);
  };
}

/**
 * Applies a function to a value that has passed through it before. If it throws, the error policy has already
 * skipped that value, which must not make the next value of the row fail too.
 */
export function reapply<T>(apply: () => T): T | null {
  try {
    return apply();
  } catch {
    return null;
  }
}

/** Computes the new value of a row. The old value is outdated either way, so a skipped row counts as deleted. */
export function computeRow<T>(
  context: TaskContext,
  key: string | null,
  input: unknown,
  timestamp: number,
  compute: () => T,
): T | null {
  try {
    return compute() ?? null;
  } catch (error) {
    context.rowFailed(error, key, input, timestamp);
    return null;
  }
}

/** Returns the operator and the lookup of a table whose rows are computed from those of another. */
export function derivedTable(
  parent: Lookup,
  derive: (value: unknown, key: string) => unknown,
): [Operator, Lookup] {
  const apply = (value: unknown, key: string | null) =>
    value === null ? null : (derive(value, key as string) ?? null);
  return [
    (context, emit) => [
      (key, value, timestamp, old, oldTimestamp) => {
        const before = reapply(() => apply(old, key));
        const after = computeRow(context, key, value, timestamp, () => apply(value, key));
        // If the row was missing and still is, the task passes the change only to as-of joins.
        emit(key, after, timestamp, before, oldTimestamp);
      },
    ],
    (context) => {
      const get = parent(context);
      return (key) => {
        const row = get(key);
        if (row === null) return null;
        // A refresh may be the first time that this version of the function sees the row.
        const value = context.isRefreshing
          ? computeRow(context, key, row[1], row[0], () => apply(row[1], key))
          : reapply(() => apply(row[1], key));
        return value === null ? null : [row[0], value];
      };
    },
  ];
}

/** Aggregates a stream, or the `[added, removed]` pairs that `regroup` makes of a table's changes. */
export function aggregate(name: string, aggregator: AnyAggregator, input: 'values' | 'changes'): Operator {
  const { initial, add, subtract, result } = aggregator;
  return (context, emit) => {
    const store = context.store(name);
    const change = (
      old: Row | null,
      key: string,
      [added, removed]: unknown[],
      timestamp: number,
    ): unknown => {
      let next = old === null ? initial : old[1];
      // The halves fail separately, so that skipping an invalid row does not skip the valid one beside it.
      for (const step of [
        () => {
          if (removed !== null && old === null)
            throw new Error(
              `the aggregate "${name}" must subtract a row from a group that it was never added to, so a function of its ` +
                'table has changed or is not pure. Undo the change, or reset the application',
            );
          return removed === null ? next : subtract?.(next, removed);
        },
        () => (added === null ? next : add(next, added, timestamp)),
      ]) {
        try {
          next = step();
        } catch (error) {
          context.operatorFailed(error, key, added, timestamp);
        }
      }
      return next;
    };
    return [
      (key, value, timestamp) => {
        if (key === null) return context.host.dropped('null-key', name);
        if (value === null) return context.host.dropped('null-value', name);
        const old = store.get(key);
        const before = old === null ? initial : old[1];
        const state =
          input === 'values'
            ? add(before, value, timestamp)
            : change(old, key, value as unknown[], timestamp);
        const time = Math.max(timestamp, old?.[0] ?? 0);
        store.set(key, [time, state]);
        if (emit !== DISCARD)
          emit(key, result(state) ?? null, time, old && (result(before) ?? null), old?.[0]);
      },
    ];
  };
}

/** Returns the keys that `select` gives for the new and the old value of a row. A skipped value has none. */
export function selectedKeys(
  context: TaskContext,
  select: KeySelector,
  ...[key, value, timestamp, old]: Parameters<Emit>
): [to: string | null, from: string | null] {
  const from = old === null ? null : reapply(() => idOf(select(old, key)));
  return [
    value === null ? null : computeRow(context, key, value, timestamp, () => idOf(select(value, key))),
    from,
  ];
}

/** Sends each change to its groups. A change within one group is one record, so it gives one result (KIP-904). */
export function regroup(select: KeySelector): Operator {
  return (context, emit) => [
    (key, value, timestamp, old) => {
      const from = old === null ? null : reapply(() => idOf(select(old, key)));
      const groupOfValue = (): string | null => {
        const group = idOf(select(value, key));
        if (group === null) context.host.dropped('null-key', 'groupBy');
        return group;
      };
      const to = value === null ? null : computeRow(context, key, value, timestamp, groupOfValue);
      if (from !== null && from !== to) emit(from, [null, old], timestamp);
      if (to !== null) emit(to, [value, from === to ? old : null], timestamp);
    },
  ];
}

export function tableJoin(
  name: string,
  kind: JoinKind,
  left: Lookup,
  right: Lookup,
  joiner: Joiner,
): Operator {
  return (context, emit) => {
    const write = resultWriter(context, name, emit);
    const [getLeft, getRight] = [left(context), right(context)];
    // An outer join also serves as the union of tables that have no key in common.
    const monitor = kind === 'outerJoin' ? undefined : new JoinMonitor(context, name);
    const changed: Emit = (key, input, timestamp) => {
      const a = getLeft(key as string);
      const b = getRight(key as string);
      if (a) monitor?.onLeft(key as string, b !== null);
      else if (b) monitor?.onRight(key as string, false);
      const exists = kind === 'join' ? a && b : kind === 'leftJoin' ? a : (a ?? b);
      const value =
        exists &&
        computeRow(context, key, input, timestamp, () => joiner(a?.[1] ?? null, b?.[1] ?? null, key));
      write(key, value, Math.max(timestamp, a?.[0] ?? 0, b?.[0] ?? 0));
    };
    return [changed, changed];
  };
}
