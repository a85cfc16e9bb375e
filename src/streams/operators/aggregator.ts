/** The aggregate functions. */

import { TopologyError } from '../errors.ts';
import { copy, encodeState } from '../state/codec.ts';
import { compare, type Numeric, plus, quotient } from './mixed-numbers.ts';

/**
 * Reduces values of type `V` to a result of type `R`. Create one with `count`, `sum`, `fold` and so on. The
 * functions never change a state in place, so a record that fails leaves the aggregate as it was.
 */
export interface Aggregator<V, R> {
  /** Identifies the layout of the state, to detect incompatible changes. */
  readonly signature: string;
  /** The state before the first value. */
  readonly initial: unknown;
  /** Returns the state with one more value. */
  readonly add: (state: unknown, value: V, timestamp: number) => unknown;
  /** Combines the states of two sessions. */
  readonly merge: ((earlier: unknown, later: unknown) => unknown) | undefined;
  /** Returns the state without a value, when a row of a grouped table changes. */
  readonly subtract: ((state: unknown, value: V) => unknown) | undefined;
  /** Returns the result, which shares no object with the state. */
  readonly result: (state: unknown) => R;
}

/** Several aggregates under the names of the fields of the result. */
export type Aggregates<V> = Readonly<Record<string, Aggregator<V, unknown>>>;

/** The result `R` of a single aggregate, or else an object with the results of the named aggregates `A`. */
export type AggregateResult<R, A> = [R] extends [never]
  ? { [Name in keyof A]: A[Name] extends Aggregator<never, infer Field> ? Field : never }
  : R;

/** The result of `sum`, `min` or `max` over values of type `N`. It can be a bigint only if a value can. */
export type NumericResult<N> = [N] extends [number] ? number : number | bigint;

export type AnyAggregator = Aggregator<unknown, unknown>;

/** Maps an aggregator to one with compatible state whose result does not depend on the order of the values. */
const commutative = new WeakMap<object, AnyAggregator>();

function define<V, S, R>(parts: {
  signature: string;
  initial: S;
  add: (state: S, value: V, timestamp: number) => S;
  merge: ((earlier: S, later: S) => S) | undefined;
  subtract?: ((state: S, value: V) => S) | undefined;
  result: (state: S) => R;
  isCommutative?: true;
}): Aggregator<V, R> {
  const { signature, initial, add, merge, subtract, result } = parts;
  const aggregator = { signature, initial, add, merge, subtract, result } as Aggregator<V, R>;
  if (parts.isCommutative) commutative.set(aggregator, aggregator as AnyAggregator);
  return aggregator;
}

const same = <T>(value: T): T => value;

/** One NaN, or one string, would spoil an aggregate permanently. */
function finite(name: string, number: Numeric): Numeric {
  if (Number.isFinite(number) || typeof number === 'bigint') return number;
  const given = typeof number === 'number' || number == null ? number : `a value of type ${typeof number}`;
  throw new TypeError(
    `${name}() requires a finite number or a bigint, but got ${given}; make its function return one for every record`,
  );
}

/** Counts records. */
export function count(): Aggregator<unknown, number> {
  return define({
    signature: 'count',
    isCommutative: true,
    initial: 0,
    add: (n) => n + 1,
    subtract: (n) => n - 1,
    merge: (a, b) => a + b,
    result: (n) => n,
  });
}

/**
 * Adds up numbers. From the first bigint on, a total of integers is an exact bigint. A record fails with a `RangeError`
 * if it would combine a fraction with a bigint beyond 2^53.
 */
export function sum<V, N extends number | bigint = number>(
  select: (value: V) => N,
): Aggregator<V, NumericResult<N>> {
  return define<V, Numeric, NumericResult<N>>({
    signature: 'sum',
    isCommutative: true,
    initial: 0,
    add: (total, value) => plus(total, finite('sum', select(value))),
    subtract: (total, value) => plus(total, -finite('sum', select(value))),
    merge: plus,
    result: (total) => total as NumericResult<N>,
  });
}

/** Computes the arithmetic mean. As in SQL, it is null for a group of a table that has lost all its rows. */
export function mean<V>(select: (value: V) => number | bigint): Aggregator<V, number> {
  const termOf = (value: V): Numeric => {
    const term = finite('mean', select(value));
    if (Number.isFinite(Number(term))) return term;
    throw new RangeError('mean() returns a number, but got a bigint beyond the range of numbers');
  };
  return define<V, [total: Numeric, count: number], number>({
    signature: 'mean',
    isCommutative: true,
    initial: [0, 0],
    add: (state, value) => [plus(state[0], termOf(value)), state[1] + 1],
    subtract: ([total, n], value) => {
      const rest = plus(total, -termOf(value));
      return [n === 1 ? 0 : rest, n - 1];
    },
    merge: (a, b) => [plus(a[0], b[0]), a[1] + b[1]],
    result: (state) => (state[1] === 0 ? (null as never) : quotient(state[0], state[1])),
  });
}

