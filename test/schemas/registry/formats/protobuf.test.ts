import * as fc from 'fast-check';
import protobufjs from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { describe, expect, test } from 'vitest';
import { InvalidSchema, type ReferencedText } from '../../../../src/schemas/registry/formats/format.ts';
import { protobuf } from '../../../../src/schemas/registry/formats/protobuf/index.ts';

const MONEY = [{ name: 'money.proto', schema: 'syntax = "proto3";' }];
const canonical = (text: string, references: readonly ReferencedText[] = MONEY) =>
  protobuf.canonical(protobuf.parse(text, references));
const normalized = (text: string) => protobuf.normalized(protobuf.parse(text, MONEY));
const serialized = (text: string) => protobuf.serialized?.(protobuf.parse(text, MONEY)) ?? '';

const ORDER = `syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import public "money.proto";

option java_package = "org.shop";

message Order {
  reserved 2, 4 to 6;
  reserved "old";

  option deprecated = true;

  string id = 1;
  optional int32 count = 3 [
    deprecated = true,
    json_name = "n"
  ];
  map<string, google.protobuf.Timestamp> times = 7;
  repeated State states = 8 [packed = false];

  oneof payment {
    Card card = 9;
    bytes token = 10;
  }

  message Card {
    string number = 1;
  }
  enum State {
    NEW = 0;
    SENT = 1;
  }
}
enum Colour {
  RED = 0;
}

service Orders {
  rpc Place (Order) returns (stream Order) {
    option idempotency_level = IDEMPOTENT;
  }
  rpc Cancel (Order) returns (Order);
}
`;

describe('the text of a Protobuf schema', () => {
  test('has one layout, whatever the white space and the comments', () => {
    const squeezed = ORDER.replace(/\s+/g, ' ').replaceAll('; ', ';');
    expect(canonical(squeezed)).toBe(ORDER);
    expect(canonical(`// first\n${ORDER.replaceAll(' {\n', ' /* here */ {\n // there\n')}`)).toBe(ORDER);
  });

  test('keeps messages in their order, and puts enums after them', () => {
    expect(canonical('enum E { X = 0; } message B {} message A {}')).toBe(
      '\nmessage B {}\nmessage A {}\nenum E {\n  X = 0;\n}\n',
    );
  });

  test('keeps a nested message ahead of a map, whose entry would otherwise take its index', () => {
    const text = `syntax = "proto3";

message M {
  message A {}
  map<string, A> m = 1;
  message B {}
}
`;
    expect(canonical(text)).toBe(text);
    expect(canonical(serialized(text))).toBe(text.replace(' A>', ' .M.A>'));
  });

  test('reads octal and negative hexadecimal numbers as protoc does', () => {
    const text = canonical('message M { optional int32 a = 010; } enum E { A = -0x10; }');
    expect(text).toMatch(/a = 8;.*A = -16;/s);
  });

  test('keeps options of any kind', () => {
    const option = 'option (shop.rule) = { id: "a ; , }", sizes: [1, 2], inner { on: true } };';
    const field = 'int32 a = 1 [(shop.limit).max = -1.5];';
    expect(canonical(`syntax = "proto3"; ${option} message M { ${field} }`)).toBe(
      `syntax = "proto3";\n\n${option}\n\nmessage M {\n  ${field}\n}\n`,
    );
  });

  test('keeps the names of fields that are keywords too', () => {
    const fields =
      'optional string message = 1; optional string option = 2; optional int32 reserved = 3; repeated string optional = 4;';
    expect(canonical(`syntax = "proto2"; message M { ${fields} }`).replace(/\s+/g, ' ')).toBe(
      `syntax = "proto2"; message M { ${fields} } `,
    );
  });

  test('is the same for schemas that differ in order and in the length of names, once normalized', () => {
    const one =
      'syntax = "proto3"; package a; message M { N n = 2; map<string, N> m = 1; message N {} reserved 9, 8; }';
    const other =
      'syntax = "proto3"; package a; message M { map<string, M.N> m = 1; .a.M.N n = 2; message N {} reserved 8; reserved 9; }';
    expect(canonical(one)).not.toBe(canonical(other));
    expect(normalized(one)).toBe(normalized(other));
    expect(normalized(normalized(one))).toBe(normalized(one));
  });
});

