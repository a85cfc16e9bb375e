import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ClientError, DeliveryError } from '../../../src/core/client/errors.ts';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import type { RecordMetadata } from '../../../src/core/client/producer/record.ts';
import { json } from '../../../src/core/client/serde.ts';
import { FakeCluster } from './support/fake-cluster.ts';
import type { Fault } from './support/fake-link.ts';
import type { FakeLog } from './support/fake-log.ts';

const setUp = (seed: string | number = 1, partitions = 3) => {
  const fake = new FakeCluster(seed);
  const topic = fake.addTopic('t', partitions);
  const cluster = fake.connect();
  return { fake, topic, cluster };
};

describe('producer', () => {
  test('delivers records in order to the partition of their key, and returns their offsets', async () => {
    const { fake, topic, cluster } = setUp();
    const producer = new Producer<string, string>(cluster, {});
    const sent = Array.from({ length: 20 }, (_, i) =>
      producer.send({ topic: 't', key: 'k', value: `v${i}` }),
    );
    const written = await fake.world.settle(Promise.all(sent));
    expect(new Set(written.map(({ partition }) => partition)).size).toBe(1);
    expect(written.map(({ offset }) => offset)).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(topic.partitions[written[0]?.partition ?? -1]?.values()).toEqual(written.map((_, i) => `v${i}`));
    await fake.world.settle(producer.close());
  });

  test('sendMany returns one promise with the results in order', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, {});
    const records = Array.from({ length: 6 }, (_, i) => ({ topic: 't', partition: i % 2, value: `${i}` }));
    const written = await fake.world.settle(producer.sendMany(records));
    expect(written.map(({ partition, offset }) => [partition, offset])).toEqual([
      [0, 0],
      [1, 0],
      [0, 1],
      [1, 1],
      [0, 2],
      [1, 2],
    ]);
    expect(await fake.world.settle(producer.sendMany([]))).toEqual([]);
    await fake.world.settle(producer.close());
  });

  test('waits for a topic that appears later', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, {});
    const sent = producer.send({ topic: 'later', value: 'v' });
    fake.world.schedule(700, 'create topic', () => fake.addTopic('later', 1));
    expect((await fake.world.settle(sent)).offset).toBe(0);
    await fake.world.settle(producer.close());
  });

  test('requests its producer id once, in parallel with the topic metadata', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, {});
    const ids = () => fake.sent.filter(({ api }) => api === 'InitProducerId').length;
    const sent = producer.send({ topic: 'later', value: 'v' });
    await fake.world.run(fake.nowMs + 500);
    expect(ids()).toBe(1);
    fake.addTopic('later', 1);
    await fake.world.settle(sent);
    expect(ids()).toBe(1);
    await fake.world.settle(producer.close());
  });

  test('rejects a record with an unknown topic, an invalid partition or an invalid value', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer<string, unknown>(cluster, {
      maxBlockMs: 1000,
      value: { serialize: (value) => (value as () => Uint8Array)() },
    });
    const bytes = () => new Uint8Array(1);
    await expect(fake.world.settle(producer.send({ topic: 'never', value: bytes }))).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    });
    await expect(
      fake.world.settle(producer.send({ topic: 't', partition: 7, value: bytes })),
    ).rejects.toMatchObject({ code: 'INVALID_RECORD' });
    await expect(fake.world.settle(producer.send({ topic: 't', value: 1 }))).rejects.toMatchObject({
      code: 'SERIALIZATION_FAILED',
    });
    await fake.world.settle(producer.close());
    await expect(producer.send({ topic: 't', value: bytes })).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('rejects values and headers that are neither strings nor bytes, and invalid timestamps', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, {});
    const odd = [
      { value: 12 },
      { value: {} },
      { key: true, value: 'v' },
      { value: 'v', headers: { a: 1 } },
      { value: 'v', headers: [{ key: 1, value: 'a' }] },
      { value: 'v', timestamp: -1 },
      { value: 'v', timestamp: 1.5 },
    ];
    for (const record of odd) {
      const sent = producer.send({ topic: 't', ...record } as never);
      await expect(fake.world.settle(sent)).rejects.toMatchObject({ code: 'SERIALIZATION_FAILED' });
    }
    await fake.world.settle(producer.send({ topic: 't', value: Buffer.from('v') }));
    expect(producer.bufferedBytes).toBe(0);
    await fake.world.settle(producer.close());
  });

  test('a non-numeric partition fails only its own record', async () => {
    const { fake, cluster } = setUp(1, 4);
    const producer = new Producer(cluster, {});
    const sent = ['0', 3].map((partition) =>
      producer.send({ topic: 't', value: 'v', partition: partition as never }),
    );
    expect(await fake.world.settle(Promise.allSettled(sent))).toMatchObject([
      { reason: { code: 'INVALID_RECORD' } },
      { value: { partition: 3 } },
    ]);
    await fake.world.settle(producer.close());
  });

  test('a missing header value is written as null and affects no other record', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, {});
    const headers = { trace: undefined } as never;
    const sent = [{ value: 'a', headers }, { value: 'b' }].map((each) =>
      producer.send({ topic: 't', ...each }),
    );
    await fake.world.settle(Promise.all(sent));
    expect(topic.partitions[0]?.values()).toEqual(['a', 'b']);
    await fake.world.settle(producer.close());
  });

  test('queues records when the buffer is full, and rejects them when the queue is full', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { bufferBytesMax: 1000 });
    const value = new Uint8Array(400);
    const sent = Array.from({ length: 6 }, () => producer.send({ topic: 't', value }));
    const results = await fake.world.settle(Promise.allSettled(sent));
    // Two records fit in the buffer, two are queued, and the rest are rejected.
    expect(results.map(({ status }) => status)).toEqual([
      'fulfilled',
      'fulfilled',
      'fulfilled',
      'fulfilled',
      'rejected',
      'rejected',
    ]);
    expect((results[5] as PromiseRejectedResult).reason).toMatchObject({
      code: 'BUFFER_EXHAUSTED',
      retriable: true,
    });
    await fake.world.settle(producer.close());
  });

  test('ready() lets a loop run at the pace of the cluster', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { bufferBytesMax: 2000 });
    let delivered = 0;
    const run = async () => {
      for (let i = 0; i < 100; i++) {
        await producer.ready();
        expect(producer.bufferedBytes).toBeLessThan(2000);
        void producer.send({ topic: 't', value: new Uint8Array(300) }).then(() => delivered++);
      }
      await producer.flush();
    };
    await fake.world.settle(run());
    expect(delivered).toBe(100);
    await fake.world.settle(producer.close());
  });

  test('close resolves pending ready() calls, even while records wait for their topic', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { bufferBytesMax: 1000 });
    const sent = Promise.allSettled([producer.send({ topic: 'never', value: new Uint8Array(1000) })]);
    const ready = producer.ready();
    await fake.world.settle(producer.close({ timeoutMs: 100 }));
    expect(await fake.world.settle(sent)).toMatchObject([{ reason: { code: 'CLOSED' } }]);
    await fake.world.settle(ready);
    expect(producer.bufferedBytes).toBe(0);
  });

  test.each([
    [{}, 1],
    [{ lingerMs: 0 }, 3],
    [{ lingerMs: 5 }, 0],
  ])('with the options %j, three sends in a row start %i requests at once', async (options, requests) => {
    const { fake, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, options);
    await fake.world.settle(producer.send({ topic: 't', value: 'first' }));
    for (const value of ['a', 'b', 'c']) {
      void producer.send({ topic: 't', value });
      await new Promise(setImmediate);
    }
    expect(producer.metrics().requestsInFlight).toBe(requests);
    await fake.world.settle(producer.close());
  });

  test('flush sends without lingering and resolves when all is acknowledged', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { lingerMs: 10_000 });
    let done = false;
    void producer.send({ topic: 't', value: 'v' }).then(() => {
      done = true;
    });
    await fake.world.run(fake.nowMs + 1000);
    expect(done).toBe(false);
    const before = fake.nowMs;
    await fake.world.settle(producer.flush());
    expect(done).toBe(true);
    expect(fake.nowMs - before).toBeLessThan(100);
    await fake.world.settle(producer.close());
  });

  test('a delivery timeout is a typed error that reports an unknown outcome', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, { deliveryTimeoutMs: 2000, requestTimeoutMs: 500 });
    fake.fault = (api) => (api === 'Produce' ? { kind: 'lose-reply' } : { kind: 'ok' });
    const error = await fake.world.settle(producer.send({ topic: 't', value: 'v' })).catch((e: unknown) => e);
    expect(error).toBeInstanceOf(DeliveryError);
    expect(error).toMatchObject({ code: 'DELIVERY_TIMEOUT', maybeWritten: true, topic: 't', partition: 0 });
    expect(topic.partitions[0]?.values()).toEqual(['v']);
    await fake.world.settle(producer.close());
  });

  test('a non-retriable error is reported immediately, and later records use a new epoch', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, { lingerMs: 0 });
    let rejections = 1;
    fake.fault = (api) =>
      api === 'Produce' && rejections-- > 0 ? { kind: 'reject', error: 'MESSAGE_TOO_LARGE' } : { kind: 'ok' };
    const first = producer.send({ topic: 't', value: 'too large' });
    await expect(fake.world.settle(first)).rejects.toMatchObject({
      code: 'DELIVERY_FAILED',
      maybeWritten: false,
    });
    // The failed batch left a sequence gap. The broker reports it, and the producer bumps its epoch.
    const second = await fake.world.settle(producer.send({ topic: 't', value: 'fine' }));
    expect(second.offset).toBe(0);
    expect(topic.partitions[0]?.values()).toEqual(['fine']);
    await fake.world.settle(producer.close());
  });

  test('an unresponsive leader delays records only until its successor is known', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, {});
    await fake.world.settle(producer.send({ topic: 't', value: '0' }));
    fake.fault = (_, nodeId) => ({ kind: nodeId === 1 ? 'hang' : 'ok' });
    const sent = producer.send({ topic: 't', value: '1' });
    fake.world.schedule(200, 'election', () => fake.moveLeader(topic.partitions[0] as FakeLog, 2));
    const before = fake.nowMs;
    await fake.world.settle(sent);
    expect(fake.nowMs - before).toBeLessThan(2500);
    await fake.world.settle(producer.close());
  });

  test('a new leader is found quickly regardless of the backoff for the dead one', async () => {
    for (const electedAfterMs of [100, 300, 450, 800, 1300]) {
      const { fake, topic, cluster } = setUp(electedAfterMs, 1);
      const producer = new Producer(cluster, {});
      await fake.world.settle(producer.send({ topic: 't', value: '0' }));
      fake.fault = (_, nodeId) => ({ kind: nodeId === 1 ? 'lose-request' : 'ok' });
      const sent = producer.send({ topic: 't', value: '1' });
      fake.world.schedule(electedAfterMs, 'election', () =>
        fake.moveLeader(topic.partitions[0] as FakeLog, 2),
      );
      const before = fake.nowMs;
      await fake.world.settle(sent);
      expect(fake.nowMs - before).toBeLessThan(electedAfterMs + 120);
      await fake.world.settle(producer.close());
    }
  });

  test('a new leader does not inherit the backoff of the previous one (KIP-951)', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, {});
    await fake.world.settle(producer.send({ topic: 't', value: '0' }));
    let rejections = 1;
    fake.fault = (api, nodeId) => {
      if (nodeId === 1) return { kind: 'lose-request' };
      const isRejected = api === 'Produce' && rejections-- > 0;
      return isRejected ? { kind: 'reject', error: 'NOT_LEADER_OR_FOLLOWER' } : { kind: 'ok' };
    };
    const sent = producer.send({ topic: 't', value: '1' });
    fake.world.schedule(1300, 'election', () => fake.moveLeader(topic.partitions[0] as FakeLog, 2));
    const before = fake.nowMs;
    await fake.world.settle(sent);
    expect(rejections).toBeLessThan(1);
    expect(fake.nowMs - before).toBeLessThan(1500);
    await fake.world.settle(producer.close());
  });

  test('a broker that forgot the producer gets a new epoch, and every record once (KIP-360)', async () => {
    const { fake, topic, cluster } = setUp(1, 1);
    const producer = new Producer(cluster, { lingerMs: 0 });
    const log = topic.partitions[0] as FakeLog;
    await fake.world.settle(producer.send({ topic: 't', value: '0' }));
    log.producers.clear();
    const written = await fake.world.settle(
      Promise.all(['1', '2', '3'].map((value) => producer.send({ topic: 't', value }))),
    );
    expect(written.map(({ offset }) => offset)).toEqual([1, 2, 3]);
    expect(log.values()).toEqual(['0', '1', '2', '3']);
    await fake.world.settle(producer.close());
  });

  test('acks 0 resolves without an offset', async () => {
    const { fake, cluster } = setUp();
    const producer = new Producer(cluster, { acks: 0 });
    expect((await fake.world.settle(producer.send({ topic: 't', value: 'v' }))).offset).toBe(-1);
    await fake.world.settle(producer.close());
  });

  test('options out of range are rejected with a message that says what to change', () => {
    const { cluster } = setUp();
    expect(() => new Producer(cluster, { batchBytes: 0 })).toThrow(/batchBytes must be an integer from 1/);
    expect(() => new Producer(cluster, { acks: 1, idempotent: true })).toThrow(ClientError);
    const typed: readonly [options: object, says: RegExp][] = [
      [{ lingerMs: '5' }, /not "5"/],
      [{ acks: '1' }, /not "1"/],
      [{ value: json }, /value must be a serializer.*json\(\)/],
      [{ key: JSON.stringify }, /key must be a serializer/],
      [{ partitioner: 'random' }, /partitioner must be a function.*"random"/],
    ];
    for (const [options, says] of typed)
      expect(() => new Producer(cluster, options as never)).toThrow(
        expect.objectContaining({ code: 'INVALID_CONFIG', message: expect.stringMatching(says) }),
      );
  });
});

