/** A record arrives as the value that was sent, or is rejected with the reason. */

import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { json, string } from '../../../src/client/index.ts';
import { avroCodec } from '../../../src/schemas/serdes/avro/codec.ts';
import {
  anySchema,
  avro,
  byRecord,
  Decimal,
  jsonSchema,
  protobuf,
  recordName,
  SchemaRegistry,
  TimeValue,
  withRecordName,
} from '../../../src/schemas/serdes/index.ts';
import { decodeState, encodeState } from '../../../src/streams/state/codec.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { parseJson } from '../../../src/values/json.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
let registry: SchemaRegistry;
let topics = 0;
// biome-ignore lint/suspicious/noExplicitAny: these tests pass what a JavaScript program may pass
type Any = any;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  registry = new SchemaRegistry({ url: `${cluster.nodes[0].url.replace('ws:', 'http:')}/registry` });
});
afterAll(() => cluster.stop());

/** Creates a topic, and a client that does not know it yet. */
async function start(partitions = 1) {
  const topic = `topic${++topics}`;
  await cluster.client().admin().createTopic({ name: topic, partitions });
  const warnings: string[] = [];
  const logger: Any = {
    debug() {},
    info() {},
    error() {},
    warn: (_: object, text: string) => warnings.push(text),
    child: () => logger,
  };
  const client: Any = cluster.client({ edition: 2027, logger });
  const send = (value: Any, ...values: Any[]) =>
    client.producer({ value }).sendMany(values.map((each) => ({ topic, value: each })));
  const records = async (count: number, options: Any): Promise<Any[]> => {
    const consumer = client.consumer({ ...options, from: 'earliest' });
    await consumer.assign([{ topic, partition: 0 }]);
    const found = [];
    while (found.length < count) found.push(...(await consumer.poll(1_000)));
    await consumer.close();
    return found;
  };
  const read = async (value: Any, count = 1) =>
    (await records(count, { value })).map((record) => record.value);
  return { topic, client, warnings, send, records, read };
}

const record = (name: string, fields: object) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});
const PAID = record('shop.Paid', { cents: 'int' });
const REFUNDED = record('shop.Refunded', { cents: 'int' });
const proto = (text: string) => `syntax = "proto3"; package shop; ${text}`;
const EVENTS = proto('message Paid { int32 cents = 1; } message Refunded { int32 cents = 1; }');
const THEN = 'then';
const titled = (title: string) => ({ title, type: 'object', properties: { cents: { type: 'integer' } } });

const PAYMENTS = {
  avro: (options = {}): Any =>
    avro({ registry, schema: record('Paid', { cents: ['null', 'int'] }), ...options }),
  protobuf: (options = {}): Any => protobuf({ registry, schema: EVENTS, ...options }),
  jsonSchema: (options = {}): Any => jsonSchema({ registry, schema: titled('Paid'), ...options }),
};

