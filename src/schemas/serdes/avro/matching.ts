/** Matches plain JavaScript values to Avro types and union branches. */

import { markOf, recordName } from '../../../core/platform/record-names.ts';
import { Mismatch } from '../../../values/conform-scalar.ts';
import { Decimal } from '../../../values/numbers.ts';
import { Interval, TimeValue } from '../../../values/times.ts';
import type { AvroType, RecordType, UnionType } from '../../registry/formats/avro/types.ts';
import { logicalTypeOf } from './logical-types.ts';
import { branchName } from './model.ts';
import { storedValue } from './rich-values.ts';

/**
 * The index of a union branch, the value to encode with that branch, and the other branches that the value may be meant
 * for. If one of those accepts the value too, it is ambiguous.
 */
type Choice = readonly [index: number, value: unknown, rivals?: readonly number[]];

/**
 * Returns a function that lists the union branches to try for a value, best match first. A decoded or marked object
 * has only its own branch, unless fields were added to it or removed. Otherwise the branches that drop the fewest fields are listed. As in Avro's JSON encoding, an
 * object with one key may name its branch: `{ string: 'Ada' }`.
 */
export function branchesFor(
  { branches }: UnionType,
  logicalTypes: boolean,
): (value: unknown) => readonly Choice[] {
  const names = branches.map(branchName);
  const logicals = branches.map((branch) => (logicalTypes ? logicalTypeOf(branch) : undefined));
  const indexes = [...branches.keys()];
  const typeAt = (index: number): AvroType => branches[index] as AvroType;
  const namedScalars = indexes.filter((index) => ['enum', 'fixed'].includes(typeAt(index).type));
  const holds = (index: number, value: unknown): boolean => {
    const logical = logicals[index];
    return logical !== undefined && !(storedValue(logical, value) instanceof Mismatch);
  };

  const forScalar = (value: unknown): readonly Choice[] => {
    const own = typeof value === 'object' ? names.indexOf(markOf(value)?.name ?? '') : -1;
    const isScalar = !isObject(value);
    if (own >= 0 && ((isScalar && fits(typeAt(own), value)) || holds(own, value))) return [[own, value]];
    let index = isScalar ? branches.findIndex((branch) => fits(branch, value)) : -1;
    // A branch without a logical type returns the value as it is, not as a `Date` or `Decimal`.
    if (logicals[index] && typeof value !== 'string')
      index = indexes.find((each) => !logicals[each] && fits(typeAt(each), value)) ?? index;
    if (index < 0) index = indexes.findIndex((each) => holds(each, value));
    // If no union branch matches the value, try the first branch with a logical type. If its writer rejects
    // the value, the error is more specific than a general union mismatch.
    if (index < 0 && value !== null && value !== undefined) index = logicals.findIndex((each) => each);
    if (names[index] === 'float' && Math.fround(value as number) !== value)
      index = indexes.find((each) => each !== index && fits(typeAt(each), value)) ?? index;
    if (index < 0) return [];
    if (namedScalars.length < 2 || !namedScalars.includes(index)) return [[index, value]];
    const isRival = (each: number): boolean =>
      each !== index &&
      !logicals[each] === !logicals[index] &&
      (fits(typeAt(each), value) || holds(each, value));
    return [[index, value, namedScalars.filter(isRival)]];
  };

  return (value) => {
    if (!isObject(value) || (logicalTypes && isRich(value))) return forScalar(value);
    const remembered = recordName(value);
    const own = remembered === undefined ? -1 : names.indexOf(remembered);
    if (own < 0 && markOf(value)?.isChosen) return [];
    const keys = Object.keys(value);
    if (own >= 0 && (markOf(value)?.fieldCount ?? keys.length) === keys.length) return [[own, value]];
    const tagged = keys.length === 1 && remembered === undefined ? names.indexOf(keys[0] as string) : -1;
    const wrapped: readonly Choice[] = tagged < 0 ? [] : [[tagged, value[keys[0] as string]]];
    if (tagged >= 0 && 'name' in typeAt(tagged)) return wrapped;
    const fitting = indexes.filter((index) => fits(typeAt(index), value));
    if (fitting.length === 1 && tagged < 0) return [[fitting[0] as number, value]];
    const ranked = fitting.map((index) => ({ index, ...distance(typeAt(index), value) }));
    const fewest = Math.min(...ranked.map(({ dropped }) => dropped));
    if (tagged >= 0 && fewest > 0) return wrapped;
    const best = ranked.filter(({ dropped }) => dropped === fewest).sort((a, b) => a.absent - b.absent);
    if (best.some(({ index }) => index === own)) return [[own, value]];
    // A type with exactly the object's fields, or a map, is no guess against a type that would add defaults.
    const choices = best.map(({ index, absent }, at): Choice => {
      const rivals = best
        .slice(at + 1)
        .filter((each) => (absent >= 1 || each.absent === absent) && mayAccept(typeAt(each.index), value));
      return [index, value, rivals.map((each) => each.index)];
    });
    return [...choices, ...wrapped];
  };
}