const faultArbitrary: fc.Arbitrary<Fault> = fc.oneof(
  { weight: 12, arbitrary: fc.constant<Fault>({ kind: 'ok' }) },
  { weight: 2, arbitrary: fc.constant<Fault>({ kind: 'lose-request' }) },
  { weight: 2, arbitrary: fc.constant<Fault>({ kind: 'lose-reply' }) },
  { weight: 1, arbitrary: fc.constant<Fault>({ kind: 'hang' }) },
  { weight: 2, arbitrary: fc.nat(400).map((delayMs): Fault => ({ kind: 'late', delayMs })) },
  { weight: 2, arbitrary: fc.nat(60).map((delayMs): Fault => ({ kind: 'ok', delayMs })) },
  {
    weight: 3,
    arbitrary: fc
      .constantFrom('NOT_ENOUGH_REPLICAS', 'NOT_LEADER_OR_FOLLOWER', 'REQUEST_TIMED_OUT', 'UNKNOWN_TOPIC_ID')
      .map((error): Fault => ({ kind: 'reject', error: error as NonNullable<Fault['error']> })),
  },
);

type Event = { kind: 'move' | 'kill' | 'disconnect'; node: number; atMs: number };
const eventArbitrary: fc.Arbitrary<Event> = fc.record({
  kind: fc.constantFrom('move', 'kill', 'disconnect'),
  node: fc.integer({ min: 1, max: 3 }),
  atMs: fc.nat(4000),
});

