/** Keys and values pass through operators, stores and repartition topics unchanged. */

import { create } from '@bufbuild/protobuf';
import { FieldDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { expect, expectTypeOf, test } from 'vitest';
import { bytes, json, type Serde, string } from '../../../src/core/client/serde.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { parseAvro } from '../../../src/schemas/registry/formats/avro/parse.ts';
import { readerOf } from '../../../src/schemas/serdes/avro/reader.ts';
import { writerOf } from '../../../src/schemas/serdes/avro/writer.ts';
import { Input, Output } from '../../../src/schemas/serdes/bytes.ts';
import { count, last, mean, type Stream, TestDriver, tumbling } from '../../../src/streams/dsl/index.ts';
import { copy, decodeState, encodeState } from '../../../src/streams/state/codec.ts';
import { idOf, KeyTypes, tokenOf } from '../../../src/streams/state/keys.ts';
import { packState, unpackState } from '../../../src/streams/state/packing.ts';

function avro<T>(schema: unknown): Serde<T> {
  const { type } = parseAvro(JSON.stringify(schema), [], 'stored');
  const [read, write] = [readerOf(type, type), writerOf(type, {})];
  return {
    serialize(value) {
      const output = new Output();
      return output.upTo(write(value, output, 0)).slice();
    },
    deserialize: (encoded) => read(new Input(encoded, 0)) as T,
  };
}

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});
const utf8 = (text: string) => string.serialize(text, '');
const ROW_KEY = avro<{ shop: string; id: number | bigint }>(record('Key', { shop: 'string', id: 'long' }));

const KEYS: [string, Serde<never>, unknown[]][] = [
  [
    'Avro records',
    ROW_KEY,
    [
      { shop: 'a', id: 1 },
      { shop: 'a', id: 2n ** 62n },
    ],
  ],
  ['Avro longs', avro('long'), [42, 2n ** 62n + 1n, -1]],
  ['Avro strings', avro('string'), ['42', '\uFDD0shape', '\uFDD1']],
  ['bytes', bytes, [Uint8Array.of(0xff, 0), Uint8Array.of()]],
  ['JSON', json(), [42, '43', true, 1.5, { z: 1, a: [2] }]],
] as never;

const PATHS: Record<string, (input: Stream<number, unknown>) => Stream<unknown, unknown>> = {
  filter: (input) => input.filter(Boolean),
  aggregate: (input) => input.groupByKey().aggregate('s', count()).toStream(),
  table: (input) => input.toTable('s').filter(Boolean).toStream(),
  distinct: (input) => input.distinct('s', (value) => value, { within: 1 }),
  join: (input) => input.join('s', input, (left) => left, { within: 0 }),
  regroup: (input) =>
    input
      .toTable('s')
      .groupBy((_, key) => ({ key }))
      .aggregate('t', count())
      .toStream()
      .keyBy((_, { key }) => key as number, { keepType: true }),
  processor: (input) =>
    input
      .process('s', { onRecord: (_, context) => context.emit(context.key as never) })
      .keyBy((key) => key, { keepType: true }),
};

test.each(KEYS)('%s pass every kind of operator as keys', (_, key, keys) => {
  for (const [path, build] of Object.entries(PATHS)) {
    const driver = new TestDriver({ partitions: 3 });
    build(driver.stream('in', { key, value: json<number>() }))
      .map(() => path)
      .to('out', { key });
    for (const [i, each] of keys.entries()) driver.send('in', { key: each as never, value: i + 1 }, { key });
    expect(
      driver.read('out', { key: bytes }).map((output) => [output.value, [...(output.key ?? [])]]),
    ).toEqual(keys.map((each) => [path, [...key.serialize(each as never, '')]]));
  }
});

test('a closed window has a typed key, and a store is queried with one', () => {
  const driver = new TestDriver();
  const input = driver.stream('in', { key: ROW_KEY });
  input.toTable('rows');
  input
    .groupByKey()
    .window(tumbling({ ms: 10 }))
    .aggregate('s', count())
    .final()
    .map(({ key }) => {
      expectTypeOf(key.shop).toBeString();
      return Object.entries(key);
    })
    .to('out');
  for (const id of [1, 20])
    driver.send('in', { key: { id, shop: 'a' }, value: id, timestamp: id }, { key: ROW_KEY });
  expect(driver.read('out')).toMatchObject([
    {
      key: '{"id":1,"shop":"a"}@0/10',
      value: [
        ['shop', 'a'],
        ['id', 1],
      ],
    },
  ]);
  expect(driver.rows('rows').map(({ key }) => key)).toEqual([1, 20].map((id) => ({ id, shop: 'a' })));
  expect(driver.rows('rows', { key: { shop: 'a', id: 20n } })).toMatchObject([{ value: 20 }]);
});

