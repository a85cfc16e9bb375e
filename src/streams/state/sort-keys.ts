/**
 * Encodes ranks as printable ASCII whose text order is the order of the ranks. The encoding is part of stored state.
 *
 * A field is a letter for its type, and its content, which ends with a space. No field is the start of another, so
 * fields can be concatenated, and mirroring each character reverses the order of one.
 */

import { Decimal } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { decodeState, encodeState } from './codec.ts';

/** A value that has an order. Text such as "19.90" is ordered as a number, and before all other text. ISO 8601 timestamps are ordered by their instant. */
export type Comparable = number | bigint | string | boolean | Date | Decimal | TimeValue;

/** A field of a rank in which the smallest value comes first. Create one with `ascending`. */
export class Ascending {
  /** The value of the field. */
  readonly value: Comparable | null | undefined;

  /** Wraps a value. */
  constructor(value: Comparable | null | undefined) {
    this.value = value;
  }
}

/** Marks a rank, or a field of one, in which the smallest value comes first in `top`. */
export const ascending = (value: Comparable | null | undefined): Ascending => new Ascending(value);

/** What orders a value. Each further field of an array breaks ties, and a null field comes last. */
export type Rank = Comparable | Ascending | readonly (Comparable | Ascending | null | undefined)[];

/** Text with an exponent is more often a hash than a number, and a leading zero marks a code. */
const DECIMAL_TEXT = /^-?(0|[1-9]\d*)(\.\d+)?$/;
const ZONED_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+[Z+-]/;
const NUMBER = /^(-?)(\d+)\.?(\d*)(?:e(.+))?$/;
const EXPONENT_BIAS = 5_000_000_000;
/** It sorts before every field, and encoded state never contains it. */
const SEPARATOR = '\n';

function mirrored(text: string): string {
  let result = '';
  for (let i = 0; i < text.length; i++) result += String.fromCharCode(0x9e - text.charCodeAt(i));
  return result;
}

function numberField(text: string): string {
  const [, sign, whole, fraction, exponent = 0] = NUMBER.exec(text) as RegExpExecArray;
  const digits = whole + fraction;
  const start = digits.search(/[1-9]/);
  if (start < 0) return 'C';
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  const magnitude = `${EXPONENT_BIAS + whole.length - start + Number(exponent)}${digits.slice(start, end)} `;
  return sign ? `B${mirrored(magnitude)}` : `D${magnitude}`;
}

/** The order is that of code points, like PostgreSQL's collation "C". */
function textField(text: string): string {
  const escaped = text.replace(/[^"-}]/gu, (character) => {
    const code = character.codePointAt(0) as number;
    return code < 0x22 ? `!${code.toString(16).padStart(2, '0')}` : `~${code.toString(16).padStart(6, '0')}`;
  });
  return `E${escaped} `;
}

/** Rewrites a timestamp in UTC, without trailing zeros and without its zone, which would sort after a further digit. */
function inTimeOrder(text: string): string {
  const time = ZONED_TIME.test(text) ? TimeValue.parse(text) : undefined;
  return time ? `${time}`.slice(0, -1).replace(/(\.\d*?)0+$/, '$1') : text;
}

function ascendingField(value: unknown): string {
  // PostgreSQL's other special numbers, "Infinity" and "NaN", already have their order as text.
  if (value === '-Infinity') return 'A';
  if (typeof value === 'string')
    return DECIMAL_TEXT.test(value) ? numberField(value) : textField(inTimeOrder(value));
  if (typeof value === 'bigint' || value instanceof Decimal) return numberField(`${value}`);
  if (value instanceof TimeValue) return numberField(`${value.nanos}`);
  const number = value instanceof Date || typeof value === 'boolean' ? Number(value) : value;
  if (Number.isFinite(number)) return numberField(`${number}`);
  throw new TypeError(
    `a rank must be a finite number, a bigint, text, a boolean, a date or a Decimal, but is ${typeof number === 'number' ? number : `of type ${typeof value}`}`,
  );
}

function fieldOf(value: unknown, isDescending: boolean): string {
  if (value instanceof Ascending) return fieldOf(value.value, false);
  if (value === null || value === undefined) return '~';
  return isDescending ? mirrored(ascendingField(value)) : ascendingField(value);
}

/**
 * Returns text that sorts by a rank, or null if the rank is null.
 * @throws TypeError if the rank has no order
 */
export function sortKeyOf(rank: unknown, isDescending: boolean): string | null {
  if (Array.isArray(rank)) return rank.map((field) => fieldOf(field, isDescending)).join('');
  const field = fieldOf(rank, isDescending);
  return field === '~' ? null : field;
}

/** Returns text that holds a value, and sorts by its rank and then by its encoding. It is null if the rank is. */
export function rankedOf(rank: unknown, value: unknown, isDescending: boolean): string | null {
  const key = sortKeyOf(rank, isDescending);
  return key === null ? null : key + SEPARATOR + encodeState(value);
}

/** The ranked text of a table's row in two parts. The first has its rank and key, so it identifies and orders the row. */
export type RowMember = readonly [identity: string, rest: string];

/**
 * Splits the ranked text of `{ key, value }` after the key. Two tasks can have the same key, so the identity ends with
 * the partition, between tabs, which the encoding never contains.
 */
export function rowMemberOf(ranked: string, key: unknown, partition: number): RowMember {
  // A key is encoded differently beside a value that JSON would alter.
  const start = ranked.indexOf(SEPARATOR) + 1;
  const placeholder = encodeState({ key, value: ranked[start] === '$' ? undefined : null });
  const end = start + placeholder.lastIndexOf('"value":');
  return [`${ranked.slice(0, end)}\t${partition}\t`, ranked.slice(end)];
}

export const valueOfRanked = (ranked: string): unknown =>
  decodeState(ranked.slice(ranked.indexOf(SEPARATOR) + 1).replace(/\t\d+\t/, ''));