test('whatever brokers do, each send settles once, and each acknowledged record is in the log once, in order', async () => {
  await fc.assert(
    fc.property(
      fc.nat(),
      fc.array(faultArbitrary, { minLength: 1, maxLength: 60 }),
      fc.array(eventArbitrary, { maxLength: 6 }),
      fc.record({
        records: fc.integer({ min: 1, max: 120 }),
        lingerMs: fc.constantFrom(0, 5),
        batchBytes: fc.constantFrom(100, 400, 65_536),
        deliveryTimeoutMs: fc.constantFrom(400, 3_000, 120_000),
        timeoutMs: fc.constantFrom(undefined, undefined, 3, 50, 300),
      }),
      async (seed, faults, events, { records, timeoutMs, ...options }) => {
        const fake = new FakeCluster(seed);
        const topic = fake.addTopic('t', 2);
        const cluster = fake.connect();
        let next = 0;
        fake.fault = (api) => (api === 'Produce' ? (faults[next++] ?? { kind: 'ok' }) : { kind: 'ok' });
        for (const { kind, node, atMs } of events) {
          fake.world.schedule(atMs, kind, () => {
            if (kind === 'move') for (const log of topic.partitions) fake.moveLeader(log, node);
            else if (kind === 'disconnect') fake.disconnect(node);
            else if (fake.down.size === 0) {
              fake.kill(node);
              fake.world.schedule(700, 'restart', () => fake.start(node));
            }
          });
        }
        const producer = new Producer(cluster, { ...options, requestTimeoutMs: 1_000 });
        const outcomes: {
          value: string;
          metadata?: RecordMetadata;
          isUnwritten?: boolean;
          settled: number;
        }[] = [];
        const sends: Promise<void>[] = [];
        for (let i = 0; i < records; i++) {
          const outcome: (typeof outcomes)[number] = { value: `${i}`, settled: 0 };
          outcomes.push(outcome);
          fake.world.schedule(i * 20, 'send', () => {
            sends.push(
              producer
                .send({ topic: 't', partition: i % 2, value: outcome.value }, i % 3 ? {} : { timeoutMs })
                .then(
                  (metadata) => {
                    outcome.metadata = metadata;
                    outcome.settled++;
                  },
                  (error) => {
                    outcome.isUnwritten = error.code === 'TIMED_OUT' && !error.maybeWritten;
                    outcome.settled++;
                  },
                ),
            );
          });
        }
        await fake.world.run(records * 20);
        await fake.world.settle(Promise.all(sends), 200_000);
        // Late requests may still arrive.
        await fake.world.run(fake.nowMs + 1_000);
        expect(outcomes.every(({ settled }) => settled === 1)).toBe(true);
        topic.partitions.forEach((log, partition) => {
          const values = log.values();
          expect(new Set(values).size).toBe(values.length);
          expect(values).toEqual([...values].sort((a, b) => Number(a) - Number(b)));
          for (const { value, metadata, isUnwritten } of outcomes) {
            if (isUnwritten) expect(values).not.toContain(value);
            if (metadata?.partition === partition) expect(values[metadata.offset]).toBe(value);
          }
        });
        await fake.world.settle(producer.close());
        expect(producer.bufferedBytes).toBe(0);
        cluster.close();
      },
    ),
    { numRuns: 300 },
  );
});