test.each<[unknown, unknown]>([
  [1n, 2n],
  [2n ** 60n, 7],
  [true, false],
  [7, 'seven'],
  [Buffer.of(1), Buffer.of(2)],
  [
    { $typeName: 'Key', z: 1n, a: [1n] },
    { $typeName: 'Key', z: 2n, a: [3n] },
  ],
])('after the key %o and a restart, an ID is restored as %o', (seen, wanted) => {
  const [before, after] = [new KeyTypes(), new KeyTypes()];
  before.learnId(tokenOf(seen) as string);
  after.loadShape(decodeState(encodeState(before.shape)));
  expect(encodeState(after.restoreKey(idOf(wanted)))).toBe(encodeState(wanted));
});

test('keys match across types and field orders', () => {
  const driver = new TestDriver({ partitions: 3 });
  const orders = driver.table<{ customer: number }>('orders');
  const pair = (_: unknown, name: unknown) => name;
  const byLong = driver.table('by-long', { key: avro<number>('long') });
  orders.join('long', byLong, pair, { on: ({ customer }) => customer }).to('out');
  const byRow = driver.table('by-row', { key: ROW_KEY });
  orders.join('row', byRow, pair, { on: ({ customer }) => ({ id: BigInt(customer), shop: 'a' }) }).to('out');
  driver
    .stream<{ customer: number }>('orders')
    .join('global', driver.globalTable('all', { key: ROW_KEY }), pair, {
      on: ({ customer: id }) => ({ id, shop: 'a' }),
    })
    .to('out');
  // @ts-expect-error A scalar never equals a record.
  () => orders.join('never', byRow, pair, { on: ({ customer }) => customer });
  driver.send('by-long', { key: 7, value: 'long' }, { key: avro('long') });
  for (const topic of ['by-row', 'all'])
    driver.send(topic, { key: { shop: 'a', id: 7 }, value: topic }, { key: ROW_KEY });
  driver.send('orders', { key: 'o', value: { customer: 7 } });
  expect(
    driver
      .read('out')
      .map(({ value }) => value)
      .sort(),
  ).toEqual(['all', 'by-row', 'long']);
});

test('a binary key without a serde fails with the remedy', () => {
  const driver = new TestDriver();
  driver.stream('in').to('out');
  expect(() => driver.send('in', { key: Uint8Array.of(0xff), value: 1 })).toThrow(/set the option key/);
});

const PAYMENT = avro(
  record('Event', { kind: [record('Charged', { cents: 'int' }), record('Refunded', { cents: 'int' })] }),
);

test.each<[string, Serde<never>, Uint8Array]>([
  ['the branch of an Avro union', PAYMENT, Uint8Array.of(2, 10)],
  ['long JSON numbers', json(), utf8('{"id":1234567890123456789,"sums":[12345678901234567.89]}')],
] as never)('a repartition topic and a store keep %s', (_, value, encoded) => {
  const driver = new TestDriver();
  const kept = driver
    .stream('in', { value })
    .groupBy(() => 'all')
    .aggregate('s', last());
  driver
    .stream('reads')
    .join('read', kept, (_, row) => row)
    .to('out', { value });
  driver.send('in', { value: encoded }, { value: bytes });
  driver.restart();
  driver.send('reads', { key: 'all', value: 0 });
  expect([...(driver.read('out', { value: bytes })[0].value ?? [])]).toEqual([...encoded]);
});

test('state keeps a Buffer, and the unset fields of a proto2 message', () => {
  const value = { data: Buffer.of(1, 2), message: create(FieldDescriptorProtoSchema, { name: 'id' }) };
  for (const restored of [copy(value), decodeState(encodeState(value)) as typeof value]) {
    expect(restored.data).toStrictEqual(value.data);
    expect([restored.message.number, Object.keys(restored.message)]).toEqual([0, Object.keys(value.message)]);
  }
});

test('large bytes take no more room in an internal topic than in the input', () => {
  const data = new Uint8Array(600_000).map((_, i) => i * 7);
  const text = encodeState([data, '{"$":["base64","é', Buffer.from(data.subarray(1, 400_000))]);
  const packed = packState(text);
  expect(packed.length).toBeLessThan(1_000_100);
  expect(unpackState(packed) === text).toBe(true);
  const [first, , second] = decodeState(text) as Uint8Array[];
  expect([Buffer.compare(first, data), Buffer.isBuffer(first), Buffer.isBuffer(second)]).toEqual([
    0,
    false,
    true,
  ]);
});

