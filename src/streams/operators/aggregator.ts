/** The aggregate functions, as they work without `views`. accumulators.ts has the forms that follow SQL. */

import { TopologyError } from '../errors.ts';
import { copy, encodeState } from '../state/codec.ts';
import type { Key } from '../state/keys.ts';
import type { Comparable, Rank } from '../state/sort-keys.ts';
import { compare, type Numeric, plus, quotient } from './mixed-numbers.ts';
import type { Summable } from './totals.ts';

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

/** The result of `sum`, `min` or `max` over values of type `N`. It can be null only if a value can. */
export type SelectedResult<N> = 0 extends 1 & N
  ? number
  :
      | ([NonNullable<N>] extends [number | bigint]
          ? NumericResult<NonNullable<N>>
          : N extends string
            ? string
            : NonNullable<N>)
      | (N extends null | undefined ? null : never);

/** The result of `mean` over values of type `N`: a number, or else decimal text or a `Decimal` like the values. */
export type MeanResult<N> = SelectedResult<N extends bigint ? number : N>;

export type AnyAggregator = Aggregator<unknown, unknown>;

/** The call that has created a built-in aggregate. */
export interface Declaration {
  readonly kind: 'count' | 'countDistinct' | 'sum' | 'mean' | 'min' | 'max' | 'minBy' | 'maxBy' | 'top';
  readonly select: (value: unknown) => unknown;
  readonly limit?: number | undefined;
}

const declarations = new WeakMap<object, Declaration>();

export const declarationOf = (aggregator: object): Declaration | undefined => declarations.get(aggregator);

function declare<A extends object>(
  kind: Declaration['kind'],
  select: (value: never) => unknown,
  aggregator: A,
  limit?: number,
): A {
  if (typeof select !== 'function')
    throw new TopologyError(`${kind} requires a function, but got a value of type ${typeof select}`);
  declarations.set(aggregator, { kind, select: select as Declaration['select'], limit });
  return aggregator;
}

/** Maps an aggregator to one with compatible state whose result does not depend on the order of the values. */
const commutative = new WeakMap<object, AnyAggregator>();

function define<V, S, R>(parts: {
  signature: string;
  initial: S;
  add: (state: S, value: V, timestamp: number) => S;
  merge: ((earlier: S, later: S) => S) | undefined;
  subtract?: ((state: S, value: V) => S) | undefined;
  result: (state: S) => R;
  isCommutative?: boolean;
}): Aggregator<V, R> {
  const { signature, initial, add, merge, subtract, result } = parts;
  const aggregator = { signature, initial, add, merge, subtract, result } as Aggregator<V, R>;
  if (parts.isCommutative) commutative.set(aggregator, aggregator as AnyAggregator);
  return aggregator;
}

const same = <T>(value: T): T => value;

/** One NaN, or one string, would spoil an aggregate permanently. */
function finite(name: string, number: unknown): Numeric {
  if (Number.isFinite(number) || typeof number === 'bigint') return number as Numeric;
  const given = typeof number === 'number' || number == null ? number : `a value of type ${typeof number}`;
  throw new TypeError(
    `${name}() requires a finite number or a bigint, but got ${given}; make its function return one for every record, ` +
      'or set views: true to accept null and decimal text',
  );
}

/** Counts records. */
export function count(): Aggregator<unknown, number>;
/** Counts the records for which the function returns neither null nor undefined. */
export function count<V>(select: (value: V) => unknown): Aggregator<V, number>;
export function count(select: (value: unknown) => unknown = () => true): Aggregator<unknown, number> {
  const counted = (value: unknown): number => ((select(value) ?? null) === null ? 0 : 1);
  const aggregator = define<unknown, number, number>({
    signature: 'count',
    isCommutative: true,
    initial: 0,
    add: (n, value) => n + counted(value),
    subtract: (n, value) => n - counted(value),
    merge: (a, b) => a + b,
    result: (n) => n,
  });
  return declare('count', select, aggregator);
}