function extreme<V, R>(name: 'min' | 'max', select: (value: V) => Numeric): Aggregator<V, R> {
  const choose = (a: Numeric, b: Numeric): Numeric => {
    if (typeof a === 'number' && typeof b === 'number') return Math[name](a, b);
    return compare(a, b) < 0 === (name === 'min') ? a : b;
  };
  return define<V, Numeric, R>({
    signature: name,
    isCommutative: true,
    initial: Math[name](),
    add: (best, value) => choose(best, finite(name, select(value))),
    merge: choose,
    result: (best) => best as R,
  });
}

/** Finds the smallest number or bigint. */
export function min<V, N extends number | bigint = number>(
  select: (value: V) => N,
): Aggregator<V, NumericResult<N>> {
  return extreme('min', select);
}

/** Finds the largest number or bigint. */
export function max<V, N extends number | bigint = number>(
  select: (value: V) => N,
): Aggregator<V, NumericResult<N>> {
  return extreme('max', select);
}

/** Keeps one value, and replaces it when the rank of another one `beats` its rank. */
function ranked<V, R>(
  signature: string,
  rankOf: (value: V, timestamp: number) => Numeric,
  beats: (rank: Numeric, held: Numeric) => boolean,
  select: (value: V) => R = same as never,
): Aggregator<V, R> {
  return define<V, [rank: Numeric, value: R] | null, R>({
    signature,
    initial: null,
    add(held, value, timestamp) {
      const rank = finite(signature, rankOf(value, timestamp));
      return held === null || beats(rank, held[0]) ? [rank, copy(select(value))] : held;
    },
    merge: (a, b) => (a === null || (b !== null && beats(b[0], a[0])) ? b : a),
    result: (held) => copy(held?.[1] as R),
  });
}

/** Its commutative form also stores the timestamp. A state without one wins every tie, as it always did. */
function extremeBy<V>(
  signature: string,
  select: (value: V) => Numeric,
  beats: (rank: Numeric, held: Numeric) => boolean,
): Aggregator<V, V> {
  type Held = [rank: Numeric, value: V, timestamp?: number];
  const wins = (a: Held, b: Held): boolean => {
    if (compare(a[0], b[0]) !== 0) return beats(a[0], b[0]);
    return a[2] === b[2] ? encodeState(a[1]) < encodeState(b[1]) : (a[2] ?? -1) < (b[2] ?? -1);
  };
  const aggregator = ranked<V, V>(signature, select, beats);
  const inAnyOrder = define<V, Held | null, V>({
    ...aggregator,
    initial: null,
    add(held, value, timestamp) {
      const rank = finite(signature, select(value));
      return held === null || wins([rank, value, timestamp], held) ? [rank, copy(value), timestamp] : held;
    },
    merge: (a, b) => (a === null || (b !== null && wins(b, a)) ? b : a),
    subtract: undefined,
  });
  commutative.set(aggregator, inAnyOrder as AnyAggregator);
  return aggregator;
}

/** Keeps the value with the smallest number. The first one wins a tie, or after a change of key the earliest. */
export function minBy<V>(select: (value: V) => number | bigint): Aggregator<V, NoInfer<V>> {
  return extremeBy('minBy', select, (rank, held) => compare(rank, held) < 0);
}

/** Keeps the value with the largest number. The first one wins a tie, or after a change of key the earliest. */
export function maxBy<V>(select: (value: V) => number | bigint): Aggregator<V, NoInfer<V>> {
  return extremeBy('maxBy', select, (rank, held) => compare(rank, held) > 0);
}

/** Keeps the value with the earliest event time, or the selected part of it. */
export function first<V, R = V>(select?: (value: V) => R): Aggregator<V, NoInfer<R>> {
  return ranked<V, R>(
    'first',
    (_, timestamp) => timestamp,
    (rank, held) => rank < held,
    select,
  );
}

/** Keeps the value with the latest event time, or the selected part of it. */
export function last<V, R = V>(select?: (value: V) => R): Aggregator<V, NoInfer<R>> {
  return ranked<V, R>(
    'last',
    (_, timestamp) => timestamp,
    (rank, held) => rank >= held,
    select,
  );
}

