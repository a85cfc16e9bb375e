/** Converts the JSON defaults of Avro fields to values (Avro 1.12, "Complex Types"). */

import { rememberBranch } from '../../../core/platform/record-names.ts';
import { compactInteger } from '../../../values/numbers.ts';
import type { AvroType, UnionType } from '../../registry/formats/avro/types.ts';
import { isArray, isNumber, isObject, type Json } from '../../registry/formats/json.ts';
import { richValue } from './rich-values.ts';

/**
 * Returns the union branch that a field's default value belongs to, which is the first branch that the value
 * matches.
 */
export const branchOfDefault = ({ branches }: UnionType, json: Json): AvroType | undefined =>
  branches.find((branch) => matches(branch, json)) ?? branches[0];

function matches(type: AvroType, json: Json): boolean {
  if (json === null) return type.type === 'null';
  if (typeof json === 'boolean') return type.type === 'boolean';
  if (typeof json === 'string') {
    if (type.type === 'enum') return type.symbols.includes(json);
    return type.type === 'fixed' ? json.length === type.size : ['string', 'bytes'].includes(type.type);
  }
  if (isNumber(json)) {
    if (type.type !== 'int' && type.type !== 'long') return type.type === 'float' || type.type === 'double';
    return (
      isInteger(json.digits) && (type.type === 'long' || (Number(json.digits) | 0) === Number(json.digits))
    );
  }
  if (!isObject(json)) return type.type === 'array';
  if (type.type !== 'record') return type.type === 'map';
  return type.fields.every((field) => json.has(field.name) || field.default !== undefined);
}

const isInteger = (digits: string): boolean => /^-?\d{1,20}$/.test(digits);

/** Converts a scalar default to its underlying Avro type, ignoring logical types. */
export function scalarDefault(
  type: AvroType,
  json: Json,
): null | boolean | number | bigint | string | Uint8Array {
  if (isArray(json) || isObject(json)) return null;
  if (isNumber(json))
    return type.type === 'long' && isInteger(json.digits)
      ? compactInteger(BigInt(json.digits))
      : Number(json.digits);
  if (typeof json !== 'string') return json;
  // A float or double default may be a string, because JSON numbers cannot express NaN or the infinities.
  if (type.type === 'float' || type.type === 'double') return Number(json);
  // In a default for `bytes` or `fixed`, each character encodes one byte.
  const isBytes = type.type === 'bytes' || type.type === 'fixed';
  return isBytes ? Uint8Array.from(json, (character) => character.charCodeAt(0)) : json;
}

/** Converts a default to the plain JavaScript value that the deserializer returns. */
export function plainDefault(type: AvroType, json: Json, logicalTypes: boolean): unknown {
  const of = (each: AvroType, item: Json): unknown => plainDefault(each, item, logicalTypes);
  if (type.type === 'union') {
    const branch = branchOfDefault(type, json);
    return branch && rememberBranch(of(branch, json), 'name' in branch ? branch.name : branch.type);
  }
  if (isArray(json)) return type.type === 'array' ? json.map((item) => of(type.items, item)) : [];
  if (!isObject(json)) {
    const rich = logicalTypes && json !== null ? richValue(type) : undefined;
    return rich ? rich(scalarDefault(type, json)) : scalarDefault(type, json);
  }
  if (type.type === 'map')
    return Object.fromEntries([...json].map(([key, item]) => [key, of(type.values, item)]));
  if (type.type !== 'record') return undefined;
  return Object.fromEntries(
    type.fields.map(({ name, type: each, default: defaultValue = null }) => [
      name,
      of(each, json.has(name) ? (json.get(name) as Json) : defaultValue),
    ]),
  );
}