test('undefined stays undefined, and never deletes a key by slipping through a filter', async () => {
  const driver = new TestDriver({ onError: 'skip' });
  const input = driver.stream<{ field?: number }>('in');
  const mapped = input.map(({ field }) => field);
  for (const stream of [
    mapped,
    mapped.repartition('r'),
    input.mapAsync(async ({ field }) => field),
    input.flatMap(({ field }) => [field]),
  ])
    stream.filter((value) => value !== undefined).to('out');
  mapped.filter((value) => value !== null).to('out');
  mapped.to('direct');
  driver.send('in', { key: 'a', value: {} });
  await driver.settle();
  expect(driver.read('out')).toEqual([]);
  expect(driver.read('direct')).toMatchObject([{ value: null }]);
  expect(driver.errors).toMatchObject([{ message: expect.stringMatching(/would delete its key/) }]);
});

test.each<[unknown, Serde<never>, RegExp]>([
  [{ tags: new Set([1]) }, json(), /"tags"/],
  [1, string, /cannot write a value of type number/],
  ['\ud800', string, /lone surrogate/],
  ['text', bytes, /must return a Uint8Array/],
] as never)('the output %o is rejected instead of altered', (result, value, message) => {
  const driver = new TestDriver();
  driver
    .stream('in')
    .map(() => result as never)
    .to('out', { value });
  expect(() => driver.send('in', { value: 1 })).toThrow(message);
});

test('the mean of an emptied group is null, as in SQL', () => {
  const driver = new TestDriver();
  driver
    .table<number>('in')
    .groupBy(() => 'all')
    .aggregate('s', { rows: count(), mean: mean((n) => n) })
    .to('out');
  for (const value of [4, null]) driver.send('in', { key: 'a', value });
  expect(driver.read('out').map(({ value }) => value)).toEqual([
    { rows: 1, mean: 4 },
    { rows: 0, mean: null },
  ]);
});

test('an error behind two repartitions names the input record, and no internal header is visible', () => {
  const driver = new TestDriver({ partitions: 3 });
  driver
    .stream('in')
    .keyBy(() => 1, { keepType: true })
    .repartition('first')
    .keyBy(() => 'b')
    .repartition('second')
    .map((value) => (value as string).trim())
    .to('out');
  const headers = [{ key: 'own', value: null }];
  driver.send('in', { key: 'a', value: 'fine', headers });
  expect(driver.read('out')).toMatchObject([{ headers }]);
  expect(() => driver.send('in', { key: 'a', value: 1 })).toThrow(
    expect.objectContaining({
      topic: 'in',
      partition: partitionOfKey(utf8('a'), 3),
      offset: 1,
      message: expect.stringMatching(
        /at topic in, .*test-second-repartition.*a filter on the input cannot.*onError/,
      ),
    }),
  );
});

test('an error in a closed window names the window', () => {
  const driver = new TestDriver();
  driver
    .stream('in')
    .groupBy(() => 'k')
    .window(tumbling({ ms: 10 }))
    .aggregate('s', count())
    .final()
    .map(() => new Set())
    .to('out');
  expect(() =>
    driver.send(
      'in',
      [0, 10].map((timestamp) => ({ value: 1, timestamp })),
    ),
  ).toThrow(/result with the key "k@0\/10"/);
});

test('asynchronous conditions and actions do not compile, and neither does a join of streams without a window', () => {
  const driver = new TestDriver();
  const [stream, table] = [driver.stream<number>('in'), driver.table<number>('rows')];
  const isKnown = async (value: number) => value > 0;
  // @ts-expect-error
  stream.filter(isKnown);
  // @ts-expect-error
  table.filter(isKnown);
  // @ts-expect-error
  stream.branch({ small: (value) => value < 0, known: isKnown });
  // @ts-expect-error
  stream.peek(isKnown);
  // @ts-expect-error
  stream.forEach(isKnown);
  // @ts-expect-error
  stream.groupBy(isKnown);
  stream
    .branch({ small: (value) => value < 0, named: (_, key) => key })
    .named.filter((value) => JSON.parse(`${value}`));
  // @ts-expect-error
  expect(() => stream.join('pairs', stream, (a, b) => [a, b])).toThrow(/requires a window/);
});
