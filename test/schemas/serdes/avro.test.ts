import avsc from 'avsc';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { parseAvro } from '../../../src/schemas/registry/formats/avro/parse.ts';
import { avroIncompatibilities } from '../../../src/schemas/registry/formats/avro/resolution.ts';
import { readerOf } from '../../../src/schemas/serdes/avro/reader.ts';
import type { AvroValue } from '../../../src/schemas/serdes/avro/value-type.ts';
import { writerOf } from '../../../src/schemas/serdes/avro/writer.ts';
import { Input, Output } from '../../../src/schemas/serdes/bytes.ts';
import { avroBranch, Decimal } from '../../../src/schemas/serdes/index.ts';
import { TimeValue } from '../../../src/values/times.ts';
import { randomAvroTwins } from '../registry/formats/random-avro.ts';
import { draw, randomValue } from './random-values.ts';

const parse = (schema: unknown) => parseAvro(JSON.stringify(schema), []).type;

function written(schema: unknown, value: unknown, options = {}): Uint8Array {
  const output = new Output();
  return output.upTo(writerOf(parse(schema), options)(value, output, 0));
}

const read = (bytes: Uint8Array, writer: unknown, reader: unknown = writer): unknown =>
  readerOf(parse(writer), parse(reader))(new Input(bytes, 0));

/** Buffers are compared by their bytes, and records without regard to their classes. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (_, each) =>
      each instanceof Uint8Array || each?.type === 'Buffer' ? [...(each.data ?? each)] : each,
    ) ?? 'null',
  );

describe('compared with avsc', () => {
  const SEEDS = Array.from({ length: 300 }, (_, index) => index + 1);

  test('random values of random schemas are the same on both sides', () => {
    let compared = 0;
    for (const seed of SEEDS) {
      const schema = JSON.parse(randomAvroTwins(seed)[1]);
      const peer = peerOf(schema);
      if (!peer) continue;
      const value = randomValue(parse(schema), draw(seed));
      expect(plain(read(peer.toBuffer(value), schema))).toEqual(plain(value));
      expect(plain(peer.fromBuffer(Buffer.from(written(schema, value))))).toEqual(plain(value));
      compared++;
    }
    expect(compared).toBeGreaterThan(100);
  });

  test('schema resolution yields the same values as avsc', () => {
    let compared = 0;
    for (const seed of SEEDS) {
      const [reader, writer] = randomAvroTwins(seed).map((text) => JSON.parse(text));
      const [to, from] = [peerOf(reader), peerOf(writer)];
      if (!to || !from) continue;
      const schemas = [reader, writer].map((each) => parseAvro(JSON.stringify(each), [])) as never as [
        never,
        never,
      ];
      if (avroIncompatibilities(...schemas).length > 0) continue;
      const bytes = from.toBuffer(randomValue(parse(writer), draw(seed)));
      let expected: unknown;
      try {
        expected = to.fromBuffer(bytes, to.createResolver(from));
      } catch {
        continue; // avsc supports no enum defaults, and promotes between string and bytes in only one direction
      }
      expect(plain(read(bytes, writer, reader))).toEqual(plain(expected));
      compared++;
    }
    expect(compared).toBeGreaterThan(30);
  });

  /** avsc cannot tell apart the values of some unions without naming their types. */
  function peerOf(schema: unknown): avsc.Type | undefined {
    try {
      return avsc.Type.forSchema(schema as never, { wrapUnions: 'never' });
    } catch {
      return undefined;
    }
  }
});

const USER = {
  type: 'record',
  name: 'User',
  namespace: 'shop',
  fields: [
    { name: 'name', type: 'string' },
    { name: 'id', type: 'long' },
    { name: 'friend', type: ['null', 'User'], default: null },
  ],
};

test('the compiler derives the type of a value from its schema', () => {
  const line = { type: 'record', name: 'Line', fields: [{ name: 'item', type: 'string' }] } as const;
  const fields = [
    { name: 'lines', type: { type: 'array', items: line } },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['new', 'paid'] } },
    { name: 'note', type: ['null', 'string'] },
    { name: 'placed', type: { type: 'long', logicalType: 'timestamp-millis' } },
  ] as const;
  const schema = { type: 'record', name: 'Order', fields } as const;
  interface Order {
    lines: readonly { item: string }[];
    state: 'new' | 'paid';
    note: string | null;
    placed: number | bigint;
  }
  expectTypeOf<AvroValue<typeof schema>>().toEqualTypeOf<Order>();
  expectTypeOf<AvroValue<{ type: string }>>().toBeUnknown();
  expectTypeOf<AvroValue<typeof schema, 2027>['placed']>().toEqualTypeOf<Date>();
  type Money = { type: 'array'; items: ['null', { type: 'bytes'; logicalType: 'decimal' }] };
  expectTypeOf<AvroValue<Money, true>>().toEqualTypeOf<readonly (Decimal | null)[]>();
  expectTypeOf<AvroValue<{ type: 'long'; logicalType: 'time-micros' }, 2027>>().toEqualTypeOf<TimeValue>();
});

test('longs beyond 2^53 keep their digits, and a type may contain itself', () => {
  const value = { name: 'Ada', id: 2n ** 62n, friend: { name: 'Bob', id: -5, friend: null } };
  expect(read(written(USER, value), USER)).toEqual(value);
  for (const id of [2 ** 30, -(2 ** 30) - 1, 2 ** 52, -(2n ** 63n), 2n ** 63n - 1n])
    expect(read(written('long', id), 'long')).toBe(id);
});