const isPhysical = (type: AvroType): boolean => 'extra' in type && !type.extra.has('logicalType');

/** False if a scalar field, such as an enum that tells the types apart, rules out a record. It saves an exception. */
const mayAccept = (type: AvroType, value: Record<string, unknown>): boolean =>
  type.type !== 'record' ||
  type.fields.every(({ name, type: field }) => {
    const isSimple =
      field.type === 'union' ? !isObject(value[name]) && field.branches.every(isPhysical) : isPhysical(field);
    return !isSimple || value[name] === undefined || fits(field, value[name]);
  });

/**
 * Scores how well a record or map type matches an object. A map ranks just below a record with exactly the
 * object's fields.
 */
function distance(type: AvroType, value: Record<string, unknown>): { dropped: number; absent: number } {
  if (type.type !== 'record') return { dropped: 0, absent: 0.5 };
  const absent = type.fields.filter(({ name }) => value[name] === undefined).length;
  return { dropped: unknownFields(type, value).length, absent };
}

export function unknownFields({ fields }: RecordType, value: Record<string, unknown>): string[] {
  // Report every key of a `Map` as unknown. The Avro writer reads a record's fields as object properties, so
  // it would see none of the `Map`'s entries.
  if (value instanceof Map) return [...value.keys()].map(String);
  const isKnown = (key: string, index: number) =>
    fields[index]?.name === key || fields.some(({ name }) => name === key);
  return Object.keys(value).filter((key, index) => value[key] !== undefined && !isKnown(key, index));
}

const isRich = (value: object): boolean =>
  value instanceof Date ||
  value instanceof Decimal ||
  value instanceof TimeValue ||
  value instanceof Interval;

/** Checks a value against a type without descending into nested values. `undefined` counts as null. */
export function fits(type: AvroType, value: unknown): boolean {
  switch (type.type) {
    case 'null':
      return value === null || value === undefined;
    case 'boolean':
      return typeof value === 'boolean';
    case 'int':
      return typeof value === 'number' && (value | 0) === value;
    case 'long':
      return isLong(value);
    case 'float':
    case 'double':
      return typeof value === 'number';
    case 'string':
      return typeof value === 'string';
    case 'enum':
      return typeof value === 'string' && type.symbols.includes(value);
    case 'bytes':
      return value instanceof Uint8Array;
    case 'fixed':
      return value instanceof Uint8Array && value.length === type.size;
    case 'array':
      return Array.isArray(value);
    case 'map':
      return isObject(value);
    case 'record':
      return (
        isObject(value) &&
        type.fields.every(
          (field) => field.name in value || field.default !== undefined || fits(field.type, undefined),
        )
      );
    case 'union':
      return type.branches.some((branch) => fits(branch, value));
  }
}

export const isLong = (value: unknown): value is number | bigint =>
  typeof value === 'bigint' ? BigInt.asIntN(64, value) === value : Number.isSafeInteger(value);

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);
