/** Applies the aggregates of an application with `views` to the groups of streams, windows and tables. */

import { TopologyError } from '../errors.ts';
import { encodeState } from '../state/codec.ts';
import { NULL_ID, NULL_TEXT, textTokenOf } from '../state/keys.ts';
import { Entries, hasGarbage, sweep } from '../state/value-sets.ts';
import { NEVER } from '../topology/clocks.ts';
import type { TaskContext } from '../topology/context.ts';
import { DISCARD, type Operator } from '../topology/node.ts';
import { type Accumulator, accumulatorOf } from './accumulators.ts';
import { type AnyAggregator, fieldsOf, isAggregator } from './aggregator.ts';
import { synchronous } from './buffers.ts';

/** Returns the token of the group that a function has selected. */
export function groupTokenOf(key: unknown): string {
  if (key !== NULL_TEXT) return textTokenOf(synchronous(key)) ?? NULL_ID;
  throw new TypeError(
    `a group cannot have the key ${NULL_TEXT}, which topics use for the null group; return null or another key`,
  );
}

/** The argument of `aggregate`. Its parts are ordered by name, so that reordering the fields is a compatible change. */
interface Parts {
  readonly signature: string;
  readonly parts: readonly Accumulator[];
  result(states: readonly unknown[]): unknown;
}

function partsOf(given: object, needs: 'merge' | 'subtract' | undefined): Parts {
  const fields: [string, AnyAggregator][] = isAggregator(given) ? [['', given]] : fieldsOf(given);
  const parts = fields.map(([, aggregator]) => {
    const part = accumulatorOf(aggregator, needs === 'subtract');
    if (needs === undefined || part[needs]) return part;
    throw new TopologyError(
      needs === 'merge'
        ? `a session window must merge values, which ${aggregator.signature} cannot do; give the fold the option merge`
        : `a grouped table must subtract values, which ${aggregator.signature} cannot do; use minBy, maxBy, top, or fold with subtract`,
    );
  });
  if (isAggregator(given))
    return { signature: given.signature, parts, result: ([state]) => parts[0].result(state) };
  const template: Record<string, unknown> = { ...given };
  return {
    signature: `{${fields.map(([name, { signature }]) => `${name}:${signature}`)}}`,
    parts,
    result(states) {
      const result = { ...template };
      for (let i = 0; i < parts.length; i++) result[fields[i][0]] = parts[i].result(states[i]);
      return result;
    },
  };
}

const takes = (part: Accumulator, term: unknown): boolean => term !== null || part.takesNull === true;

/** An aggregator of one task. The further methods exist if its states refer to entries of the store. */
export interface BoundAggregator extends AnyAggregator {
  /** Deletes the entries of a state that is no longer needed. */
  discard?(state: unknown): void;
  /** Runs several steps, and leaves the entries unchanged if one throws. */
  atomically?<T>(steps: () => T): T;
}

/** The aggregates of a stream. */
export interface StreamAggregates extends Pick<AnyAggregator, 'signature' | 'result'> {
  bind(context: TaskContext, store: string): BoundAggregator;
}

/** Their signature and state are the same as without `views`, so an application can turn that option on. */
export function streamAggregates(given: object, needs?: 'merge'): StreamAggregates {
  const { signature, parts, result: resultOf } = partsOf(given, needs);
  const isSingle = isAggregator(given);
  const statesOf = (state: unknown) => (isSingle ? [state] : (state as unknown[]));
  const stateOf = (of: (part: Accumulator, i: number) => unknown) =>
    isSingle ? of(parts[0], 0) : parts.map(of);
  const result = (state: unknown) => resultOf(statesOf(state));
  const bind = (context: TaskContext, store: string): BoundAggregator => {
    const entries = new Entries(context.store(store));
    const aggregator: AnyAggregator = {
      signature,
      initial: stateOf((part) => part.initial),
      add(state, value, timestamp) {
        const states = statesOf(state);
        return stateOf((part, i) => {
          const term = part.term(value);
          return takes(part, term) ? part.add(states[i], term, entries, timestamp) : states[i];
        });
      },
      merge: (a, b) => stateOf((part, i) => part.merge?.(statesOf(a)[i], statesOf(b)[i], entries)),
      subtract: undefined,
      result,
    };
    if (!parts.some((part) => part.hasEntries)) return aggregator;
    const garbage = { nextDue: () => (hasGarbage(entries) ? 0 : NEVER), fire: () => sweep(entries) };
    context.on({ advance: () => context.fire(garbage, 0) });
    return {
      ...aggregator,
      add: (...args) => entries.atomically(() => aggregator.add(...args)),
      atomically: (steps) => entries.atomically(steps),
      discard(state) {
        for (const [i, own] of statesOf(state).entries()) parts[i].discard?.(own, entries);
      },
    };
  };
  return { signature, result, bind };
}