test('a branch name selects between two matching types', () => {
  const of = (name: string) => ({ type: 'record', name, fields: [{ name: 'at', type: 'int' }] });
  const schema = [of('Opened'), of('Closed')];
  expect(() => written(schema, { at: 1 })).toThrow('fits Opened and Closed');
  expect(written(schema, { Closed: { at: 1 } })[0]).toBe(2);
});

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});

describe('unions', () => {
  const EVENTS = [record('Created', { id: 'int' }), record('Refunded', { id: 'int', cents: 'int' })];

  test.each([
    [EVENTS, { id: 1, cents: 2 }, 1],
    [EVENTS.toReversed(), { id: 1 }, 1],
    [[record('A', { x: 'int' }), record('B', { x: 'string' })], { x: 'text' }, 1],
    [[record('A', { x: 'int' }), { type: 'map', values: 'int' }], { x: 1, y: 2 }, 1],
    [['float', 'double'], 0.1, 1],
    [['float', 'double'], 0.5, 0],
    [['null', 'string'], { string: 'Ada' }, 1],
    [['string', { type: 'map', values: 'string' }], { string: 'Ada' }, 1],
  ])('%j writes %j as branch %i', (schema, value, branch) => {
    expect(written(schema, value)[0]).toBe(2 * branch);
  });

  test('a field of the wrong type does not make a value fall back to a branch without that field', () => {
    expect(() => written(EVENTS, { id: 1, cents: '2' })).toThrow('cents is "2", which is not a valid int');
  });

  test('reading keeps the branch that was written, and so does writing the object again', () => {
    const id = 2n ** 60n + 1n;
    expect(read(written(['double', 'long'], id), ['double', 'long'])).toBe(id);
    expect(read(written(['bytes', 'string'], 'Ada'), ['bytes', 'string'])).toBe('Ada');
    const twins = [record('a.Event', { at: 'int' }), record('b.Event', { at: 'int' })];
    const value = read(Uint8Array.of(2, 2), twins) as object;
    expect([value, avroBranch(value)]).toEqual([{ at: 1 }, 'b.Event']);
    expect([...written(twins, value)]).toEqual([2, 2]);
  });
});

test('an omitted field gets its default, and null stays null', () => {
  const fields = [
    { name: 'currency', type: ['string', 'null'], default: 'EUR' },
    { name: 'constructor', type: 'int', default: 7 },
  ];
  const bill = { type: 'record', name: 'Bill', fields };
  expect(read(written(bill, {}), bill)).toEqual({ currency: 'EUR', constructor: 7 });
  expect(read(written(['null', bill], { currency: null }), ['null', bill])).toMatchObject({ currency: null });
});

test('strict rejects what would be dropped or rounded', () => {
  const schema = record('R', { note: ['null', 'string'], ratio: ['null', 'float'] });
  expect(read(written(schema, { ntoe: 'x' }), schema)).toEqual({ note: null, ratio: null });
  expect(() => written(schema, { ntoe: 'x' }, { strict: true })).toThrow(
    'no field "ntoe"; the nearest is "note"',
  );
  expect(() => written(schema, { ratio: 16_777_217 }, { strict: true })).toThrow(
    /^ratio .* rounded to 16777216/,
  );
  expect(written(schema, { ratio: 0.1 }, { strict: true })).toEqual(written(schema, { ratio: 0.1 }));
});

test('logical types are stored values, or decimals and dates on request', () => {
  const order = (scale: number, unit: string) =>
    record('Order', {
      total: ['null', { type: 'bytes', logicalType: 'decimal', precision: 9, scale }],
      at: { type: 'long', logicalType: `timestamp-${unit}` },
    });
  const schema = order(2, 'millis');
  const options = { logicalTypes: true };
  const value = { total: new Decimal(1999n, 2), at: new Date(1_704_067_200_001) };
  const bytes = written(schema, value, options);
  expect(read(bytes, schema)).toEqual({ total: Uint8Array.of(0x07, 0xcf), at: 1_704_067_200_001 });
  expect(written(schema, { total: '19.99', at: '2024-01-01T00:00:00.001Z' }, options)).toEqual(bytes);
  const readAs = (wanted: object) => readerOf(parse(schema), parse(wanted), options)(new Input(bytes, 0));
  expect(readAs(schema)).toEqual(value);
  const at = new TimeValue('timestamp', 1_704_067_200_001_000n, 'micros');
  expect(readAs(order(4, 'micros'))).toEqual({ ...value, at });
  expect(() => written(schema, { ...value, total: 19.999 }, options)).toThrow(
    /^total .*more than 2 decimal places/,
  );
});

test.each([
  [{ name: 'Ada', id: '7' }, 'id is "7", which is not a valid long'],
  [{ id: 7 }, 'name is missing, which is not a valid string'],
  [
    { name: 'Ada', id: 7, friend: { name: 'Bob' } },
    'friend is {"name":"Bob"}, which is not a valid value of its union',
  ],
  [[], 'the value is [], which is not a valid record shop.User'],
])('an invalid value is rejected with its path: %j', (value, message) => {
  expect(() => written(USER, value)).toThrow(message);
});

test('garbage is rejected quickly and with bounded memory', () => {
  const list = { type: 'array', items: 'null' };
  expect(() => read(Uint8Array.of(0xfe, 0xff, 0xff, 0xff, 0x0f), list)).toThrow(RangeError);
  expect(() => read(Uint8Array.of(0xfe, 0xff, 0x07), 'string')).toThrow(RangeError);
  for (let byte = 0; byte < 256; byte++)
    for (const length of [0, 1, 5, 12]) {
      try {
        read(new Uint8Array(length).fill(byte), USER);
      } catch (error) {
        expect(error).toBeInstanceOf(RangeError);
      }
    }
});
