/**
 * Encodes the format-independent values of `src/values` as binary Avro. The caller has already validated each
 * value against its type, so nothing is checked here.
 */

import { Branch, type Fields, type Scalar, type Value } from '../../../values/value.ts';
import type { AvroType } from '../../registry/formats/avro/types.ts';
import type { Writer } from '../bytes.ts';
import { logicalTypeOf } from './logical-types.ts';
import { branchName } from './model.ts';

type Encode = Writer<Value>;

export function encoderOf(type: AvroType, known = new Map<AvroType, Encode>()): Encode {
  const encode = known.get(type) ?? (create(type, known) as Encode);
  const logical = logicalTypeOf(type);
  return logical ? (value, output, at) => encode(logical.toStored(value as Scalar), output, at) : encode;
}

function create(type: AvroType, known: Map<AvroType, Encode>): Writer<never> {
  switch (type.type) {
    case 'null':
      return (_, __, at) => at;
    case 'boolean':
      return (value: boolean, output, at) => output.byte(at, value ? 1 : 0);
    case 'int':
    case 'long':
      return (value: number | bigint, output, at) => output.long(at, value);
    case 'float':
      return (value: number, output, at) => output.float(at, value);
    case 'double':
      return (value: number, output, at) => output.double(at, value);
    case 'string':
      return (value: string, output, at) => output.text(at, value);
    case 'bytes':
      return (value: Uint8Array, output, at) => output.raw(output.long(at, value.length), value);
    case 'fixed':
      return (value: Uint8Array, output, at) => output.raw(at, value);
    case 'enum':
      return (value: string, output, at) => output.long(at, type.symbols.indexOf(value));
    case 'array': {
      const encode = encoderOf(type.items, known);
      return (items: readonly Value[], output, at) => {
        let end = items.length > 0 ? output.long(at, items.length) : at;
        for (const item of items) end = encode(item, output, end);
        return output.byte(end, 0);
      };
    }
    case 'map': {
      const encode = encoderOf(type.values, known);
      return (entries: Fields, output, at) => {
        let end = entries.size > 0 ? output.long(at, entries.size) : at;
        for (const [key, item] of entries) end = encode(item, output, output.text(end, key));
        return output.byte(end, 0);
      };
    }
    case 'record': {
      const fields: { readonly name: string; readonly encode: Encode }[] = [];
      const encodeRecord: Encode = (record, output, at) => {
        let end = at;
        for (const { name, encode } of fields)
          end = encode((record as Fields).get(name) as Value, output, end);
        return end;
      };
      // A record may be recursive, so cache its encoder before building those of its fields.
      known.set(type, encodeRecord);
      for (const field of type.fields)
        fields.push({ name: field.name, encode: encoderOf(field.type, known) });
      return encodeRecord;
    }
    case 'union': {
      const encoders = type.branches.map((branch) => encoderOf(branch, known));
      const names = type.branches.map(branchName);
      const only = names.findIndex((name) => name !== 'null');
      return (value: Value, output, at) => {
        const isNamed = value instanceof Branch;
        const index = isNamed ? names.indexOf(value.name) : value === null ? names.indexOf('null') : only;
        return (encoders[index] as Encode)(isNamed ? value.value : value, output, output.long(at, index));
      };
    }
  }
}
