/** Protobuf schemas and values, judged by protobufjs. A union is a message with one `oneof`. */

import protobufjs from 'protobufjs';
import { expect } from 'vitest';
import type { Scalar, ScalarValue } from '../cases.ts';
import {
  fullName,
  NAMESPACE,
  type RecordType,
  type Shape,
  SYMBOLS,
  shaped,
  type Type,
  typesIn,
  type UnionType,
} from '../model.ts';
import type { Template } from '../objects.ts';
import type { Format, Schema } from './format.ts';

const TIMESTAMP = 'google.protobuf.Timestamp';

/** The name and the default of each scalar. */
const SCALARS: Readonly<Record<Scalar, readonly [string, ScalarValue | null]>> = {
  int: ['int32', 0],
  boolean: ['bool', false],
  long: ['int64', 0n],
  float: ['float', 0],
  double: ['double', 0],
  string: ['string', ''],
  bytes: ['bytes', new Uint8Array(0)],
  timestamp: [TIMESTAMP, null],
  enum: ['Status', 0],
};

const caseOf = (union: UnionType, branch: RecordType) => `case${union.branches.indexOf(branch)}`;

/** Returns a .proto file that starts with the events. With `hasUnknown`, it also has the fields of the other version. */
function sourceOf({ events, version }: Schema, hasUnknown = false): string {
  const nameOf = (type: Type): string => {
    if (type.kind === 'scalar') return SCALARS[type.types[version]][0];
    if (type.kind === 'record' || type.kind === 'union') return type.name;
    if (type.kind === 'map') return `map<string, ${nameOf(type.of)}>`;
    return `${type.kind === 'list' ? 'repeated' : 'optional'} ${nameOf(type.of)}`;
  };
  const messageOf = (type: Type): string[] => {
    if (type.kind === 'union') {
      const cases = type.branches.map((each, index) => `${each.name} ${caseOf(type, each)} = ${index + 1};`);
      return [`message ${type.name} { oneof choice { ${cases.join(' ')} } }`];
    }
    if (type.kind !== 'record') return [];
    const fields = type.fields.flatMap(({ names, type: of }, index) => {
      const name = names[version] ?? (hasUnknown ? names[1 - version] : undefined);
      return name === undefined ? [] : `${nameOf(of)} ${name} = ${index + 1};`;
    });
    return [`message ${type.name} { ${fields.join(' ')} }`];
  };
  return [
    `syntax = "proto3"; package ${NAMESPACE}; import "google/protobuf/timestamp.proto";`,
    ...[...new Set([...events.branches, ...events.branches.flatMap(typesIn)])].flatMap(messageOf),
    `enum Status { ${SYMBOLS.map((symbol, index) => `${symbol} = ${index};`).join(' ')} }`,
  ].join('\n');
}

function timestampOf(date: ScalarValue): { seconds: bigint; nanos: number } {
  const seconds = Math.floor(Number(date) / 1_000);
  return { seconds: BigInt(seconds), nanos: (Number(date) - seconds * 1_000) * 1_000_000 };
}

const DECODED: Shape = {
  scalar: (type, value) => (type === 'timestamp' ? { $typeName: TIMESTAMP, ...timestampOf(value) } : value),
  record: (type, properties) => ({ $typeName: fullName(type), ...properties }),
  branch: (union, branch, value) => ({
    $typeName: fullName(union),
    choice: { case: caseOf(union, branch), value },
  }),
  omitsNull: true,
  omitsUnknown: true,
};

const IN_PROTOBUFJS: Shape = {
  scalar(type, value) {
    if (type === 'timestamp') return { ...timestampOf(value), seconds: String(timestampOf(value).seconds) };
    return type === 'long' ? String(value) : value;
  },
  branch: (union, branch, value) => ({ [caseOf(union, branch)]: value }),
  omitsNull: true,
};

/** The content of `$unknown` is checked in the bytes of the forwarded record. */
function withoutUnknown(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map(withoutUnknown);
  const known = Object.entries(value).filter(([key]) => key !== '$unknown');
  return Object.fromEntries(known.map(([key, item]) => [key, withoutUnknown(item)]));
}

const libraryRoots = new WeakMap<Schema, protobufjs.Root>();

function libraryType(schema: Schema, type: RecordType): protobufjs.Type {
  const builtIn = () =>
    protobufjs.Root.fromJSON(protobufjs.common.get('google/protobuf/timestamp.proto') ?? {});
  const root = libraryRoots.get(schema) ?? protobufjs.parse(sourceOf(schema, true), builtIn()).root;
  libraryRoots.set(schema, root);
  return root.lookupType(fullName(type));
}

export const protobuf: Format = {
  title: /protobuf/i,
  hasSubjectPerType: false,
  rules: {
    promotions: ['int long', 'string bytes'],
    followsRenames: [0, 1],
    keepsUnknown: [0, 1],
    canNest: (_, inner) => inner === 'scalar' || inner === 'record' || inner === 'union',
    absent(type, version) {
      if (type.kind === 'scalar') return SCALARS[type.types[version]][1];
      return type.kind === 'list' || type.kind === 'map' ? [] : null;
    },
    canNarrow: (value) => BigInt.asIntN(32, value as bigint) === value,
  },
  options(schema) {
    const messages = schema.events.branches.map(fullName);
    return {
      schema: sourceOf(schema),
      ...(schema.layout === 'single' ? { message: messages[0] } : { messages }),
    };
  },
  registered: (schema) => ({ schema: sourceOf(schema), schemaType: 'PROTOBUF' }),
  given({ events, layout, version }, value, { naming, style }) {
    const record = shaped(value.type, value, version, {
      scalar: (_, scalar) => scalar,
      map: ($map): Template => ({ $map }),
      record: (_, $record): Template => ({ $record }),
      branch: (union, branch, chosen) => ({ choice: { case: caseOf(union, branch), value: chosen } }),
      omitsNull: true,
    }) as { $record: object };
    if (layout === 'single') return { template: record, isAmbiguous: false };
    // No field is required, and a getter that a message lacks is not an unknown field, so such an instance fits all.
    if (naming === 'unnamed')
      return { template: record, isAmbiguous: events.isAmbiguous || style === 'getters' };
    const name = fullName(value.type);
    // `$typeName` denotes a message of `@bufbuild/protobuf`, whose inherited properties are unset fields.
    const isInline = naming === 'inline' && style !== 'getters';
    const template = isInline
      ? { $record: { $typeName: name, ...record.$record } }
      : { ...record, mark: name };
    return { template, isAmbiguous: false };
  },
  expectDecoded({ version }, value, decoded, where) {
    expect(withoutUnknown(decoded), where).toStrictEqual(shaped(value.type, value, version, DECODED));
  },
  expectEncoded(schema, value, payload, where) {
    const index = schema.events.branches.indexOf(value.type);
    const indexes = index === 0 ? [0] : [2, 2 * index];
    expect([...payload.subarray(0, indexes.length)], `${where}: message indexes`).toStrictEqual(indexes);
    const type = libraryType(schema, value.type);
    const plain = (message: protobufjs.Message) =>
      type.toObject(message, { longs: String, bytes: String, defaults: true });
    const expected = type.fromObject(shaped(value.type, value, schema.version, IN_PROTOBUFJS) as object);
    expect(plain(type.decode(payload.subarray(indexes.length))), where).toStrictEqual(plain(expected));
  },
};
