/**
 * The aggregates of an application with `views`, which follow SQL.
 *
 * Each has two steps. `term` runs the application's function on a value, and the other functions see only its result. A
 * grouped table remembers and retracts terms, so a changed function cannot make it subtract what it has not added.
 */

import { firstIndex } from '../../core/platform/binary-search.ts';
import { copy, encodeState } from '../state/codec.ts';
import { idOf } from '../state/keys.ts';
import { type RowMember, rankedOf, sortKeyOf, valueOfRanked } from '../state/sort-keys.ts';
import { addSorted, firstSorted, removeSorted, type SortedSet, shortenSorted } from '../state/sorted-sets.ts';
import {
  addGrowing,
  type CountedSet,
  changeCounted,
  discardGrowing,
  type Entries,
  type GrowingSet,
  mergeGrowing,
} from '../state/value-sets.ts';
import { type AnyAggregator, type Declaration, declarationOf } from './aggregator.ts';
import { synchronous } from './buffers.ts';
import { compare, type Numeric, plus, quotient } from './mixed-numbers.ts';
import {
  decimal,
  isSpecial,
  meanOf,
  mergeTotals,
  NO_TERMS,
  type Summable,
  sumOf,
  type Total,
  withTerm,
} from './totals.ts';

/** One aggregate with states of type `S` and terms of type `T`. */
export interface Accumulator<S = unknown, T = unknown> {
  readonly initial: S;
  /** True if the aggregate also takes null terms, which the others skip. */
  readonly takesNull?: true;
  /** True if a state refers to entries of the store. */
  readonly hasEntries?: true;
  term(value: unknown): T | null;
  add(state: S, term: T, entries: Entries, timestamp: number): S;
  subtract?(state: S, term: T, entries: Entries): S;
  merge?(earlier: S, later: S, entries: Entries): S;
  /** Deletes the entries of a state that is no longer needed. */
  discard?(state: S, entries: Entries): void;
  /** Returns the part of a state on which the result depends, if that is not all of it. */
  shown?(state: S): unknown;
  result(state: S): unknown;
}

type Select = (value: unknown) => unknown;

const counter = (select: Select): Accumulator<number, 1> => ({
  initial: 0,
  term: (value) => (select(value) === null ? null : 1),
  add: (n) => n + 1,
  subtract: (n) => n - 1,
  merge: (a, b) => a + b,
  result: (n) => n,
});

/** A stream never subtracts, so it adds numbers in floating point, in the state that it has without `views`. */
type Sum = Numeric | Total | null;

const isNumeric = (value: unknown): value is Numeric =>
  typeof value === 'number' || typeof value === 'bigint';

function totalOf(sum: Sum): Total {
  return isNumeric(sum) ? withTerm(NO_TERMS, sum, 1) : (sum ?? NO_TERMS);
}

function adder(select: Select, isExact: boolean): Accumulator<Sum, Summable> {
  return {
    initial: null,
    term(value) {
      const term = select(value) as Summable | null;
      if (term !== null && !Number.isFinite(term) && !isSpecial(term)) decimal(term);
      return term;
    },
    add: (sum, term) =>
      !isExact && isNumeric(term) && (sum === null || isNumeric(sum))
        ? plus(sum ?? 0, term)
        : withTerm(totalOf(sum), term, 1),
    subtract: (sum, term) => withTerm(totalOf(sum), term, -1),
    merge(a, b) {
      if (a === null || b === null) return a ?? b;
      return isNumeric(a) && isNumeric(b) ? plus(a, b) : mergeTotals(totalOf(a), totalOf(b));
    },
    result: (sum) => (sum === null || isNumeric(sum) ? sum : sumOf(sum)),
  };
}

function averager(select: Select, isExact: boolean): Accumulator<readonly [Sum, number], Summable> {
  const { term, add, subtract, merge } = adder(select, isExact) as Required<Accumulator<Sum, Summable>>;
  return {
    initial: [null, 0],
    term,
    add: ([sum, n], term, entries, timestamp) => [add(sum, term, entries, timestamp), n + 1],
    subtract: ([sum, n], term, entries) => [subtract(sum, term, entries), n - 1],
    merge: (a, b, entries) => [merge(a[0], b[0], entries), a[1] + b[1]],
    result: ([sum, n]) => (n === 0 ? null : isNumeric(sum) ? quotient(sum, n) : meanOf(totalOf(sum), n)),
  };
}

/** Returns a negative number if the rank `a` comes first, 0 for a tie, and otherwise a positive one. */
function order(a: unknown, b: unknown, isDescending: boolean): number {
  if (isNumeric(a) && isNumeric(b)) return isDescending ? compare(b, a) : compare(a, b);
  const [x, y] = [a, b].map((rank) => sortKeyOf(rank, isDescending) as string);
  return x < y ? -1 : x > y ? 1 : 0;
}

/** Returns a copy of a rank, or throws if it has no order. */
function checked(rank: unknown): unknown {
  return Number.isFinite(rank) ? rank : sortKeyOf(rank, false) === null ? null : copy(rank);
}

/** The `min` or `max` of a stream. An infinite state has no value yet. */
function extreme(select: Select, isDescending: boolean): Accumulator {
  const initial = isDescending ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const choose = (a: unknown, b: unknown): unknown =>
    a === initial || (b !== initial && order(b, a, isDescending) < 0) ? b : a;
  return {
    initial,
    term: (value) => checked(select(value)),
    add: choose,
    merge: choose,
    result: (best) => (best === initial ? null : copy(best)),
  };
}

