import avsc from 'avsc';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { avro } from '../../../../src/schemas/registry/formats/avro/index.ts';
import { InvalidSchema, type ReferencedText } from '../../../../src/schemas/registry/formats/format.ts';
import { avroText } from './avro-notation.ts';
import { randomAvroTwins } from './random-avro.ts';

const canonical = (text: string, references: readonly ReferencedText[] = []) =>
  avro.canonical(avro.parse(text, references));
const normalized = (text: string) => avro.normalized(avro.parse(text, []));

describe('the text of an Avro schema', () => {
  test('of a primitive type is its name', () => {
    expect(canonical('{ "type": "string" }')).toBe('"string"');
    expect(canonical(' "string" ')).toBe('"string"');
  });

  test('has the attributes in one order, and keeps those that Avro does not know', () => {
    const text = `{ "fields": [ { "x": [1], "type": "int", "order": "IGNORE", "name": "a", "aliases": ["b"], "default": 1, "doc": "A" } ],
      "aliases": ["S", "other.T"], "owner": { "2": "b", "1": "a" }, "name": "n.R", "doc": "", "type": "record" }`;
    expect(canonical(text)).toBe(
      '{"type":"record","name":"R","namespace":"n","doc":"","fields":[{"name":"a","type":"int","doc":"A","default":1,' +
        '"order":"ignore","aliases":["b"],"x":[1]}],"owner":{"2":"b","1":"a"},"aliases":["S","other.T"]}',
    );
  });

  test('keeps numbers as they were written', () => {
    const text =
      '{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":1.0},{"name":"b","type":"long","default":9007199254740993}]}';
    expect(canonical(text)).toBe(text);
  });

  test('defines a type once, and names it relative to the enclosing namespace', () => {
    const text =
      '{"type":"record","name":"n.R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":"n.F"},{"name":"c","type":{"type":"map","values":"n.R"}}]}';
    expect(canonical(text)).toBe(
      '{"type":"record","name":"R","namespace":"n","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1}},' +
        '{"name":"b","type":"F"},{"name":"c","type":{"type":"map","values":"R"}}]}',
    );
  });

  test('mentions types of references by name, also those that need another reference', () => {
    const references = [
      { name: 'org.Country', schema: avroText('org.Country(DE FR)') },
      { name: 'org.Address', schema: avroText('org.Address{country:org.Country}') },
    ];
    const text =
      '{"type":"record","name":"User","namespace":"org","fields":[{"name":"home","type":"Address"},{"name":"born","type":"Country"}]}';
    expect(canonical(text, references)).toBe(text);
    const reader = avro.parse(text, references);
    const before = avro.parse(text, [
      { ...references[0], schema: avroText('org.Country(DE IT)') } as ReferencedText,
      ...references.slice(1),
    ]);
    expect(avro.incompatibilities(reader, before)).toEqual([
      'User.home.country: the reader lacks IT, and the enum has no default',
    ]);
  });

  test('is the same for schemas that differ in the order of attributes, once normalized', () => {
    const one =
      '{"type":"fixed","name":"F","doc":"","size":2,"scale":1,"b":1,"a":2,"precision":4,"logicalType":"decimal","aliases":["Y","X"]}';
    const other =
      '{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":1,"a":2,"b":1,"aliases":["X","Y"]}';
    expect(canonical(one)).not.toBe(canonical(other));
    expect(normalized(one)).toBe(normalized(other));
    expect(normalized(one)).toBe(canonical(other));
  });
});

describe('an invalid Avro schema is rejected', () => {
  const record = (fields: string) => `{"type":"record","name":"R","fields":[${fields}]}`;
  test.each([
    ['no JSON', '{"type":', /^not JSON: /],
    ['an unknown type', '"strnig"', 'schema: the type strnig is not defined before it is used'],
    [
      'an unknown type of a field',
      avroText('R{a:[Address]}'),
      'R.a[]: the type Address is not defined before it is used',
    ],
    [
      'an unknown kind of type',
      '{"type":"struct","name":"R"}',
      /^R: "type" is "struct", not a primitive type, record,/,
    ],
    ['no type', '{"name":"R"}', /^R: "type" is missing/],
    ['a number', '7', 'schema: 7 is not a type'],
    ['a record without fields', '{"type":"record","name":"R"}', 'R: "fields" is missing'],
    ['a field without a type', record('{"name":"a"}'), 'R.a: "type" is missing'],
    ['a field twice', avroText('R{a:int a:int}'), 'R.a: defined twice'],
    ['two types of one name', avroText('R{a:F#1 b:F#2}'), 'R.b: F is defined twice'],
    ['a type by the name of a primitive one', avroText('R{a:int#2}'), 'R.a: int is a primitive type'],
    [
      'a name with a dash',
      record('{"name":"a-b","type":"int"}'),
      'R.a-b: the name "a-b" is not made of letters, digits and _',
    ],
    [
      'a symbol that starts with a digit',
      avroText('E(1A)'),
      'E: the name "1A" is not made of letters, digits and _',
    ],
    ['a symbol twice', avroText('E(A A)'), 'E: the enum has a duplicate symbol'],
    ['the default of an enum', avroText('E(A=B)'), 'E: the default B is not one of its symbols'],
    ['a union in a union', '[["int"]]', 'schema: a union cannot directly contain another union'],
    ['a type twice in a union', '["int","int"]', 'schema: int appears twice in the union'],
    ['a default of the wrong type', avroText('R{a:int=""}'), 'R.a: the default "" is not a valid int'],
    [
      'a default beyond an int',
      avroText('R{a:int=2147483648}'),
      'R.a: the default 2147483648 is not a valid int',
    ],
    [
      'a default of no type of a union',
      avroText('R{a:null|int="x"}'),
      'R.a: the default "x" is not a valid union of null, int',
    ],
    [
      'a record that holds itself by default',
      avroText('R{a:R={}}'),
      'R.a: the default {} is not a valid record R',
    ],
    [
      'an unknown order',
      record('{"name":"a","type":"int","order":"up"}'),
      'R.a: the order "up" is not one of ascending, descending, ignore',
    ],
    ['a negative size', '{"type":"fixed","name":"F","size":-1}', 'F: "size" must be a non-negative integer'],
    ['arrays without an end', '{"type":"array","items":'.repeat(40_000), /^not JSON: /],
    [
      'arrays too deep',
      `${'{"type":"array","items":'.repeat(20_000)}"int"${'}'.repeat(20_000)}`,
      'nested deeper than 500 levels',
    ],
    [
      'a text too long',
      JSON.stringify('x'.repeat(1_000_000)),
      '1000002 characters long, the limit is 1000000',
    ],
  ])('for %s', (_, text, message) => {
    expect(() => avro.parse(text, [])).toThrow(InvalidSchema);
    expect(() => avro.parse(text, [])).toThrow(message);
  });

  test('unless it was stored when names and defaults were not checked', () => {
    const text = record('{"name":"a-b","type":"int","default":""}');
    expect(avro.canonical(avro.parse(text, [], 'stored'))).toBe(text);
  });
});