/** What the aggregates of a table take from one row. */
type Terms = readonly unknown[];
type Group = readonly [rows: number, states: readonly unknown[]];

/** The aggregates of a table. */
export interface TableAggregates extends Pick<AnyAggregator, 'signature' | 'result'> {
  /** Runs the application's functions. */
  termsOf(value: unknown): Terms;
  /** Aggregates pairs of added and removed terms. */
  readonly operator: Operator;
}

export function tableAggregates(name: string, given: object): TableAggregates {
  const { signature, parts, result } = partsOf(given, 'subtract');
  const initial: Group = [0, parts.map((part) => part.initial)];
  const shown = (part: Accumulator, state: unknown) => (part.shown ? part.shown(state) : state);
  const operator: Operator = (context, emit) => {
    const store = context.store<Group>(name);
    const entries = new Entries(context.store(name));
    // Only a fold can fail here. The other aggregates must still take the row, because they will have to subtract it.
    const apply = (key: string, states: Terms, terms: Terms | null, timestamp: number, isAdded: boolean) =>
      terms === null
        ? states
        : parts.map((part, i) => {
            if (!takes(part, terms[i])) return states[i];
            try {
              return isAdded
                ? part.add(states[i], terms[i], entries, timestamp)
                : part.subtract?.(states[i], terms[i], entries);
            } catch (error) {
              context.operatorFailed(error, key, terms[i], timestamp);
              return states[i];
            }
          });
    return [
      (id, change, timestamp) => {
        const key = id as string;
        const [added, removed] = change as [Terms | null, Terms | null];
        const old = store.get(key);
        if (old === null && removed !== null)
          throw new Error(
            `the aggregate "${name}" must subtract a row from a group that it was never added to. Reset the application`,
          );
        const [count, before] = old?.[1] ?? initial;
        const after = apply(key, apply(key, before, removed, timestamp, false), added, timestamp, true);
        const rows = count + Number(added !== null) - Number(removed !== null);
        const time = Math.max(timestamp, old?.[0] ?? 0);
        store.set(key, rows === 0 ? null : [time, [rows, after]]);
        const isSame =
          old && rows > 0 && parts.every((part, i) => shown(part, before[i]) === shown(part, after[i]));
        if (emit === DISCARD || isSame) return;
        const value = rows === 0 ? null : (result(after) ?? null);
        const oldValue = old && (result(before) ?? null);
        if (value !== null || oldValue !== null) emit(key, value, time, oldValue, old?.[0]);
      },
    ];
  };
  return {
    signature,
    result: (group) => result((group as Group)[1]),
    termsOf: (value) => parts.map((part) => part.term(value)),
    operator,
  };
}

/**
 * Turns each change of a table of arrays into the changes of their positions, which count from 1.
 * @param recordOf Returns the key and the value of a position. Its item is null if the array has become shorter.
 */
export function positions(
  recordOf: (id: string, position: number, item: object | null) => [key: string, value: unknown],
): Operator {
  return (_, emit) => [
    (id, value, timestamp, old) => {
      const [after, before] = [value ?? [], old ?? []] as object[][];
      for (let i = 0; i < Math.max(after.length, before.length); i++)
        if (encodeState(after[i]) !== encodeState(before[i]))
          emit(...recordOf(id as string, i + 1, after[i] ?? null), timestamp);
    },
  ];
}
