/** Maps Avro types to the format-independent types defined in `src/values`. */

import { shortestFloat32 } from '../../../values/numbers.ts';
import type { Field, Type } from '../../../values/type.ts';
import { Branch, type Value } from '../../../values/value.ts';
import type { Field as AvroField, AvroType } from '../../registry/formats/avro/types.ts';
import { isArray, isObject, type Json } from '../../registry/formats/json.ts';
import { branchOfDefault, scalarDefault } from './defaults.ts';
import { logicalTypeOf, type Stored } from './logical-types.ts';

/** The name of a union's branch in Avro's JSON encoding. */
export const branchName = (type: AvroType): string => ('name' in type ? type.name : type.type);

const known = new WeakMap<AvroType, Type>();

export function modelOf(avro: AvroType): Type {
  const type = known.get(avro) ?? logicalTypeOf(avro)?.type ?? create(avro);
  known.set(avro, type);
  return type;
}

function create(avro: AvroType): Type {
  switch (avro.type) {
    case 'int':
    case 'long':
      return { kind: 'integer', bits: avro.type === 'int' ? 32 : 64 };
    case 'float':
    case 'double':
      return { kind: 'float', bits: avro.type === 'float' ? 32 : 64 };
    case 'fixed':
      return { kind: 'bytes', size: avro.size };
    case 'enum':
      return { kind: 'enum', symbols: avro.symbols };
    case 'array':
      return { kind: 'array', items: modelOf(avro.items) };
    case 'map':
      return { kind: 'map', values: modelOf(avro.values) };
    case 'union': {
      const branches = avro.branches.map((branch) => ({ name: branchName(branch), type: modelOf(branch) }));
      return { kind: 'union', branches, isTagged: true };
    }
    case 'record': {
      // A record may be recursive, so cache its type before converting its fields.
      const fields: Field[] = [];
      const record: Type = { kind: 'record', name: avro.name, fields };
      known.set(avro, record);
      for (const field of avro.fields) fields.push(fieldOf(field));
      return record;
    }
    default:
      return { kind: avro.type };
  }
}

function fieldOf({ name, aliases, type, default: json }: AvroField): Field {
  const field = { name, aliases, type: modelOf(type) };
  return json === undefined ? field : { ...field, default: defaultOf(type, json) };
}

/**
 * Converts the JSON default of an Avro field to a value. A default that does not match its type is not
 * rejected here, but when a record uses it.
 */
function defaultOf(avro: AvroType, json: Json): Value {
  if (json === null) return null;
  if (avro.type === 'union') {
    const branch = branchOfDefault(avro, json);
    return branch ? new Branch(branchName(branch), defaultOf(branch, json)) : null;
  }
  if (isArray(json)) return json.map((item) => defaultOf(avro.type === 'array' ? avro.items : avro, item));
  if (isObject(json)) {
    if (avro.type === 'map')
      return new Map([...json].map(([key, item]) => [key, defaultOf(avro.values, item)]));
    const given = avro.type === 'record' ? avro.fields.filter(({ name }) => json.has(name)) : [];
    return new Map(given.map(({ name, type }) => [name, defaultOf(type, json.get(name) ?? null)]));
  }
  const stored = scalarDefault(avro, json);
  if (avro.type === 'float' && typeof stored === 'number') return shortestFloat32(stored);
  try {
    return logicalTypeOf(avro)?.fromStored(stored as Stored) ?? stored;
  } catch {
    return stored;
  }
}