describe('the binary form', () => {
  test('is equivalent to the text', () => {
    expect(normalized(serialized(ORDER))).toBe(normalized(ORDER));
    const two = `syntax = "proto2"; message M { required int32 a = 1 [default = 5]; optional group G = 2 { optional string b = 1 [default = "x"]; }
      extensions 100 to max; } extend M { optional int32 e = 100; }`;
    expect(normalized(serialized(two))).toBe(normalized(two));
    const edition = 'edition = "2023"; message M { int32 a = 1; }';
    expect(normalized(serialized(edition))).toBe(normalized(edition));
  });

  test.each([
    'syntax = "proto3"; message M { reserved "line1", "b"; int32 a = 1; }',
    'edition = "2023"; message M { reserved line1, b; int32 a = 1; }',
  ])('keeps reserved names that contain digits: %s', (text) => {
    expect(normalized(serialized(text))).toBe(normalized(text));
  });

  test('keeps the option imports and the visibility of edition 2024', () => {
    const text =
      'edition = "2024"; import option "rules.proto"; local message M { export enum E { A = 0; } } ';
    expect(canonical(serialized(text)).replace(/\s+/g, ' ')).toBe(text);
  });

  test('keeps the features of editions', () => {
    const text = `edition = "2023"; option features = { field_presence: IMPLICIT };
      message M { M m = 1 [features.message_encoding = DELIMITED]; }`;
    const back = canonical(serialized(text));
    expect(back).toContain('option features.field_presence = IMPLICIT;');
    expect(back).toContain('[features.message_encoding = DELIMITED]');
  });

  test('keeps the tags by which clients encrypt', () => {
    const meta = '{ doc: "a \\"name\\"" params { key: "k" value: "v" } tags: "PII" tags: "X" }';
    const text = `syntax = "proto3"; message M { option (confluent.message_meta).doc = "m"; string a = 1 [(confluent.field_meta) = ${meta}]; }`;
    const back = canonical(serialized(text));
    expect(back).toContain(`string a = 1 [(confluent.field_meta) = ${meta}];`);
    expect(back).toContain('option (confluent.message_meta) = { doc: "m" };');
    expect(serialized(back)).toBe(serialized(text));
  });

  test('is read by another implementation', () => {
    const text = ORDER.replace('google.protobuf.Timestamp', 'Card');
    const file = descriptor.FileDescriptorProto.decode(Buffer.from(serialized(text), 'base64'));
    const root = protobufjs.Root.fromDescriptor({ file: [file as object] });
    const { card, states, times } = root.lookupType('shop.Order').fields;
    expect(card).toMatchObject({ id: 9, type: '.shop.Order.Card' });
    expect(states?.resolve().resolvedType).toBeInstanceOf(protobufjs.Enum);
    expect(times).toMatchObject({ map: true, keyType: 'string' });
  });

  test('may refer to others in binary form', () => {
    const money = {
      name: 'money.proto',
      schema: serialized('syntax = "proto3"; package shop; message Money { int32 cents = 1; }'),
    };
    const file = 'syntax = "proto3"; package shop; import "money.proto"; message M { Money price = 1; }';
    const parsed = protobuf.parse(file, [money]);
    expect(protobuf.canonical(protobuf.parse(protobuf.serialized?.(parsed) ?? '', [money]))).toContain(
      '.shop.Money price = 1;',
    );
  });
});

describe('an invalid Protobuf schema is rejected', () => {
  test.each([
    ['a missing brace', 'message M { int32 a = 1;', /^not Protobuf: /],
    ['an unknown word', 'mesage M {}', /^not Protobuf: illegal token 'mesage'/],
    [
      'an unknown type',
      'syntax = "proto3"; package p; message M { Address a = 1; }',
      'p.M.a: the type Address is defined neither here nor in a reference',
    ],
    ['an unknown import', 'import "a.proto";', 'the import "a.proto" is neither built in nor a reference'],
    ['a misspelt built-in file', 'import "google/protobuf/timestamps.proto";', 'is neither built in'],
    [
      'a misspelt built-in type',
      'import "google/protobuf/timestamp.proto"; message M { optional google.protobuf.TimeStamp a = 1; }',
      'M.a: the type google.protobuf.TimeStamp is defined neither',
    ],
    [
      'a type whose file is not imported',
      'message M { optional google.type.Date a = 1; }',
      'add import "google/type/date.proto";',
    ],
    ['an unknown type in a service', 'message M {} service S { rpc Do (M) returns (N); }', 'Do: the type N'],
    ['an extension of an unknown type', 'extend N { optional int32 a = 1; }', 'extend: the type N'],
    [
      'a number twice',
      'syntax = "proto3"; message M { int32 a = 1; int32 b = 1; }',
      /^not Protobuf: duplicate id 1/,
    ],
    ['other base64', 'aGVsbG8gd29ybGQ=', /^neither Protobuf nor a FileDescriptorProto in base64/],
    [
      'messages too deep',
      `${'message M { '.repeat(5_000)}${'}'.repeat(5_000)}`,
      'nested deeper than 100 levels',
    ],
    [
      'options too deep',
      `option (a) = ${'{ a: '.repeat(5_000)}1${'}'.repeat(5_000)};`,
      'nested deeper than 100 levels',
    ],
    [
      'too many fields',
      `message M { ${Array.from({ length: 3_001 }, (_, at) => `oneof o${at} { int32 a${at} = ${at + 1}; }`).join(' ')} }`,
      'M has more than 3000 fields',
    ],
    ['a text too long', `// ${'x'.repeat(1_000_000)}`, /the limit is 1000000$/],
  ])('for %s', (_, text, message) => {
    expect(() => protobuf.parse(text, [])).toThrow(InvalidSchema);
    expect(() => protobuf.parse(text, [])).toThrow(message);
  });

  test('unless an import or a type was missing when it was stored', () => {
    const file = 'syntax = "proto3"; import "a.proto"; message M { Address a = 1; }';
    const stored = protobuf.parse(file, [], 'stored');
    expect(protobuf.incompatibilities(stored, stored)).toEqual([]);
  });
});

