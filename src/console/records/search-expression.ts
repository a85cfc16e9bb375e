/**
 * Parses search expressions. A record matches if every term occurs in its key, value or headers. A term can
 * also select a field and compare it:
 *
 * `late "New York" -cancelled key=ATL value.delay>30 headers.trace:7f partition=3`
 */

import { printJson, scalarText } from '../../values/json.ts';
import { Decimal } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { Branch, bare, isFields, isList, type Value } from '../../values/value.ts';
import { Needle } from './needle.ts';

/** A searchable record, whose text is decoded on demand. */
export interface Searchable {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: () => string;
  readonly value: () => string;
  /** Returns the key or value parsed as JSON, as MessagePack or with its schema. */
  readonly parsed: (part: 'key' | 'value') => Value | undefined;
  readonly headers: () => readonly (readonly [name: string, value: string])[];
  /** Returns true if the record's key or value, as selected by `part`, contains the search string. */
  readonly has: (part: 'key' | 'value', needle: Needle) => boolean;
}

export type Matches = (record: Searchable) => boolean;

const TERM =
  /(-?)(?:(key|value|headers|partition|offset|timestamp)((?:\.[^\s:=!<>"]+)*)(:|!=|<=|>=|=|<|>))?(?:"((?:[^"\\]|\\.)*)"|(\S+))/gy;

/**
 * Compiles an expression to a predicate. Returns undefined for an empty expression, which matches all
 * records.
 */
export function searchFor(expression: string): Matches | undefined {
  const terms: Matches[] = [];
  TERM.lastIndex = 0;
  const text = expression.trim().replaceAll(/\s+/g, ' ');
  for (let at = 0; at < text.length; ) {
    while (text[at] === ' ') at += 1;
    TERM.lastIndex = at;
    const found = TERM.exec(text);
    if (!found) break;
    at = TERM.lastIndex;
    const [, minus, field, path = '', operator = ':', quoted, word = ''] = found;
    const wanted = quoted?.replaceAll(/\\(.)/g, '$1') ?? word;
    const term = field ? compared(field, path.slice(1), operator, wanted) : anywhere(wanted);
    terms.push(minus ? (record) => !term(record) : term);
  }
  if (terms.length === 0) return undefined;
  return (record) => terms.every((term) => term(record));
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
    const steps = path.split('.');
    return (record) => {
      const found = steps.reduce(valueIn, record.parsed(field));
      return found !== undefined && compare(searchedText(found));
    };
  }
  return (record) => compare(String(record[field as 'partition' | 'offset' | 'timestamp']));
}

/**
 * Returns the field or list item `name` of a value, for one segment of a search path such as `value.items.0`.
 * If the value is a union, the path may either name its branch or go directly to the branch's fields.
 */
function valueIn(within: Value | undefined, name: string): Value | undefined {
  if (within instanceof Branch) return within.name === name ? within.value : valueIn(within.value, name);
  if (isFields(within)) return within.get(name);
  return isList(within) && /^\d+$/.test(name) ? within[Number(name)] : undefined;
}

/** Formats a value as JSON, but without quotes around a scalar. */
export function searchedText(given: Value): string {
  const value = bare(given);
  return isFields(value) || isList(value) ? printJson(given) : scalarText(value);
}

/**
 * Returns a predicate for an operator. Numbers and times are ordered at full precision, and other values as
 * text.
 */
function comparison(operator: string, wanted: string): (found: string) => boolean {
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
