/**
 * Tests that `send` captures a record's bytes at the time of the call, and rejects invalid records with
 * helpful errors.
 */

import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { ProducerOptions } from '../../../src/core/client/producer/options.ts';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import type { HeadersInput } from '../../../src/core/client/producer/record.ts';
import { bufferReusingVariants } from '../../../src/core/client/serde.ts';
import { setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import { FakeCluster } from './support/fake-cluster.ts';

setCodecLoader(nodeCodecs(silentLogger));

const setUp = () => {
  const fake = new FakeCluster(3);
  const topic = fake.addTopic('t', 1);
  return { fake, topic, cluster: fake.connect() };
};
const text = (bytes: Uint8Array | null | undefined) => bytes && new TextDecoder().decode(bytes);

describe('a buffer that is reused immediately', () => {
  const reuse = async (
    { fake, cluster }: ReturnType<typeof setUp>,
    options: ProducerOptions,
    record: { readonly topic: string; readonly partition?: number },
  ) => {
    const producer = new Producer(cluster, options);
    const buffer = Buffer.alloc(1);
    const headers = { h: buffer };
    const sent = Array.from('123', (digit) => {
      buffer.write(digit);
      return producer.send({ ...record, key: buffer, value: buffer, headers });
    });
    buffer.write('x');
    await fake.world.settle(Promise.all(sent));
    await fake.world.settle(producer.close());
  };
  const written = (fake: FakeCluster, topic: string) =>
    (fake.topics.get(topic)?.partitions ?? []).flatMap(({ batches }) =>
      batches.flatMap(({ bytes }) =>
        decodeRecords(bytes).map(({ key, value, headers }) =>
          [key, value, headers[0]?.value].map(text).join(''),
        ),
      ),
    );

  test('is copied by send if the topic is not known yet', async () => {
    const world = setUp();
    await reuse(world, {}, { topic: 't' });
    expect(written(world.fake, 't')).toEqual(['111', '222', '333']);
  });

  test('is copied if the topic or partition is created later', async () => {
    const world = setUp();
    world.fake.world.schedule(300, 'create topic', () => world.fake.addTopic('later', 1));
    await reuse(world, {}, { topic: 'later' });
    expect(written(world.fake, 'later')).toEqual(['111', '222', '333']);
    await reuse(world, {}, { topic: 't' });
    world.fake.world.schedule(300, 'add a partition', () => {
      world.fake.addTopic('u', 1);
    });
    world.fake.addTopic('u', 0);
    await reuse(world, {}, { topic: 'u', partition: 0 });
    expect(written(world.fake, 'u')).toEqual(['111', '222', '333']);
  });

  test('is copied if the producer buffer is full, and with compression', async () => {
    const world = setUp();
    await reuse(world, { bufferBytesMax: 150 }, { topic: 't' });
    await reuse(world, { compression: 'gzip' }, { topic: 't' });
    expect(written(world.fake, 't')).toEqual(['111', '222', '333', '111', '222', '333']);
  });

  test('may belong to a serializer, even to that of both key and value', async () => {
    const { fake, cluster } = setUp();
    const buffer = Buffer.alloc(1);
    const serialize = (value: number) => buffer.fill(String(value));
    const digit = { serialize };
    const producer = new Producer<number, number>(cluster, { key: digit, value: digit });
    // The first three wait for their topic, the others do not.
    for (let round = 0; round < 2; round++) {
      const sent = [1, 2, 3].map((key) => producer.send({ topic: 't', key, value: key + 3 }));
      await fake.world.settle(Promise.all(sent));
    }
    expect(written(fake, 't')).toEqual(['14', '25', '36', '14', '25', '36']);
    await fake.world.settle(producer.close());
  });

  test('can hold successive values, even if a logger or partitioner sends more records', async () => {
    const { fake, topic, cluster } = setUp();
    const serialize = (value: string) => Buffer.from(value);
    bufferReusingVariants.set(serialize, () => {
      const buffer = Buffer.alloc(1);
      return (value: string) => buffer.fill(value);
    });
    const value = { serialize };
    const first = new Producer<string, string>(cluster, { key: value, value });
    await fake.world.settle(first.send({ topic: 't', value: '1' }));
    const logged = new Producer<string, string>(cluster, { key: value, value });
    fake.warned.push = () => Number(void logged.send({ topic: 't', value: '2' }));
    // The unknown field triggers a warning, which calls the logger.
    await fake.world.settle(logged.send({ topic: 't', value: '3', header: {} } as never));
    const options: ProducerOptions<string, string> = {
      key: value,
      value,
      partitioner({ record }) {
        if (record.value === '6') void parted.send({ topic: 't', value: '5' });
        return 0;
      },
    };
    const parted = new Producer<string, string>(cluster, options);
    for (const each of ['4', '6']) await fake.world.settle(parted.send({ topic: 't', value: each }));
    expect(topic.partitions[0]?.values()).toEqual(['1', '2', '3', '4', '5', '6']);
    for (const producer of [first, logged, parted]) await fake.world.settle(producer.close());
  });

  test('a reused record object keeps the destination that it had at the time of send', async () => {
    const { fake, topic, cluster } = setUp();
    fake.addTopic('u', 2);
    const producer = new Producer(cluster, { bufferBytesMax: 150 });
    const record = { topic: 't', value: 'a', partition: 0 };
    const first = producer.send(record);
    Object.assign(record, { topic: 'u', value: 'b', partition: 1 });
    const second = producer.send(record);
    Object.assign(record, { topic: 'nowhere', value: 'c', partition: 7 });
    expect(await fake.world.settle(Promise.all([first, second]))).toMatchObject([
      { topic: 't', partition: 0 },
      { topic: 'u', partition: 1 },
    ]);
    expect(topic.partitions[0]?.values()).toEqual(['a']);
    const list = [{ topic: 't', value: 'd', timestamp: 5 }];
    const many = producer.sendMany(list);
    list.length = 0;
    expect(await fake.world.settle(many)).toMatchObject([{ timestamp: 5 }]);
    await fake.world.settle(producer.close());
  });
});

describe('an incomplete record', () => {
  const cases: readonly [what: string, record: unknown, says: RegExp][] = [
    ['no value', { topic: 't', key: 'k', value: undefined }, /value.*null/],
    ['a misspelt value', { topic: 't', key: 'k', val: 'x' }, /no value/],
    [
      'messages',
      { topic: 't', messages: [{ value: 'x' }] },
      /messages.*send\(\{ topic, key, value \}\).*sendMany/,
    ],
    ['no topic', { value: 'x' }, /topic/],
    ['an empty topic', { topic: '', value: 'x' }, /topic/],
    ['a topic alone', 't', /\{ topic, key, value \}/],
    ['a list', [{ topic: 't', value: 'x' }], /sendMany/],
    ['nothing', undefined, /\{ topic, key, value \}/],
  ];
  test.each(cases)('is rejected with a suggested fix: %s', async (_, record, says) => {
    const { fake, topic, cluster } = setUp();
    const producer = new Producer(cluster, {});
    const rejection = { code: 'INVALID_RECORD', message: expect.stringMatching(says) };
    await expect(producer.send(record as never)).rejects.toMatchObject(rejection);
    await expect(
      fake.world.settle(producer.sendMany([record as never, { topic: 't', value: 'fine' }])),
    ).rejects.toMatchObject({ results: [rejection, { offset: 0 }] });
    await fake.world.settle(producer.close());
    expect(topic.partitions[0]?.values()).toEqual(['fine']);
  });

  test('sendMany rejects anything but an array of records', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, {});
    for (const records of [
      { topic: 't', messages: [{ value: 'x' }] },
      { topic: 't', value: 'x' },
      undefined,
    ]) {
      await expect(producer.sendMany(records as never)).rejects.toMatchObject({
        code: 'INVALID_RECORD',
        message: expect.stringContaining('[{ topic, key, value }'),
      });
    }
    await fake.world.settle(producer.close());
  });

  test('null is a tombstone', async () => {
    const { fake, topic, cluster } = setUp();
    const producer = new Producer(cluster, {});
    await fake.world.settle(producer.send({ topic: 't', key: 'k', value: null }));
    const [batch] = topic.partitions[0]?.batches ?? [];
    expect(batch && decodeRecords(batch.bytes)[0]?.value).toBeNull();
    await fake.world.settle(producer.close());
  });
});