/** Collects the values, or the selected parts, in order of arrival. The array must fit into one record. */
export function collect<V, R = V>(select: (value: V) => R = same as never): Aggregator<V, NoInfer<R>[]> {
  return define<V, R[], R[]>({
    signature: 'collect',
    initial: [],
    add: (items, value) => [...items, copy(select(value))],
    merge: (a, b) => [...a, ...b],
    result: copy,
  });
}

/** A custom aggregate. Each function receives a copy of the state, which it may change and must return. */
export interface Fold<V, S> {
  /** The state before the first value. */
  readonly initial: S;
  /** Adds a value. */
  readonly add: (state: S, value: V, timestamp: number) => S;
  /** Combines two states. Session windows require it. */
  readonly merge?: (earlier: S, later: S) => S;
  /** Removes a value. Grouped tables require it. */
  readonly subtract?: (state: S, value: V) => S;
  /** Raise it when the layout of the state changes, so that old state is rejected at start. The default is 1. */
  readonly version?: number;
}

/** Creates a custom aggregate. */
export function fold<V, S>({
  initial,
  add,
  merge,
  subtract,
  version = 1,
}: Fold<V, S>): Aggregator<V, NoInfer<S>> {
  const kept = (state: S): S => {
    if (state === undefined)
      throw new TypeError(
        'the state of fold() is undefined; set initial, and return the state from each function',
      );
    return copy(state);
  };
  return define<V, S, S>({
    signature: `fold(${version})`,
    initial: kept(initial),
    add: (state, value, timestamp) => kept(add(copy(state), value, timestamp)),
    merge: merge && ((a, b) => kept(merge(copy(a), copy(b)))),
    subtract: subtract && ((state, value) => kept(subtract(copy(state), value))),
    result: copy,
  });
}

const isAggregator = (given: unknown): given is AnyAggregator =>
  typeof (given as AnyAggregator | undefined)?.add === 'function';

/** Returns the argument of `aggregate` with each aggregate in its commutative form, and whether all have one. */
export function commutativeOf(given: object): [aggregates: object, isCommutative: boolean] {
  if (isAggregator(given)) return [commutative.get(given) ?? given, commutative.has(given)];
  const fields = Object.entries(given ?? {});
  return [
    Object.fromEntries(fields.map(([name, part]) => [name, commutative.get(part) ?? part])),
    fields.every(([, part]) => commutative.has(part)),
  ];
}

/** Returns the argument of `aggregate` as semantics 1 reads it: the mean of an empty group is NaN instead of null. */
export function withNaNMeans(given: object): object {
  const convert = (part: unknown) =>
    isAggregator(part) && part.signature === 'mean'
      ? { ...part, result: (state: unknown) => part.result(state) ?? Number.NaN }
      : part;
  if (isAggregator(given)) return convert(given) as object;
  return Object.fromEntries(Object.entries(given ?? {}).map(([name, part]) => [name, convert(part)]));
}

/** Checks the argument of `aggregate`, and combines named aggregates into one. */
export function aggregatorOf(given: object, needs?: 'merge' | 'subtract'): AnyAggregator {
  if (isAggregator(given)) {
    if (needs === undefined || given[needs]) return given;
    const user = needs === 'merge' ? 'a session window' : 'a grouped table';
    throw new TopologyError(
      `${user} must ${needs} values, which ${given.signature} cannot do; use count, sum, mean, or fold with ${needs}`,
    );
  }
  const fields = Object.entries(given ?? {});
  if (fields.length === 0 || !fields.every(([, part]) => isAggregator(part)))
    throw new TopologyError(
      "aggregate requires a name and aggregates, as in aggregate('totals', { orders: count() })",
    );
  // The state is ordered by name, so that reordering the fields is a compatible change.
  const sorted = fields.toSorted(([a], [b]) => (a < b ? -1 : 1));
  const names = sorted.map(([name]) => name);
  const parts = sorted.map(([, part]) => aggregatorOf(part, needs));
  const template = Object.fromEntries<unknown>(fields);
  return define<unknown, unknown[], unknown>({
    signature: `{${parts.map((part, i) => `${names[i]}:${part.signature}`)}}`,
    initial: parts.map((part) => part.initial),
    add: (states, value, timestamp) => parts.map((part, i) => part.add(states[i], value, timestamp)),
    merge: (a, b) => parts.map((part, i) => part.merge?.(a[i], b[i])),
    subtract: (states, value) => parts.map((part, i) => part.subtract?.(states[i], value)),
    result(states) {
      const result = { ...template };
      for (let i = 0; i < parts.length; i++) result[names[i]] = parts[i].result(states[i]);
      return result;
    },
  });
}
