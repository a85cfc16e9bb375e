/** Converts the values of the PostgreSQL source's `debezium` format to those of its `rows` format. */

import type { SourceType } from './column-headers.ts';
import { TimeValue } from './times.ts';

type Convert = (value: unknown) => unknown;

const NUMERICS: ReadonlyMap<unknown, string> = new Map([
  ['NAN', 'NaN'],
  ['POSITIVE_INFINITY', 'Infinity'],
  ['NEGATIVE_INFINITY', '-Infinity'],
]);

/** Returns undefined if both formats write the type alike, or if its parts are unknown, as in a composite type. */
export function converterOf(type: SourceType, parse: (json: string) => unknown): Convert | undefined {
  const convert = scalarConverterOf(type, parse);
  if (!convert) return undefined;
  const convertAll: Convert = (value) =>
    value === null ? null : Array.isArray(value) ? value.map(convertAll) : convert(value);
  return convertAll;
}

function scalarConverterOf(
  { name, modifier }: SourceType,
  parse: (json: string) => unknown,
): Convert | undefined {
  switch (name) {
    case 'numeric':
      return (value) => NUMERICS.get(value) ?? value;
    case 'bytea':
      return (value) => `\\x${Array.from(atob(String(value)), hexOf).join('')}`;
    case 'json':
    case 'jsonb':
      return (value) => parse(String(value));
    case 'interval':
      return (value) => withoutZeros(String(value));
    case 'timestamptz':
      return (value) => TimeValue.parse(String(value))?.toString() ?? value;
    case 'date':
    case 'time':
    case 'timestamp':
      // With `times: iso`, these are text already.
      return (value) =>
        typeof value === 'string' ? value : timeTextOf(name, BigInt(value as number), modifier);
    default:
      return undefined;
  }
}

const hexOf = (byte: string): string => byte.charCodeAt(0).toString(16).padStart(2, '0');

function withoutZeros(interval: string): string {
  const short = interval.replace(/(?<=[A-Z])0[YMDHS]/g, '').replace(/T$/, '');
  return short === 'P' ? 'PT0S' : short;
}

function timeTextOf(name: 'date' | 'time' | 'timestamp', count: bigint, modifier: number): string {
  const infinity = 2n ** (name === 'date' ? 31n : 63n) - 1n;
  if (count >= infinity || count <= -infinity) return count > 0n ? 'infinity' : '-infinity';
  if (name === 'date') return new TimeValue('date', count, 'days').toString();
  const unit = modifier >= 0 && modifier <= 3 ? 'millis' : 'micros';
  if (name === 'timestamp') return new TimeValue('local-timestamp', count, unit).toString();
  // A time of day keeps PostgreSQL's text, which has no trailing zeros, and includes the end of the day.
  const text = new TimeValue('time', count, unit).toString().replace(/(\.\d*?)0+$/, '$1');
  return count > 0n && text === '00:00:00' ? '24:00:00' : text;
}
