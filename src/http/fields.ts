/** Converts the members of JSON objects in a request, exactly or not at all. */

import type { RecordHeader } from '../core/protocol/records/record-batch-builder.ts';
import { bytesOfBase64 } from '../values/base64.ts';
import { conform } from '../values/conform.ts';
import { excerpt, printJson } from '../values/json.ts';
import type { TimeValue } from '../values/times.ts';
import { type Fields, isFields, isList, type Value } from '../values/value.ts';
import { at, invalidRecord } from './errors.ts';
import { INT32_MAX } from './query.ts';

const DATE_MS_MAX = 8.64e15;

/** A JSON object with known members. The typed accessors treat null as missing. */
export class Members {
  readonly #fields: Fields;

  constructor(value: Value, known: readonly string[], advice = '') {
    if (!isFields(value)) throw invalidRecord(`expected an object, not ${excerpt(value)}${advice}`);
    for (const name of value.keys())
      if (!known.includes(name))
        throw invalidRecord(`the field ${excerpt(name)} is not one of ${known.join(', ')}${advice}`);
    this.#fields = value;
  }

  get(name: string): Value | undefined {
    return this.#fields.get(name);
  }

  /** Converts a member, and names it in errors. */
  as<T>(name: string, convert: (value: Value) => T): T | undefined {
    const value = this.get(name) ?? undefined;
    return value === undefined ? undefined : at(name, () => convert(value));
  }

  text(name: string): string | undefined {
    return this.as(name, stringOf);
  }

  integer(name: string, max = INT32_MAX): number | undefined {
    return this.as(name, (value) => {
      const integer = Number(conform(value, { kind: 'integer', bits: 64 }));
      if (integer >= 0 && integer <= max) return integer;
      throw invalidRecord(`expected an integer from 0 to ${max}, not ${excerpt(value)}`);
    });
  }

  /** Returns the one of these members that is present, if any. */
  oneOf(...names: readonly string[]): string | undefined {
    const given = names.filter((name) => this.#fields.has(name));
    if (given.length > 1) throw invalidRecord(`set only one of ${given.join(' and ')}`);
    return given[0];
  }
}

export function stringOf(value: Value): string {
  if (typeof value !== 'string') throw invalidRecord(`expected a string, not ${excerpt(value)}`);
  if (/\p{Surrogate}/u.test(value)) throw invalidRecord('UTF-8 cannot encode a lone surrogate');
  return value;
}

export function listOf(value: Value): readonly Value[] {
  if (isList(value)) return value;
  throw invalidRecord(`expected an array, not ${excerpt(value)}`);
}

export const textBytes = (value: Value): Uint8Array => Buffer.from(stringOf(value));
export const jsonBytes = (value: Value): Uint8Array => Buffer.from(printJson(value, { numbers: 'bare' }));

/** Padding is optional. */
export function base64Bytes(value: Value): Uint8Array {
  const text = stringOf(value);
  const bytes = bytesOfBase64(text.padEnd(Math.ceil(text.length / 4) * 4, '='));
  if (bytes) return bytes;
  throw invalidRecord(`${excerpt(text)} is not base64`);
}

/** Accepts milliseconds since 1970, or an ISO 8601 time with a UTC offset. */
export function timestampOf(value: Value): number {
  const ms = Number((conform(value, { kind: 'timestamp', unit: 'millis' }) as TimeValue).count);
  if (ms >= 0 && ms <= DATE_MS_MAX) return ms;
  throw invalidRecord(`${excerpt(value)} is before 1970 or too far in the future`);
}

/** Accepts an object of strings, or an array of `{key, value}` for repeated and binary headers. */
export function headersOf(given: Value): RecordHeader[] {
  if (isFields(given))
    return Array.from(given, ([key, value]) => ({
      key: stringOf(key),
      value: value === null ? null : textBytes(value),
    }));
  return listOf(given).map((each) => {
    const header = new Members(each, ['key', 'value', 'valueBase64']);
    header.oneOf('value', 'valueBase64');
    const value = header.as('value', textBytes) ?? header.as('valueBase64', base64Bytes) ?? null;
    return { key: at('key', () => stringOf(header.get('key') ?? null)), value };
  });
}