class Public {
  cents = 0;
  set(cents: number) {
    this.cents = cents;
  }
}
class Secret {
  #id = 1;
  reveal() {
    return this.#id;
  }
}
class Private {
  #cents = 0;
  get cents() {
    return this.#cents;
  }
  get doubled() {
    return new Private();
  }
  set(cents: number) {
    this.#cents = cents;
  }
  toJSON() {
    return { cents: this.#cents };
  }
}

describe.each(Object.entries(PAYMENTS))('%s', (_, serde) => {
  test.each([Public, Private])(
    'an instance of %o is sent as it was while the schema loads',
    async (Class) => {
      const { client, topic, records } = await start();
      const producer = client.producer({ key: json(), value: serde() });
      const [value, key, headers] = [new Class(), new Class(), new Headers()];
      const sent = [1, 2, 3].map((cents) => {
        value.set(cents);
        key.set(cents);
        headers.set('n', `${cents}`);
        return producer.send({ topic, key, value, headers });
      });
      await Promise.all(sent);
      const found = await records(3, { key: json(), value: serde() });
      expect(found.map((each) => [each.key.cents, each.value.cents, each.headers[0].value[0] - 48])).toEqual(
        [1, 2, 3].map((n) => [n, n, n]),
      );
    },
  );

  test('a job is added as it was while the queue and the schema load', async () => {
    const { client, topic } = await start();
    const queue = client.queue(`${topic}-jobs`, { value: serde() });
    const value = new Private();
    const added = [1, 2, 3].map((cents) => {
      value.set(cents);
      return queue.add(value, { key: 'one' });
    });
    await Promise.all(added);
    const seen: unknown[] = [];
    await new Promise<void>((resolve) =>
      queue.work((job: Any) => void (seen.push(job.value.cents) === 3 && resolve())),
    );
    await queue.close();
    expect(seen).toEqual([1, 2, 3]);
  });

  test.each([
    [() => Promise.resolve({ cents: 1 }), 'await it first'],
    [() => new Headers({ cents: '1' }), 'this Headers are not properties'],
    [() => new Secret(), 'this Secret are not properties'],
    [() => new Map([[{}, 1]]), /\[object Object]|this Map are not properties/],
  ])('a value whose contents would be lost is rejected (%#)', async (value, reason) => {
    const { send } = await start();
    await expect(send(serde({ strict: false }), value())).rejects.toThrow(reason);
  });

  test.each(['value', 'header'] as const)(
    'a key serde needs no isKey, with the id in the %s',
    async (idIn) => {
      const { client, topic, records } = await start();
      const serdes = {
        key: serde({ idIn }),
        value: avro({ registry, idIn, schema: record('Note', { text: 'string' }) }),
      };
      await client.producer(serdes).send({ topic, key: { cents: 7 }, value: { text: 'a' } });
      expect(await registry.subjects()).toContain(`${topic}-key`);
      for (const options of [serdes, { key: anySchema({ registry }), value: anySchema({ registry }) }])
        expect(await records(1, options)).toMatchObject([{ key: { cents: 7 }, value: { text: 'a' } }]);
    },
  );

  test('keys that release 1.0 registered and wrote as values are still written and read', async () => {
    const { client, topic, records, warnings } = await start();
    await client
      .producer({ key: serde({ isKey: false, idIn: 'header' }) })
      .send({ topic, key: { cents: 1 }, value: '' });
    await client.producer({ key: serde({ register: false }) }).send({ topic, key: { cents: 2 }, value: '' });
    await client.producer({ key: anySchema({ registry }) }).send({ topic, key: { cents: 3 }, value: '' });
    expect(await records(3, { key: serde() })).toMatchObject([1, 2, 3].map((cents) => ({ key: { cents } })));
    expect(warnings).toContainEqual(expect.stringContaining(`register it under ${topic}-key`));
  });

  test('unknown and invalid options are reported', async () => {
    const { client, warnings } = await start();
    client.producer({ value: serde({ autoRegisterSchemas: false, idIn: 'headers' }) });
    expect(warnings).toEqual([
      expect.stringContaining('autoRegisterSchemas is unknown and does nothing; write register'),
      expect.stringContaining('idIn must be "value" or "header"'),
    ]);
  });

  test('a record of another format is an error that names both', async () => {
    const { send, read } = await start();
    const isAvro = serde === PAYMENTS.avro;
    await send(isAvro ? PAYMENTS.protobuf() : PAYMENTS.avro(), { cents: 1 });
    await expect(read(serde())).rejects.toThrow(
      isAvro
        ? 'is Protobuf, but this serde is for Avro'
        : /is Avro, but this serde is for (Protobuf|JSON Schema)/,
    );
  });
});

describe.each([
  [
    'avro',
    (options: Any) => avro({ registry, schemas: [PAID, REFUNDED], ...options }),
    { schemas: undefined, schema: PAID },
  ],
  [
    'protobuf',
    (options: Any) =>
      protobuf({ registry, schema: EVENTS, messages: ['shop.Paid', 'shop.Refunded'], ...options }),
    { messages: undefined, message: 'shop.Paid' },
  ],
  [
    'jsonSchema',
    (options: Any) =>
      jsonSchema({ registry, schemas: [titled('shop.Paid'), titled('shop.Refunded')], ...options }),
    { schemas: undefined, schema: titled('shop.Paid') },
  ],
])('several types with %s', (format, serde, onlyPaid) => {
  const names = ['shop.Paid', 'shop.Refunded', 'shop.Refunded', 'shop.Paid'];
  const ownRecord = (input: Any) => `${format}.${byRecord(input)}`;
  const events = () => names.map((name, cents) => withRecordName(name, { cents }));
  const described = (values: Any[]) => values.map((value) => [recordName(value), value.cents]);

  test.each([{}, { idIn: 'header' }, { subject: ownRecord }])(
    'are written in order, and forwarded (%o)',
    async (options) => {
      const [first, second] = [await start(), await start()];
      await first.send(serde(options), ...events());
      await second.send(serde(options), ...(await first.read(anySchema({ registry }), 4)));
      expect(described(await second.read(serde({}), 4))).toEqual(described(events()));
    },
  );

  test('are not guessed', async () => {
    const { send } = await start();
    await expect(send(serde({}), { cents: 1 })).rejects.toThrow('fits shop.Paid and shop.Refunded');
    await expect(send(serde({}), { cents: 'x' })).rejects.toThrow('fits none of the types');
    await expect(send(serde({}), withRecordName('Sent', {}))).rejects.toThrow(
      'is a Sent, but this serde writes',
    );
  });

  test('are not read as one another', async () => {
    const { send, read } = await start();
    await send(serde({}), events()[1]);
    await expect(read(serde(onlyPaid))).rejects.toThrow('is a shop.Refunded, but this serde reads shop.Paid');
  });

  test('are written as another type only with a warning, and never against their mark', async () => {
    const [first, { send, warnings }] = [await start(), await start()];
    await first.send(serde({}), events()[1]);
    await send(serde(onlyPaid), ...(await first.read(serde({}))));
    expect(warnings).toEqual([expect.stringMatching(/shop.Refunded is written to \w+ as shop.Paid/)]);
    await expect(send(serde(onlyPaid), events()[1])).rejects.toThrow('but this serde writes shop.Paid');
  });

  test('can share one payload', async () => {
    const { send, read } = await start();
    const payload = { cents: 1 };
    await send(serde({}), ...names.map((name) => withRecordName(name, payload)));
    expect((await read(serde({}), 4)).map(recordName)).toEqual(names);
  });

  test('are not read as a namesake of another subject', async () => {
    const { send, read } = await start();
    await send(serde({ subject: ownRecord }), events()[0]);
    const other = JSON.parse(JSON.stringify({ schema: EVENTS, ...onlyPaid }).replaceAll('shop', 'bank'));
    await expect(read(serde({ ...onlyPaid, ...other }))).rejects.toThrow(
      'is a shop.Paid, but this serde reads bank.Paid',
    );
  });
});

describe('an Avro union', () => {
  const schema = record('Event', { body: [PAID, REFUNDED] });

  test('keeps its branch when a new producer forwards it', async () => {
    const [first, second] = [await start(), await start()];
    await first.send(avro({ registry, schema }), { body: { 'shop.Refunded': { cents: 1 } } });
    await second.send(avro({ registry, schema }), ...(await first.read(avro({ registry }))));
    expect(recordName((await second.read(avro({ registry })))[0].body)).toBe('shop.Refunded');
  });

  test('rejects a value that fits several branches', async () => {
    const { send } = await start();
    await expect(send(avro({ registry, schema }), { body: { cents: 90 } })).rejects.toThrow(
      /body is .* fits shop.Paid and shop.Refunded; choose one/,
    );
    await expect(
      send(avro({ registry, schema }), { body: withRecordName('Sent', { cents: 1 }) }),
    ).rejects.toThrow('it has no branch Sent');
    const enums = ['A', 'B'].map((name) => ({ type: 'enum', name, symbols: ['ON', name] }));
    await expect((await start()).send(avro({ registry, schema: enums }), 'ON')).rejects.toThrow(
      'fits A and B',
    );
  });

  test('gives a decoded record another branch only if fields were added to it', async () => {
    const [first, second] = [await start(), await start()];
    const value = avro({
      registry,
      schema: [record('Draft', { id: 'int' }), record('Out', { id: 'int', url: 'string' })],
    });
    await first.send(value, { id: 1 });
    await second.send(value, Object.assign((await first.read(value))[0], { url: 'u' }));
    expect(await second.read(value)).toEqual([{ id: 1, url: 'u' }]);
  });

  test('tries each branch of a nested value a bounded number of times', async () => {
    const fields = (type: string, next: unknown[]) => ({
      next: ['null', ...next],
      v: { type: 'array', items: type },
    });
    const value = avro({
      registry,
      strict: false,
      schema: record('A', fields('int', ['A', record('B', fields('string', ['A', 'B']))])),
    });
    let [chain, reads]: Any[] = [null, 0];
    for (let depth = 0; depth < 14; depth++)
      chain = Object.defineProperty({ next: chain }, 'v', { enumerable: true, get: () => [++reads] });
    const { topic } = await start();
    await value.prepare?.(topic);
    value.serialize(chain, topic);
    expect(reads).toBeLessThan(5_000);
  });

  test('leaves the dates of a stream as they are', async () => {
    const { send, read } = await start();
    const times = [
      { type: 'int', logicalType: 'date' },
      { type: 'long', logicalType: 'timestamp-millis' },
    ];
    const value = avro({ registry, schema: record('At', { at: times }) });
    await send(value, { at: new Date(5) });
    expect(decodeState(encodeState(await read(value)))).toEqual([{ at: new Date(5) }]);
  });

  test('rejects ambiguous JSON text too', () => {
    const encoder = avroCodec({ text: JSON.stringify([PAID, REFUNDED]), referenced: [] }).encoder();
    expect(() => encoder.encode(parseJson('{"cents":90}'), {})).toThrow('fits shop.Paid and shop.Refunded');
    expect(encoder.encode(parseJson('{"shop.Refunded":{"cents":1}}'), {})).toEqual(Uint8Array.of(2, 2));
  });

  test('finds the branch by a field of another type', async () => {
    const { send, read } = await start();
    const value = avro({ registry, schema: [PAID, record('Quoted', { cents: 'string' })] });
    await send(value, { cents: '1' }, { cents: 1 });
    expect((await read(value, 2)).map(recordName)).toEqual(['Quoted', 'shop.Paid']);
  });
});

test("an Avro consumer's schema decides whether a time is a Date", async () => {
  const at = (unit: string) =>
    avro({ registry, schema: record('At', { at: { type: 'long', logicalType: `timestamp-${unit}` } }) });
  const [exact, finer] = [await start(), await start()];
  await exact.send(at('millis'), { at: new Date(5) });
  await exact.send(at('micros'), { at: new Date(5) });
  expect(await exact.read(at('millis'), 2)).toEqual(Array(2).fill({ at: new Date(5) }));
  expect(await exact.read(at('micros'), 2)).toEqual(
    Array(2).fill({ at: new TimeValue('timestamp', 5_000n, 'micros') }),
  );
  await finer.send(at('micros'), { at: 5_001 });
  await expect(finer.read(at('millis'))).rejects.toThrow('cannot be read exactly as a timestamp-millis');
});

describe("a Protobuf consumer's schema", () => {
  const order = (fields: string) => protobuf({ registry, schema: proto(`message Order { ${fields} }`) });

  test('names the fields, and forwarding keeps those that it lacks', async () => {
    const [first, second] = [await start(), await start()];
    const older = 'string name = 1; int32 cents = 2; bool gift = 3;';
    const newer = 'string title = 1; int64 cents = 2; repeated string tags = 4;';
    await first.send(order(older), { name: 'tea', cents: -5, gift: true });
    const values = await first.read(order(newer));
    expect(values).toMatchObject([{ title: 'tea', cents: -5n, tags: [] }]);
    await second.send(order(newer), ...values);
    expect(await second.read(order(older))).toMatchObject([{ name: 'tea', cents: -5, gift: true }]);
  });

  test.each([
    ['int64 a = 1;', 2n ** 40n, 'int32 a = 1;', '1099511627776 is out of range'],
    ['string a = 1;', 'x', 'int32 a = 1;', 'Order.a (string) cannot be read as shop.Order.a (int32)'],
    ['repeated string a = 1;', ['x', 'y'], 'string a = 1;', 'it has 2 values'],
    ['map<string, int32> a = 1;', { x: -1 }, 'map<string, uint32> a = 1;', '-1 is out of range'],
  ])('rejects a value of %s that it would change', async (written, a, wanted, reason) => {
    const { send, read } = await start();
    await send(order(written), { a });
    await expect(read(order(wanted))).rejects.toThrow(reason);
  });

  test('keeps a field that it lacks from replacing a new value, and out of another message', async () => {
    const [first, second, third] = [await start(), await start(), await start()];
    const whole = order('string name = 1; string email = 2;');
    await first.send(whole, { name: 'Ada', email: 'old' });
    const [value] = await first.read(order('string name = 1;'));
    await second.send(whole, { ...value, email: '' });
    const profile = protobuf({
      registry,
      schema: proto('message Profile { string name = 1; string nick = 2; }'),
    });
    await third.send(profile, value);
    expect([await second.read(whole), await third.read(profile)]).toMatchObject([
      [{ email: '' }],
      [{ nick: '' }],
    ]);
  });

  test('is not needed to forward every message of a file', async () => {
    const [first, second] = [await start(), await start()];
    await first.send(protobuf({ registry, schema: EVENTS, message: 'shop.Refunded' }), { cents: 1 });
    await second.send(protobuf({ registry, schema: EVENTS }), ...(await first.read(protobuf({ registry }))));
    expect(await second.read(protobuf({ registry }))).toEqual([{ $typeName: 'shop.Refunded', cents: 1 }]);
  });
});

describe('JSON Schema', () => {
  const closed = (properties: object, more = {}) => ({
    type: 'object',
    properties,
    additionalProperties: false,
    ...more,
  });
  const text = { type: 'string' };

  test("a consumer's schema adds defaults and leaves out what it forbids, also under another title", async () => {
    const { send, read } = await start();
    const written = closed(
      { note: text, lines: { type: 'array', items: closed({ a: text, b: text }) } },
      { title: 'One' },
    );
    await send(jsonSchema({ registry, schema: written }), { lines: [{ a: 'a', b: 'b' }] });
    const lines = { type: 'array', items: { anyOf: [{ type: 'null' }, { $ref: '#/definitions/line' }] } };
    const definitions = {
      line: closed({ a: text, c: { ...text, default: 'c' }, d: { ...text, default: null } }),
    };
    const schema = closed({ note: { ...text, default: 'unused' }, lines }, { title: 'Two', definitions });
    expect(await read(jsonSchema({ registry, schema }))).toEqual([{ lines: [{ a: 'a', c: 'c' }] }]);
  });

  test("a consumer's schema rejects another type, but not a value that breaks a newer constraint", async () => {
    const { send, read } = await start();
    await send(jsonSchema({ registry, schema: closed({ a: text, n: { type: 'integer' } }) }), {
      a: 'long',
      n: 2n ** 60n,
    });
    const readAs = (a: object) =>
      read(jsonSchema({ registry, schema: closed({ a, n: { type: 'integer' } }) }));
    expect(await readAs({ ...text, maxLength: 1 })).toEqual([{ a: 'long', n: 2n ** 60n }]);
    await expect(readAs({ type: 'number' })).rejects.toThrow('#/a: Instance type "string" is invalid');
  });

  test.each([
    [{ if: { required: ['a'] }, [THEN]: { properties: { a: text, b: text } }, unevaluatedProperties: false }],
    [{ anyOf: [{ properties: { a: text } }, { properties: { b: text } }], unevaluatedProperties: false }],
  ])('a valid value is read whole (%#)', async (more) => {
    const { send, read } = await start();
    const schema = { $schema: 'https://json-schema.org/draft/2019-09/schema', ...more };
    await send(jsonSchema({ registry, schema }), { a: 'a', b: 'b' });
    const properties = { a: { pattern: '^a\\-?$' } };
    expect(await read(jsonSchema({ registry, schema: { ...schema, properties } }))).toEqual([
      { a: 'a', b: 'b' },
    ]);
  });

  const kind = (name: string, more: object) => closed({ ...more, kind: { const: name } });
  test.each([
    [closed({ a: text }), { b: 1 }, '#/b: The schema does not allow this property'],
    [
      closed({ a: { anyOf: [{ ...text, maxLength: 1 }, { type: 'null' }] } }),
      { a: 'xy' },
      '#/a: String is too long',
    ],
    [
      closed({ a: { oneOf: [{ type: 'null' }, text] } }),
      { a: 1 },
      /Expected "null".* Or: .*Expected "string"/,
    ],
    [
      { oneOf: [kind('x', { a: text }), kind('y', { b: text })] },
      { kind: 'x', a: 1 },
      '#/a: Instance type "number"',
    ],
    [{ oneOf: [text, { ...text, minLength: 1 }, { type: 'null' }] }, 'x', '(2 matches)'],
  ])('an error names the reason (%#)', async (schema, value, reason) => {
    await expect((await start()).send(jsonSchema({ registry, schema }), value)).rejects.toThrow(reason);
  });
});

test('a partitioner sees the value as it was while the metadata loads', async () => {
  const { client, topic } = await start(3);
  const producer = client.producer({ value: json(), partitioner: ({ record }: Any) => record.value.cents });
  const value = new Public();
  const sent = [0, 1, 2].map((cents) => {
    value.set(cents);
    return producer.send({ topic, value });
  });
  expect((await Promise.all(sent)).map(({ partition }) => partition)).toEqual([0, 1, 2]);
});

test('a serializer that loads gets an unchanged instance itself, and a Date as it was', async () => {
  const { client, topic } = await start();
  const seen: unknown[] = [];
  let loading: Any = Promise.resolve().then(() => (loading = undefined));
  const serialize = (value: unknown) => string.serialize(`${seen.push(value)}`, '');
  const producer = client.producer({ value: { prepare: () => loading, serialize } });
  const [instance, date] = [new Private(), new Date(1)];
  const sent = [instance, date].map((value) => producer.send({ topic, value }));
  date.setTime(2);
  await Promise.all(sent);
  expect(seen[0]).toBe(instance);
  expect(seen[1]).toEqual(new Date(1));
});

test.each([{}, 5, [], Array(500).fill('a')])('the serde string rejects other types (%#)', (value) => {
  expect(() => string.serialize(value as string, '')).toThrow('expects a string');
});

test('operators compare decimals and times by value, and warn where they cannot be exact', () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const [price, fee]: Any[] = ['19.99', '5.00'].map(Decimal.from);
  expect([price > fee, Number(price), `${fee}`, String(fee)]).toEqual([true, 19.99, '5.00', '5.00']);
  const time: Any = TimeValue.parse;
  expect(time('2027-01-01T00:00:00Z') < time('2027-01-01T00:00:00.000001Z')).toBe(true);
  expect(warn).not.toHaveBeenCalled();
  expect(price + fee).toBe('19.995.00');
  expect(Number(Decimal.from('9007199254740993'))).toBe(2 ** 53);
  expect(warn.mock.calls.flat()).toEqual([
    expect.stringContaining('Use plus'),
    expect.stringContaining('rounded'),
  ]);
  warn.mockRestore();
});
