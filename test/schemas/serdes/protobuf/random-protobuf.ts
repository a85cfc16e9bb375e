/** Random Protobuf schemas and messages, encoded by `@bufbuild/protobuf` independently of our codec. */

import { create, type DescField, type DescMessage, ScalarType, toBinary } from '@bufbuild/protobuf';
import { type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect';
import { FeatureSet_FieldPresence } from '@bufbuild/protobuf/wkt';
import * as fc from 'fast-check';
import { SchemaFile } from '../../../../src/schemas/serdes/protobuf/file.ts';
import { served } from './support.ts';

const KEYS = 'int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string'.split(
  ' ',
);
const BUILT_IN: Readonly<Record<string, readonly string[]>> = {
  'google/protobuf/any': ['google.protobuf.Any'],
  'google/protobuf/duration': ['google.protobuf.Duration'],
  'google/protobuf/empty': ['google.protobuf.Empty'],
  'google/protobuf/field_mask': ['google.protobuf.FieldMask'],
  'google/protobuf/struct': ['Struct', 'Value', 'ListValue'].map((name) => `google.protobuf.${name}`),
  'google/protobuf/timestamp': ['google.protobuf.Timestamp'],
  'google/protobuf/wrappers': ['Bool', 'Bytes', 'Float', 'String', 'UInt64'].map(
    (name) => `google.protobuf.${name}Value`,
  ),
  'google/type/date': ['google.type.Date'],
  'google/type/timeofday': ['google.type.TimeOfDay'],
  'confluent/type/decimal': ['confluent.type.Decimal'],
};
const TYPES = [
  ...KEYS,
  'float',
  'double',
  'bytes',
  'Status',
  'Outer',
  'Inner',
  ...Object.values(BUILT_IN).flat(),
];
const SYNTAXES = ['syntax = "proto2";', 'syntax = "proto3";', 'edition = "2023";'] as const;

const field = fc.record({
  type: fc.constantFrom(...TYPES),
  key: fc.constantFrom(...KEYS),
  form: fc.constantFrom('plain', 'optional', 'repeated', 'packed', 'map', 'oneof', 'group'),
});
type FieldPlan = typeof field extends fc.Arbitrary<infer Plan> ? Plan : never;

function messageOf(name: string, plans: readonly FieldPlan[], syntax: string): string {
  const [isTwo, isEdition] = [syntax === SYNTAXES[0], syntax === SYNTAXES[2]];
  const members: string[] = [];
  const fields = plans.map(({ type, key, form }, at) => {
    // The numbers descend, so that the order on the wire differs from that of the declaration.
    const rest = `field_${at} = ${300 - 37 * at}`;
    if (form === 'oneof') members.push(`${type} ${rest};`);
    if (form === 'oneof') return '';
    if (form === 'map') return `map<${key}, ${type}> ${rest};`;
    if (form === 'repeated') return `repeated ${type} ${rest};`;
    if (form === 'packed') return `repeated sint64 ${rest}${isEdition ? '' : ` [packed = ${isTwo}]`};`;
    if (form === 'group' && isTwo)
      return `optional group G${at} = ${300 - 37 * at} { required ${key} id = 1; }`;
    if (form === 'group' && isEdition) return `Inner ${rest} [features.message_encoding = DELIMITED];`;
    return `${isTwo || (form === 'optional' && !isEdition) ? 'optional ' : ''}${type} ${rest};`;
  });
  return `message ${name} { ${fields.join(' ')} ${members.length > 0 ? `oneof choice { ${members.join(' ')} }` : ''} }`;
}

const fields = fc.array(field, { minLength: 1, maxLength: 8 });

const source = fc
  .tuple(fc.constantFrom(...SYNTAXES), fields, fields)
  .map(([syntax, outer, inner]) =>
    [
      syntax,
      ...Object.keys(BUILT_IN).map((path) => `import "${path}.proto";`),
      messageOf('Outer', outer, syntax),
      messageOf('Inner', inner, syntax),
      'enum Status { NEW = 0; PAID = 1; LOST = -1; }',
    ].join('\n'),
  );

/** Small numbers make valid dates, times and decimals; the others reach the limits. */
const integer = (bits: number, isUnsigned: boolean): fc.Arbitrary<bigint> => {
  const min = isUnsigned ? 0n : -(2n ** BigInt(bits - 1));
  return fc.oneof(fc.bigInt(0n, 12n), fc.bigInt(min, min + 2n ** BigInt(bits) - 1n));
};

function scalar(type: ScalarType, isJson: boolean): fc.Arbitrary<unknown> {
  const name = ScalarType[type];
  const range = { noNaN: isJson, noDefaultInfinity: isJson };
  if (name === 'FLOAT') return fc.float(range);
  if (name === 'DOUBLE') return fc.double(range);
  if (name === 'BOOL') return fc.boolean();
  if (name === 'BYTES') return fc.uint8Array();
  if (name === 'STRING')
    return fc.oneof(fc.constantFrom('', 'a_b', 'a,b', '7', '__proto__'), fc.string({ unit: 'binary' }));
  const isUnsigned = /^(U|F)/.test(name);
  return name.endsWith('64') ? integer(64, isUnsigned) : integer(32, isUnsigned).map(Number);
}

const DEPTH_MAX = 3;

function message(desc: DescMessage, depth: number): fc.Arbitrary<ReflectMessage> {
  // A Value without a member, or with NaN, has no JSON form.
  const isJson = desc.typeName === 'google.protobuf.Value';
  const item = (each: DescField): fc.Arbitrary<unknown> => {
    // Deferred, because messages contain themselves.
    if (each.message) return fc.constant(each.message).chain((inner) => message(inner, depth + 1));
    if (!each.enum) return scalar(each.scalar, isJson);
    return fc.constantFrom(
      ...each.enum.values.map(({ number }) => number),
      ...(each.enum.open && !isJson ? [7] : []),
    );
  };
  const setting = (each: DescField): fc.Arbitrary<(target: ReflectMessage) => unknown> => {
    const some = { maxLength: 2 };
    if (each.fieldKind === 'list')
      return fc
        .array(item(each), some)
        .map((items) => (target) => items.map((one) => target.get(each).add(one)));
    if (each.fieldKind !== 'map') return item(each).map((value) => (target) => target.set(each, value));
    return fc
      .array(fc.tuple(scalar(each.mapKey, false), item(each)), some)
      .map((entries) => (target) => entries.map(([key, value]) => target.get(each).set(key, value)));
  };
  const settings = desc.fields
    .filter((each) => depth < DEPTH_MAX || !each.message)
    .map((each, at) => {
      const isNeeded = each.presence === FeatureSet_FieldPresence.LEGACY_REQUIRED || (isJson && at === 0);
      return isNeeded ? setting(each) : fc.option(setting(each), { freq: isJson ? 2 : 5 });
    });
  return fc.tuple(...settings).map((all) => {
    const target = reflect(desc, create(desc));
    for (const set of all) set?.(target);
    return target;
  });
}

export interface RandomProtobuf {
  /** A .proto file whose first message is the type of the payloads. */
  readonly source: string;
  readonly payloads: readonly Uint8Array[];
}

export const randomProtobuf: fc.Arbitrary<RandomProtobuf> = source.chain((text) => {
  const { desc } = new SchemaFile(served(text)).message(undefined);
  const payload = message(desc, 0).map((each) => toBinary(desc, each.message));
  return fc.array(payload, { minLength: 5, maxLength: 5 }).map((payloads) => ({ source: text, payloads }));
});