test('a type is visible through public imports only', () => {
  const file = 'import "b.proto"; message M { optional A a = 1; }';
  const through = (kind: string) => () =>
    protobuf.parse(file, [
      { name: 'a.proto', schema: 'message A {}' },
      { name: 'b.proto', schema: `import ${kind} "a.proto";` },
    ]);
  expect(through('public')).not.toThrow();
  expect(through('')).toThrow('add import "a.proto";');
});

test('comparing recursive messages terminates, however they are imported', () => {
  const node = (type: string) => ({
    name: 'node.proto',
    schema: `syntax = "proto3"; package tree; message Node { Node left = 1; Node right = 2; ${type} value = 3; }`,
  });
  const file = 'syntax = "proto3"; import "node.proto"; message M { tree.Node root = 1; }';
  const [reader, writer] = [protobuf.parse(file, [node('string')]), protobuf.parse(file, [node('int32')])];
  expect(protobuf.incompatibilities(reader, writer)).toEqual([
    'M.root.value: int32 cannot be read as string',
  ]);
});

const INTEGERS = [
  'int32',
  'int64',
  'uint32',
  'uint64',
  'sint32',
  'sint64',
  'fixed32',
  'sfixed32',
  'fixed64',
  'sfixed64',
];
const SCALARS = [...INTEGERS, 'bool', 'float', 'double', 'string', 'bytes'];

test('another implementation reads the same values with schemas reported as compatible', async () => {
  const field = fc.tuple(
    fc.constantFrom(...SCALARS),
    fc.constantFrom(...SCALARS),
    fc.boolean(),
    fc.boolean(),
  );
  let readable = 0;
  await fc.assert(
    fc.property(fc.array(field, { minLength: 1, maxLength: 3 }), fc.constantFrom(0, 1), (fields, value) => {
      const side = (index: 0 | 1) =>
        `syntax = "proto3"; message M { ${fields
          .map((each, at) => ({
            type: each[2] ? each[0] : each[index],
            number: at + 1,
            isThere: index === 1 || each[3],
          }))
          .map(({ type, number, isThere }) => (isThere ? `${type} f${number} = ${number};` : ''))
          .join(' ')} }`;
      const [first, second] = [side(0), side(1)];
      if (protobuf.incompatibilities(protobuf.parse(first, []), protobuf.parse(second, [])).length > 0)
        return;
      readable++;
      const [reader, writer] = [first, second].map((text) => protobufjs.parse(text).root.lookupType('M'));
      if (!reader || !writer) throw new Error('no message M');
      const written = Object.fromEntries(
        writer.fieldsArray.map(({ name, type }) => [
          name,
          type === 'string'
            ? String(value)
            : type === 'bytes'
              ? Buffer.from(String(value))
              : type === 'bool'
                ? value === 1
                : value,
        ]),
      );
      const read = reader.toObject(reader.decode(writer.encode(written).finish()), {
        defaults: true,
        longs: Number,
      });
      const plain = (each: unknown) =>
        Number(each instanceof Uint8Array ? Buffer.from(each).toString() : each);
      for (const each of Object.values(read)) expect(plain(each)).toBe(value);
    }),
    { numRuns: 500 },
  );
  expect(readable).toBeGreaterThan(100);
});