test('headers may be an object, a list, a Map, or whatever else yields names with values', async () => {
  const { fake, topic, cluster } = setUp();
  const producer = new Producer(cluster, {});
  const inputs: HeadersInput[] = [
    { a: '1', b: null },
    [
      { key: 'a', value: '1' },
      { key: 'b', value: null },
    ],
    new Map([
      ['a', Buffer.from('1')],
      ['b', null],
    ]),
    [
      ['a', '1'],
      ['b', null],
    ],
  ];
  for (const headers of inputs) await fake.world.settle(producer.send({ topic: 't', value: 'v', headers }));
  await fake.world.settle(producer.send({ topic: 't', value: 'v', headers: new Headers({ a: '1' }) }));
  const headersOf = ({ bytes }: { bytes: Uint8Array }) =>
    decodeRecords(bytes)[0]?.headers.map(({ key, value }) => [key, text(value)]);
  expect(topic.partitions[0]?.batches.map(headersOf)).toEqual([
    ...inputs.map(() => [
      ['a', '1'],
      ['b', null],
    ]),
    [['a', '1']],
  ]);
  await expect(
    fake.world.settle(producer.send({ topic: 't', value: 'v', headers: 'a=1' as never })),
  ).rejects.toMatchObject({ code: 'SERIALIZATION_FAILED' });
  await fake.world.settle(producer.close());
});

test('unknown record fields cause one warning, and the fields of a consumed record cause none', async () => {
  const { fake, cluster } = setUp();
  const producer = new Producer(cluster, {});
  const record = { topic: 't', value: 'v', offset: 3, leaderEpoch: 0, header: { a: '1' } };
  await fake.world.settle(Promise.all([producer.send(record), producer.send(record)]));
  expect(fake.warned).toEqual([expect.stringMatching(/header is unknown.*headers/)]);
  await fake.world.settle(producer.close());
});