test('a schema at the maximum nesting depth can be compared', () => {
  const deep = avro.parse(`${'{"type":"array","items":'.repeat(499)}"int"${'}'.repeat(499)}`, []);
  expect(avro.parse(avro.canonical(deep), [])).toEqual(deep);
  expect(avro.incompatibilities(deep, deep)).toEqual([]);
});

test('comparing recursive types with different cycle lengths terminates', () => {
  const cycle = (length: number) =>
    `${Array.from({ length }, (_, at) => `n${at}.R{r:null|`).join('')}n0.R${'}'.repeat(length)}`;
  const [short, long] = [60, 61].map((length) => avro.parse(avroText(cycle(length)), []));
  expect(avro.incompatibilities(short as never, long as never)).toEqual([
    'schema: too complex to be compared',
  ]);
});

/** Generates a value of a type, with union values wrapped in their branch name. */
function value(type: avsc.Type, draw: fc.GeneratorValue, depth = 0): unknown {
  const inner = (of: avsc.Type) => value(of, draw, depth + 1);
  // Limit the depth, because types can recurse through nullable unions and collections.
  const size = depth > 8 ? 0 : draw(fc.nat, { max: 2 });
  switch (type.typeName) {
    case 'union:wrapped': {
      const { types } = type as avsc.types.WrappedUnionType;
      const branch =
        depth > 8 && types[0]?.typeName === 'null'
          ? types[0]
          : (types[draw(fc.nat, { max: types.length - 1 })] as avsc.Type);
      return branch.typeName === 'null' ? null : { [branch.name ?? branch.typeName]: inner(branch) };
    }
    case 'null':
      return null;
    case 'boolean':
      return draw(fc.boolean);
    case 'int':
      return draw(fc.integer);
    case 'long':
      return draw(fc.maxSafeInteger);
    case 'float':
      return draw(fc.float, { noNaN: true });
    case 'double':
      return draw(fc.double, { noNaN: true });
    case 'string':
      return draw(fc.string);
    case 'bytes':
      return Buffer.alloc(size, 7);
    case 'fixed':
      return Buffer.alloc((type as avsc.types.FixedType).size, 7);
    case 'enum':
      return draw(fc.constantFrom, ...(type as avsc.types.EnumType).symbols);
    case 'array':
      return Array.from({ length: size }, () => inner((type as avsc.types.ArrayType).itemsType));
    case 'map':
      return Object.fromEntries(
        Array.from({ length: size }, (_, at) => [`key${at}`, inner((type as avsc.types.MapType).valuesType)]),
      );
    default:
      return Object.fromEntries(
        (type as avsc.types.RecordType).fields.map((field) => [field.name, inner(field.type)]),
      );
  }
}

test('no random schema has a record that requires itself, because such a record has no value', () => {
  // The first seed draws a union that ends with its own record, and reduces it to one branch.
  for (const seed of [1483196976, ...Array(3000).keys()])
    for (const text of randomAvroTwins(seed)) expect(text, `seed ${seed}`).not.toMatch(/"type":"T\d+"/);
});

test('avsc can read the data of schemas reported as compatible', async () => {
  let readable = 0;
  await fc.assert(
    fc.property(fc.nat(), fc.gen(), (seed, draw) => {
      const [first, second] = randomAvroTwins(seed);
      if (avro.incompatibilities(avro.parse(first, []), avro.parse(second, [])).length > 0) return;
      readable++;
      const type = (text: string) => avsc.Type.forSchema(JSON.parse(text), { wrapUnions: true });
      const [reader, writer] = [type(first), type(second)];
      // The type declarations of avsc lack this option.
      const resolve = reader.createResolver.bind(reader) as (writer: avsc.Type, options: object) => object;
      const resolver = resolve(writer, { ignoreNamespaces: true });
      for (let each = 0; each < 3; each++) {
        const written = writer.toBuffer(value(writer, draw));
        expect(reader.isValid(reader.fromBuffer(written, resolver))).toBe(true);
      }
    }),
    { numRuns: 200 },
  );
  expect(readable).toBeGreaterThan(50);
});