const requiresViews = (signature: string): TopologyError =>
  new TopologyError(`${signature} requires the option views: true`);

/** The aggregates that have no form here. `aggregatorOf` rejects them. */
const viewsOnly = new WeakSet<object>();

function defineForViews<V, R>(signature: string): Aggregator<V, R> {
  const reject = (): never => {
    throw requiresViews(signature);
  };
  const aggregator = define<V, null, R>({
    signature,
    isCommutative: true,
    initial: null,
    add: reject,
    merge: reject,
    result: reject,
  });
  viewsOnly.add(aggregator);
  return aggregator;
}

/** Counts the different values exactly, without null. They are compared like keys. Requires `views`. */
export function countDistinct<V>(select: (value: V) => Key): Aggregator<V, number> {
  return declare('countDistinct', select, defineForViews<V, number>('countDistinct'));
}

/** A result is one record, and each change of it copies all its values. */
const TOP_LIMIT_MAX = 10_000;

/**
 * Keeps the `limit` values with the largest ranks, largest first. A rank can be an array, whose further fields break
 * ties, and `ascending` reverses a field. Values whose rank is null are skipped. Requires `views`.
 */
export function top<V>(
  limit: number,
  rank: (value: V) => Rank | null | undefined,
): Aggregator<V, NoInfer<V>[]> {
  if (!Number.isInteger(limit) || limit < 1 || limit > TOP_LIMIT_MAX)
    throw new TopologyError(
      `top requires a limit from 1 to ${TOP_LIMIT_MAX}, as in top(10, (row) => row.points)`,
    );
  return declare('top', rank, defineForViews<V, V[]>(`top(${limit})`), limit);
}

/**
 * Adds up numbers. From the first bigint on, a total of integers is an exact bigint. A record fails with a `RangeError`
 * if it would combine a fraction with a bigint beyond 2^53.
 *
 * With `views`, it skips null, and adds decimal text such as "19.90", a `Decimal`, and any number of a table exactly.
 */
export function sum<V, N extends Summable | null | undefined = number>(
  select: (value: V) => N,
): Aggregator<V, SelectedResult<N>> {
  const aggregator = define<V, Numeric, SelectedResult<N>>({
    signature: 'sum',
    isCommutative: true,
    initial: 0,
    add: (total, value) => plus(total, finite('sum', select(value))),
    subtract: (total, value) => plus(total, -finite('sum', select(value))),
    merge: plus,
    result: (total) => total as SelectedResult<N>,
  });
  return declare('sum', select, aggregator);
}

/**
 * Computes the arithmetic mean. As in SQL, it is null for a group of a table that has lost all its rows. With `views`,
 * it accepts what `sum` does, and the mean of decimals has at least 16 significant digits.
 */
