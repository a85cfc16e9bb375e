/**
 * Parses search expressions. A record matches if every term occurs in its key, value or headers. A term can
 * also select a field and compare it:
 *
 * `late "New York" -cancelled key=ATL value.delay>30 headers.trace:7f partition=3`
 */

import { Decimal } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { type RecordFields, searchedText, stepsOf, valueIn } from './fields.ts';
import { Needle } from './needle.ts';

/** A searchable record, whose text is decoded on demand. */
export interface Searchable extends RecordFields {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: () => string;
  readonly value: () => string;
  /** Returns true if the record's key or value, as selected by `part`, contains the search string. */
  readonly has: (part: 'key' | 'value', needle: Needle) => boolean;
}

export type Matches = (record: Searchable) => boolean;

/** One term of a search expression. */
export interface Term {
  readonly isNegated: boolean;
  /** The part of the record to search, or undefined for the key, the value and the headers. */
  readonly field: string | undefined;
  /** The path within `field`, or an empty string for all of it. */
  readonly path: string;
  readonly operator: string;
  readonly wanted: string;
}

const TERM =
  /(-?)(?:(key|value|headers|partition|offset|timestamp)((?:\.[^\s:=!<>"]+)*)(:|!=|<=|>=|=|<|>))?(?:"((?:[^"\\]|\\.)*)"|(\S+))/gy;

/**
 * Compiles an expression to a predicate. Returns undefined for an empty expression, which matches all
 * records.
 */
export function searchFor(expression: string): Matches | undefined {
  const tests = termsOf(expression).map(({ isNegated, field, path, operator, wanted }): Matches => {
    const test = field ? compared(field, path, operator, wanted) : anywhere(wanted);
    return isNegated ? (record) => !test(record) : test;
  });
  if (tests.length === 0) return undefined;
  return (record) => tests.every((test) => test(record));
}

/** Splits an expression into its terms. */
export function termsOf(expression: string): Term[] {
  const terms: Term[] = [];
  const text = expression.trim().replaceAll(/\s+/g, ' ');
  for (let at = 0; at < text.length;) {
    while (text[at] === ' ') at += 1;
    TERM.lastIndex = at;
    const found = TERM.exec(text);
    if (!found) break;
    at = TERM.lastIndex;
    const [, minus, field, path = '', operator = ':', quoted, word = ''] = found;
    const wanted = quoted?.replaceAll(/\\(.)/g, '$1') ?? word;
    terms.push({ isNegated: minus === '-', field, path: path.slice(1), operator, wanted });
  }
  return terms;
}

/**
 * Returns the key that every match must have, if its bytes follow from the search. The text of a key in a binary
 * format is JSON, or has replacement characters.
 */
export function exactKeyIn(terms: readonly Term[]): string | undefined {
  return terms.find(
    ({ isNegated, field, path, operator, wanted }) =>
      !isNegated && field === 'key' && path === '' && operator === '=' && !/^$|^[[{]|\ufffd/.test(wanted),
  )?.wanted;
}

function anywhere(wanted: string): Matches {
  const needle = new Needle(wanted);
  return (record) =>
    record.has('value', needle) ||
    record.has('key', needle) ||
    record.headers().some(([name, value]) => needle.isIn(name) || needle.isIn(value));
}

function compared(field: string, path: string, operator: string, wanted: string): Matches {
  if ((field === 'key' || field === 'value') && path === '' && operator === ':') {
    const needle = new Needle(wanted);
    return (record) => record.has(field, needle);
  }
  const compare = comparison(operator, wanted);
  if (field === 'headers')
    return (record) =>
      record.headers().some(([name, value]) => (path === '' || name === path) && compare(value));
  if (field === 'key' || field === 'value') {
    if (path === '') return (record) => compare(record[field]());
    const steps = stepsOf(path);
    return (record) => {
      const found = steps.reduce(valueIn, record.parsed(field));
      return found !== undefined && compare(searchedText(found));
    };
  }
  return (record) => compare(String(record[field as 'partition' | 'offset' | 'timestamp']));
}

/**
 * Returns a predicate for an operator. Numbers and times are ordered at full precision, and other values as
 * text.
 */
export function comparison(operator: string, wanted: string): (found: string) => boolean {
  if (operator === ':') {
    const needle = new Needle(wanted);
    return (found) => needle.isIn(found);
  }
  if (operator === '=') return (found) => found === wanted;
  if (operator === '!=') return (found) => found !== wanted;
  const order = orderAgainst(wanted);
  if (operator === '<') return (found) => order(found) < 0;
  if (operator === '<=') return (found) => order(found) <= 0;
  return operator === '>' ? (found) => order(found) > 0 : (found) => order(found) >= 0;
}

function orderAgainst(wanted: string): (found: string) => number {
  const number = wanted === '' ? Number.NaN : Number(wanted);
  const time = TimeValue.parse(wanted);
  return (found) => {
    const difference = found === '' ? Number.NaN : Number(found) - number;
    if (!Number.isNaN(difference)) return difference || exactOrder(found, wanted);
    const foundTime = time && TimeValue.parse(found);
    if (time && foundTime) return Number(foundTime.nanos - time.nanos);
    return found === wanted ? 0 : found < wanted ? -1 : 1;
  };
}

/** Compares two numbers exactly, for cases where they round to the same double. */
function exactOrder(found: string, wanted: string): number {
  const [a, b] = [Decimal.parse(found), Decimal.parse(wanted)];
  if (!a || !b) return 0;
  return Number(a.unscaled * 10n ** BigInt(b.scale) - b.unscaled * 10n ** BigInt(a.scale));
}
