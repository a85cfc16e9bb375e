/** Avro schemas and values, judged by avsc. */

import avsc from 'avsc';
import { expect } from 'vitest';
import {
  declaredDefault,
  fieldsIn,
  fullName,
  hasChanged,
  type RecordType,
  type Shape,
  SYMBOLS,
  shaped,
  type Type,
  typesIn,
  type Version,
} from '../model.ts';
import type { Template } from '../objects.ts';
import type { Format, Schema } from './format.ts';

const STATUS = 'shop.Status';

function schemaOf(type: Type, version: Version, defined = new Set<string>()): unknown {
  const inner = (of: Type) => schemaOf(of, version, defined);
  const named = (name: string, define: () => object) =>
    defined.has(name) ? name : defined.add(name) && { name, ...define() };
  switch (type.kind) {
    case 'scalar': {
      const scalar = type.types[version];
      if (scalar === 'enum') return named(STATUS, () => ({ type: 'enum', symbols: SYMBOLS }));
      return scalar === 'timestamp' ? { type: 'long', logicalType: 'timestamp-millis' } : scalar;
    }
    case 'list':
      return { type: 'array', items: inner(type.of) };
    case 'map':
      return { type: 'map', values: inner(type.of) };
    case 'optional':
      return ['null', inner(type.of)].flat();
    case 'union':
      return type.branches.map(inner);
    case 'record':
      return named(fullName(type), () => ({
        type: 'record',
        fields: fieldsIn(type, version).map((field) => ({
          name: field.names[version],
          type: inner(field.type),
          ...(hasChanged(field) && {
            default: shaped(field.type, declaredDefault(field.type, version), version, IN_SCHEMA),
            ...(version === 1 && field.names[0] && { aliases: [field.names[0]] }),
          }),
        })),
      }));
  }
}

const IN_SCHEMA: Shape = {
  scalar(type, value) {
    if (type === 'bytes') return String.fromCharCode(...(value as Uint8Array));
    return type === 'long' || type === 'timestamp' ? Number(value) : DECODED.scalar(type, value);
  },
};

const DECODED: Shape = {
  scalar(type, value) {
    if (type === 'enum') return SYMBOLS[value as number];
    return type === 'long' && Number.isSafeInteger(Number(value)) ? Number(value) : value;
  },
};

const IN_AVSC: Shape = {
  scalar(type, value) {
    if (type === 'timestamp') return BigInt(Number(value));
    return type === 'enum' ? SYMBOLS[value as number] : value;
  },
  branch: (_, branch, record) => ({ [fullName(branch)]: record }),
  present(type, value) {
    if (type.kind === 'union') return value;
    if (type.kind === 'record') return { [fullName(type)]: value };
    // The name of a promoted type depends on the version, and an optional value has only one branch to be in.
    return { present: value };
  },
};

/** Removes the classes of avsc, and the names of the branches that are not records. */
function fromAvsc(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (Array.isArray(value)) return value.map(fromAvsc);
  const isUnnamed = (key: string) => 'unwrap' in value && (key === STATUS || !key.includes('.'));
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [isUnnamed(key) ? 'present' : key, fromAvsc(item)]),
  );
}

const BIGINT_LONG = avsc.types.LongType.__with({
  fromBuffer: (buffer: Buffer) => buffer.readBigInt64LE(),
  toBuffer: (value: bigint) => Buffer.from(BigInt64Array.of(value).buffer),
  fromJSON: BigInt,
  toJSON: Number,
  isValid: (value: unknown) => typeof value === 'bigint',
  compare: (a: bigint, b: bigint) => Number(a > b) - Number(a < b),
});

const libraryTypes = new WeakMap<Schema, Map<Type, avsc.Type>>();

function libraryType(schema: Schema, root: Type): avsc.Type {
  const known = libraryTypes.get(schema) ?? new Map<Type, avsc.Type>();
  const type =
    known.get(root) ??
    avsc.Type.forSchema(schemaOf(root, schema.version) as avsc.Schema, {
      wrapUnions: true,
      typeHook: (each) =>
        ((each as { type?: unknown }).type ?? each) === 'long' && !Object.hasOwn(Object(each), 'name')
          ? BIGINT_LONG
          : undefined,
    });
  libraryTypes.set(schema, known.set(root, type));
  return type;
}

const rootOf = ({ events, layout }: Schema, type: RecordType): Type => (layout === 'union' ? events : type);

export const avro: Format = {
  title: /avro/i,
  hasSubjectPerType: true,
  rules: {
    promotions: ['int long', 'int double', 'float double', 'string bytes'],
    // Only the successor has the alias.
    followsRenames: [1],
    keepsUnknown: [],
    canNest: (outer, inner) => outer !== 'optional' || inner !== 'optional',
    absent: declaredDefault,
    canNarrow: () => false,
  },
  options({ events, layout, version }) {
    const each = events.branches.map((branch) => schemaOf(branch, version));
    if (layout === 'several') return { schemas: each };
    return { schema: layout === 'union' ? schemaOf(events, version) : each[0] };
  },
  registered: (schema, type) => ({ schema: JSON.stringify(schemaOf(rootOf(schema, type), schema.version)) }),
  given({ events, layout, version }, value, { naming }) {
    let isAmbiguous = false;
    const template = shaped(layout === 'single' ? value.type : events, value, version, {
      scalar: DECODED.scalar,
      map: ($map): Template => ({ $map }),
      record: (_, $record): Template => ({ $record }),
      branch(union, branch, record) {
        if (naming === 'unnamed') {
          isAmbiguous ||= union.isAmbiguous;
          return record;
        }
        const canWrap = union !== events || layout === 'union';
        if (naming === 'inline' && canWrap) return { [fullName(branch)]: record };
        return { ...(record as Template), mark: fullName(branch) };
      },
    });
    return { template, isAmbiguous };
  },
  expectDecoded({ version }, value, decoded, where) {
    expect(decoded, where).toStrictEqual(shaped(value.type, value, version, DECODED));
  },
  expectEncoded(schema, value, payload, where) {
    const root = rootOf(schema, value.type);
    const read = fromAvsc(libraryType(schema, root).fromBuffer(payload));
    expect(read, where).toStrictEqual(shaped(root, value, schema.version, IN_AVSC));
  },
  // Avro resolves schemas, so a widened number may also fail a record that has no value of that type.
  mayRejectSuccessor: (type) =>
    typesIn(type).some(
      (each) => each.kind === 'scalar' && each.types[0] !== each.types[1] && each.types[1] !== 'bytes',
    ),
};