export function mean<V, N extends Summable | null | undefined = number | bigint>(
  select: (value: V) => N,
): Aggregator<V, MeanResult<N>> {
  const termOf = (value: V): Numeric => {
    const term = finite('mean', select(value));
    if (Number.isFinite(Number(term))) return term;
    throw new RangeError('mean() returns a number, but got a bigint beyond the range of numbers');
  };
  const aggregator = define<V, [total: Numeric, count: number], number>({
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
  return declare('mean', select, aggregator as Aggregator<V, MeanResult<N>>);
}

function extreme<V, R>(name: 'min' | 'max', select: (value: V) => unknown): Aggregator<V, R> {
  const choose = (a: Numeric, b: Numeric): Numeric => {
    if (typeof a === 'number' && typeof b === 'number') return Math[name](a, b);
    return compare(a, b) < 0 === (name === 'min') ? a : b;
  };
  const aggregator = define<V, Numeric, R>({
    signature: name,
    isCommutative: true,
    initial: Math[name](),
    add: (best, value) => choose(best, finite(name, select(value))),
    merge: choose,
    result: (best) => best as R,
  });
  return declare(name, select, aggregator);
}

/** Finds the smallest number or bigint. With `views`, it skips null, accepts any `Comparable`, and works on a table. */
export function min<V, N extends Comparable | null | undefined = number>(
  select: (value: V) => N,
): Aggregator<V, SelectedResult<N>> {
  return extreme('min', select);
}

/** Finds the largest number or bigint. With `views`, it skips null, accepts any `Comparable`, and works on a table. */
export function max<V, N extends Comparable | null | undefined = number>(
  select: (value: V) => N,
): Aggregator<V, SelectedResult<N>> {
  return extreme('max', select);
}

/** Keeps one value, and replaces it when the rank of another one `beats` its rank. */
function ranked<V, R>(
  signature: string,
  rankOf: (value: V, timestamp: number) => unknown,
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
  signature: 'minBy' | 'maxBy',
  select: (value: V) => unknown,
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
  return declare(signature, select, aggregator);
}

/**
 * Keeps the value with the smallest number. The first one wins a tie, or after a change of key the earliest. With `views`,
 * it skips null, accepts any `Comparable` or an array of them, and works on a table.
 */
export function minBy<V>(
  select: (value: V) => Comparable | readonly (Comparable | null)[] | null | undefined,
): Aggregator<V, NoInfer<V>> {
  return extremeBy('minBy', select, (rank, held) => compare(rank, held) < 0);
}

/**
 * Keeps the value with the largest number. The first one wins a tie, or after a change of key the earliest. With `views`,
 * it skips null, accepts any `Comparable` or an array of them, and works on a table.
 */
export function maxBy<V>(
  select: (value: V) => Comparable | readonly (Comparable | null)[] | null | undefined,
): Aggregator<V, NoInfer<V>> {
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
  /** Declares that the result does not depend on the order of the values, so the fold needs no `ordered`. */
  readonly commutative?: boolean;
  /** Raise it when the layout of the state changes, so that old state is rejected at start. The default is 1. */
  readonly version?: number;
}

/** Creates a custom aggregate. */
export function fold<V, S>({
  initial,
  add,
  merge,
  subtract,
  commutative: isCommutative = false,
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
    isCommutative,
    initial: kept(initial),
    add: (state, value, timestamp) => kept(add(copy(state), value, timestamp)),
    merge: merge && ((a, b) => kept(merge(copy(a), copy(b)))),
    subtract: subtract && ((state, value) => kept(subtract(copy(state), value))),
    result: copy,
  });
}

export const isAggregator = (given: unknown): given is AnyAggregator =>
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

/** Checks named aggregates, and sorts them by name, so that reordering the fields is a compatible change. */
export function fieldsOf(given: object): [name: string, aggregator: AnyAggregator][] {
  const fields = Object.entries(given ?? {});
  if (fields.length === 0 || !fields.every(([, part]) => isAggregator(part)))
    throw new TopologyError(
      "aggregate requires a name and aggregates, as in aggregate('totals', { orders: count() })",
    );
  return fields.sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Checks the argument of `aggregate`, and combines named aggregates into one. */
export function aggregatorOf(given: object, needs?: 'merge' | 'subtract'): AnyAggregator {
  if (isAggregator(given)) {
    if (viewsOnly.has(given)) throw requiresViews(given.signature);
    if (needs === undefined || given[needs]) return given;
    const user = needs === 'merge' ? 'a session window' : 'a grouped table';
    throw new TopologyError(
      `${user} must ${needs} values, which ${given.signature} cannot do; use count, sum, mean, or fold with ${needs}` +
        (declarations.has(given) ? ', or set views: true' : ''),
    );
  }
  const sorted = fieldsOf(given);
  const names = sorted.map(([name]) => name);
  const parts = sorted.map(([, part]) => aggregatorOf(part, needs));
  const template = Object.fromEntries<unknown>(Object.entries(given));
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