type Held = readonly [rank: unknown, value: unknown, timestamp?: number];

/** The `minBy` or `maxBy` of a stream. The earliest value wins a tie, and then the one with the smallest encoding. */
function extremeBy(select: Select, isDescending: boolean): Accumulator<Held | null, Held> {
  const wins = (a: Held, b: Held): boolean => {
    const difference = order(a[0], b[0], isDescending) || (a[2] ?? -1) - (b[2] ?? -1);
    return difference === 0 ? encodeState(a[1]) < encodeState(b[1]) : difference < 0;
  };
  return {
    initial: null,
    term(value) {
      const rank = checked(select(value));
      return rank === null ? null : [rank, value];
    },
    add: (held, [rank, value], _, timestamp) =>
      held === null || wins([rank, value, timestamp], held) ? [rank, copy(value), timestamp] : held,
    merge: (a, b) => (a === null || (b !== null && wins(b, a)) ? b : a),
    result: (held) => copy(held?.[1] ?? null),
  };
}

function inserted(best: readonly string[], term: string, limit: number): readonly string[] {
  const at = firstIndex(best, (other) => other > term);
  return at >= limit ? best : best.toSpliced(at, 0, term).slice(0, limit);
}

/** The `top` of a stream. A value that has left it never returns. */
const leaders = (select: Select, limit: number): Accumulator<readonly string[], string> => ({
  initial: [],
  term: (value) => rankedOf(select(value), value, true),
  add: (best, term) => inserted(best, term, limit),
  merge: (a, b) => [...a, ...b].sort().slice(0, limit),
  result: (best) => best.map(valueOfRanked),
});

/** Keeps all terms of a table's group in order. The state repeats the first `limit`, so a result needs no entry. */
function sorted(
  term: (value: unknown) => string | null,
  limit?: number,
): Accumulator<readonly [best: readonly string[], all: SortedSet | null], string | RowMember> {
  const length = limit ?? 1;
  return {
    initial: [[], null],
    hasEntries: true,
    term,
    add([best, all], term, entries) {
      if (typeof term === 'string') return [inserted(best, term, length), addSorted(entries, all, term)];
      // Earlier releases cannot read a set with unlinked members, and they never send this form of a term.
      const grown = addSorted(entries, all, ...term);
      return [
        inserted(best, term.join(''), length),
        grown === all ? grown : shortenSorted(entries, grown, length),
      ];
    },
    subtract([best, all], term, entries) {
      const rest = removeSorted(entries, all as SortedSet, term as string);
      return term > best[best.length - 1] ? [best, rest] : firstSorted(entries, rest, length);
    },
    shown: ([best]) => best,
    result: ([best]) => (limit ? best.map(valueOfRanked) : best.length === 0 ? null : valueOfRanked(best[0])),
  };
}

const distinctRows = (select: Select): Accumulator<CountedSet | null, string> => ({
  initial: null,
  hasEntries: true,
  term: (value) => idOf(select(value)),
  add: (set, term, entries) => changeCounted(entries, set, term, 1),
  subtract: (set, term, entries) => changeCounted(entries, set, term, -1),
  result: (set) => set?.[1] ?? 0,
});

const distinctRecords = (select: Select): Accumulator<GrowingSet | null, string> => ({
  initial: null,
  hasEntries: true,
  term: (value) => idOf(select(value)),
  add: (set, term, entries) => addGrowing(entries, set, term),
  merge: (a, b, entries) => (a && b ? mergeGrowing(entries, a, b) : (a ?? b)),
  discard(set, entries) {
    if (set) discardGrowing(entries, set);
  },
  result: (set) => set?.[1] ?? 0,
});

/** An aggregate that takes whole values, such as a fold. */
const unchanged = ({ initial, add, subtract, merge, result }: AnyAggregator): Accumulator => ({
  initial,
  takesNull: true,
  term: (value) => value,
  add: (state, value, _, timestamp) => add(state, value, timestamp),
  ...(subtract && { subtract: (state, value) => subtract(state, value) }),
  ...(merge && { merge: (a, b) => merge(a, b) }),
  result,
});

function declared({ kind, select: given, limit }: Declaration, isTable: boolean): Accumulator {
  const select: Select = (value) => synchronous(given(value)) ?? null;
  const isDescending = kind === 'max' || kind === 'maxBy' || kind === 'top';
  const rankedValue = (value: unknown) => rankedOf(select(value), value, isDescending);
  const rankedRank = (value: unknown) => {
    const rank = select(value);
    return rankedOf(rank, rank, isDescending);
  };
  switch (kind) {
    case 'count':
      return counter(select);
    case 'sum':
      return adder(select, isTable);
    case 'mean':
      return averager(select, isTable);
    case 'min':
    case 'max':
      return isTable ? sorted(rankedRank) : extreme(select, isDescending);
    case 'minBy':
    case 'maxBy':
      return isTable ? sorted(rankedValue) : extremeBy(select, isDescending);
    case 'top':
      return isTable ? sorted(rankedValue, limit) : leaders(select, limit as number);
    case 'countDistinct':
      return isTable ? distinctRows(select) : distinctRecords(select);
  }
}

/** Returns the form of an aggregate for the rows of a table, or else for the records of a stream. */
export function accumulatorOf(aggregator: AnyAggregator, isTable: boolean): Accumulator {
  const declaration = declarationOf(aggregator);
  return declaration ? declared(declaration, isTable) : unchanged(aggregator);
}
