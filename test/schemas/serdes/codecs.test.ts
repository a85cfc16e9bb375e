/** The typed codecs of Avro and JSON Schema, which the command line, the sinks and the console share. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { avroCodec } from '../../../src/schemas/serdes/avro/codec.ts';
import { Input } from '../../../src/schemas/serdes/bytes.ts';
import type { Codec } from '../../../src/schemas/serdes/codec.ts';
import { jsonSchemaCodec } from '../../../src/schemas/serdes/json-schema/codec.ts';
import type { ConformOptions } from '../../../src/values/conform.ts';
import { type PrintOptions, parseJson, printJson } from '../../../src/values/json.ts';
import { randomAvro } from './random-avro-bytes.ts';

const avro = (schema: unknown) => avroCodec({ text: JSON.stringify(schema), referenced: [] });
const json = (schema: unknown) => jsonSchemaCodec({ text: JSON.stringify(schema), referenced: [] });

const encoded = (codec: Codec, text: string, options: ConformOptions = {}) =>
  codec.encoder().encode(parseJson(text), options);

function printed(codec: Codec, bytes: Iterable<number>, options?: PrintOptions) {
  const input = new Input(Uint8Array.from(bytes), 0);
  return printJson(codec.decode(input, input, { topic: 't', headers: [], isKey: false }).value, options);
}

const stored = (codec: Codec, text: string, options?: ConformOptions) =>
  printed(codec, encoded(codec, text, options));

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const MONEY = { type: 'bytes', logicalType: 'decimal', precision: 6, scale: 2 };
const logical = (type: string, logicalType: string) => ({ type, logicalType });

describe('Avro', () => {
  test('random values of random schemas are encoded to the bytes that they were printed from', () => {
    for (let seed = 1; seed <= 1_500; seed++) {
      const { schema, bytes } = randomAvro(seed);
      const codec = avro(schema);
      for (let turn = 0; turn < 6; turn++) {
        const written = bytes();
        const text = printed(codec, written, { times: turn % 3 === 0 ? 'epoch' : 'iso' });
        const again = [...encoded(codec, text)];
        if (again.join() !== written.join()) expect(again, `seed ${seed}: ${text}`).toEqual(written);
      }
    }
  });

  test('random bytes are decoded or rejected with a cause', async () => {
    const input = fc.tuple(fc.integer({ min: 1, max: 300 }), fc.uint8Array({ maxLength: 24 }));
    await fc.assert(
      fc.property(input, ([seed, bytes]) => {
        try {
          printed(avro(randomAvro(seed).schema), bytes);
        } catch (error) {
          expect(String(error)).toMatch(/^ValueError: value|^RangeError: \d+ bytes follow/);
        }
      }),
      { numRuns: 1_000 },
    );
  });

  test.each([
    [MONEY, '19.99', '"19.99"'],
    [MONEY, '"-1.5"', '"-1.50"'],
    ['long', '1234567890123456789', '"1234567890123456789"'],
    ['float', '0.1', '0.1'],
    ['double', '"Infinity"', '"Infinity"'],
    ['bytes', '"AP8="', '"AP8="'],
    [logical('int', 'date'), '19782', '"2024-02-29"'],
    [
      logical('long', 'timestamp-micros'),
      '"2024-01-01T12:00:00.000001+01:00"',
      '"2024-01-01T11:00:00.000001Z"',
    ],
    [['null', 'string'], '{"string":"Ada"}', '"Ada"'],
    [['int', 'long'], '{"long":5}', '{"long":5}'],
    [['float', 'double'], '0.123456789', '0.123456789'],
  ])('%j stores %s as %s', (type, given, expected) => {
    expect(stored(avro(record('R', { x: type })), `{"x":${given}}`)).toBe(`{"x":${expected}}`);
  });

  test.each([
    [MONEY, '19.999', 'it has more than 2 decimal places'],
    [MONEY, '12345.67', 'it has too many digits'],
    ['int', '2147483648', 'the range is -2147483648 to 2147483647'],
    ['long', '1.5', 'it is not a whole number'],
    ['double', '9007199254740993', 'it would be rounded to 9007199254740992'],
    ['float', '16777217', 'it would be rounded to 16777216'],
    ['boolean', '"false"', 'expected true or false'],
    ['bytes', '"plain text"', 'write bytes in base64'],
    [logical('int', 'date'), '"01/02/2024"', 'the order of day and month is ambiguous'],
    [logical('long', 'timestamp-millis'), '"2024-01-01T12:00:00"', 'it has no time zone'],
    [logical('long', 'timestamp-millis'), '"2024-01-01T12:00:00.0001Z"', 'its last digits would be lost'],
  ])('%j rejects %s by the name of the field', (type, given, reason) => {
    const codec = avro(record('R', { items: { type: 'array', items: record('Item', { x: type }) } }));
    expect(() => encoded(codec, `{"items":[{"x":${given}}]}`)).toThrow(
      new RegExp(`^items\\[0\\]\\.x: .*${reason}`),
    );
  });

  test('a union selects the exactly matching record, and names the branch if two have the same fields', () => {
    const codec = avro([
      record('Created', { id: 'int' }),
      record('Refunded', { id: 'int', cents: 'int' }),
      record('Deleted', { id: 'int' }),
    ]);
    expect([...encoded(codec, '{"id":1,"cents":2}', { ignoreUnknownFields: true })]).toEqual([2, 2, 4]);
    expect(printed(codec, [2, 2, 4])).toBe('{"id":1,"cents":2}');
    expect(printed(codec, [4, 2])).toBe('{"Deleted":{"id":1}}');
  });

  test('an omitted field gets its default, and a misspelt one is an error unless it is to be ignored', () => {
    const fields = [
      { name: 'currency', type: ['string', 'null'], default: 'EUR' },
      { name: 'fee', type: MONEY, default: '\u0007Ï' },
    ];
    const codec = avro({ type: 'record', name: 'Bill', fields });
    expect(stored(codec, '{}')).toBe('{"currency":"EUR","fee":"19.99"}');
    expect(stored(codec, '{"currency":null}')).toContain('"currency":null');
    expect(() => encoded(codec, '{"curency":"USD"}')).toThrow('the nearest is "currency"');
    expect(stored(codec, '{"curency":"USD"}', { ignoreUnknownFields: true })).toContain('EUR');
  });

  test('top-level bytes have no length, and those of earlier releases are still read', () => {
    const codec = avro('bytes');
    const uuid = Buffer.from('0b9f3c1e-5a52-4c0e-9d0b-7d1f6f3f2a11');
    expect(printed(codec, uuid)).toBe(`"${uuid.toString('base64')}"`);
    expect([...encoded(codec, '"AQID"')]).toEqual([1, 2, 3]);
    expect(printed(codec, [6, 1, 2, 3])).toBe('"AQID"');
    const input = new Input(Uint8Array.of(6, 1, 2, 3), 0);
    const headers = codec.encoder().headers?.(false) ?? [];
    expect(codec.decode(input, input, { topic: 't', headers, isKey: false }).value).toHaveLength(4);
  });

  test('bytes of another schema and invalid UTF-8 are rejected', () => {
    expect(() => printed(avro('int'), [2, 4])).toThrow('1 bytes follow the value');
    expect(() => printed(avro(record('R', { name: 'string' })), [2, 0xe9])).toThrow(
      'name: a string is not valid UTF-8',
    );
  });

  test('a few bytes cannot expand to billions of values', () => {
    const blocks = Array.from({ length: 1_000 }, () => [0xc0, 0x9a, 0x0c]).flat();
    expect(() => printed(avro({ type: 'array', items: 'null' }), blocks)).toThrow('values cannot be in');
    let doubling = record('R0', {});
    for (let level = 1; level < 50; level++)
      doubling = record(`R${level}`, { a: doubling, b: `R${level - 1}` });
    expect(() => printed(avro(doubling), [])).toThrow('values cannot be in');
    expect(() => printed(avro(record('R', { self: 'R' })), [])).toThrow('nested deeper than 500 levels');
  });
});

describe('JSON Schema', () => {
  const digits = (most: number) => fc.bigInt({ min: -(10n ** BigInt(most)), max: 10n ** BigInt(most) });
  /** A schema, and the text of a value that it accepts. */
  const { pair } = fc.letrec<{ pair: [object, string] }>((self) => ({
    pair: fc.oneof(
      { maxDepth: 4 },
      digits(30).map((integer): [object, string] => [{ type: 'integer' }, String(integer)]),
      fc
        .tuple(digits(25), fc.stringMatching(/^\.\d{1,25}(e-?[1-9]\d?)?$/))
        .map(([whole, rest]): [object, string] => [{ type: 'number' }, `${whole}${rest}`]),
      fc
        .string({ unit: 'binary' })
        .map((text): [object, string] => [{ type: 'string' }, JSON.stringify(text)]),
      fc.json().map((text): [object, string] => [{}, text]),
      fc
        .tuple(self('pair'), fc.boolean())
        .map(([[schema, text], isNull]): [object, string] => [
          { anyOf: [{ type: 'null' }, schema] },
          isNull ? 'null' : text,
        ]),
      self('pair').map(([items, text]): [object, string] => [{ type: 'array', items }, `[${text},${text}]`]),
      fc
        .uniqueArray(fc.tuple(fc.constantFrom('b', 'a', '2', '1', 'null', 'record'), self('pair')), {
          selector: ([name]) => name,
        })
        .map((fields): [object, string] => [
          {
            type: 'object',
            properties: Object.fromEntries(fields.map(([name, [schema]]) => [name, schema])),
          },
          `{${fields.map(([name, [, text]]) => `"${name}":${text}`).join()}}`,
        ]),
    ),
  }));

  test('random values of random schemas keep every digit and the order of their keys', async () => {
    await fc.assert(
      fc.property(pair, ([schema, text]) => {
        const codec = json(schema);
        expect(Buffer.from(encoded(codec, text)).toString()).toBe(text);
        expect(printed(codec, Buffer.from(text))).toBe(text);
      }),
      { numRuns: 500 },
    );
  });

  const ORDER = {
    type: 'object',
    additionalProperties: false,
    properties: { zip: { type: 'string' }, count: { $ref: '#/$defs/count' }, next: { $ref: '#' } },
    $defs: { count: { type: ['integer', 'null'], minimum: 1 } },
  };

  test('a violation names the field', () => {
    expect(() => encoded(json(ORDER), '{"next":{"count":0}}')).toThrow(/^next\.count: .*less than 1/);
    expect(() => encoded(json(ORDER), '{"count":1234567890123456789.5}')).toThrow('count: ');
    expect(() => encoded(json(ORDER), '{"cuont":1}')).toThrow('the nearest is "count"');
  });

  test('the cells of a table get the types of their fields', () => {
    const row = '{"zip":"01234","count":"9007199254740993"}';
    expect(stored(json(ORDER), row, { isText: true })).toBe('{"zip":"01234","count":9007199254740993}');
  });
});
