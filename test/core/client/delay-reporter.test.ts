/** Tests that the cause of a delayed record appears in the `waiting` event, the log and the timeout error. */

import { describe, expect, test, vi } from 'vitest';
import type { ClientEvents } from '../../../src/core/client/client-events.ts';
import type { ProducerOptions } from '../../../src/core/client/producer/options.ts';
import { Producer } from '../../../src/core/client/producer/producer.ts';
import { FakeCluster } from './support/fake-cluster.ts';
import type { Fault } from './support/fake-link.ts';

const setUp = (options: ProducerOptions = {}, fault: (api: string) => Fault = () => ({ kind: 'ok' })) => {
  const fake = new FakeCluster(7);
  const topic = fake.addTopic('t', 1);
  fake.fault = fault;
  const cluster = fake.connect();
  const producer = new Producer(cluster, options);
  const waits: (ClientEvents['waiting'] & { readonly atMs: number })[] = [];
  cluster.events.on('waiting', (event) => waits.push({ ...event, atMs: fake.nowMs - startedMs }));
  const startedMs = fake.nowMs;
  return { fake, topic, cluster, producer, waits };
};
const outcome = (sent: Promise<unknown>) => sent.catch((error: unknown) => error);

describe('a topic that does not exist', () => {
  test('is reported within a second and then periodically, while records keep waiting', async () => {
    const { fake, producer, waits } = setUp();
    const sent = [1, 2].map((value) => producer.send({ topic: 'later', value: `${value}` }));
    await fake.world.run(fake.nowMs + 1_000);
    expect(waits).toEqual([
      {
        topic: 'later',
        records: 2,
        waitedMs: expect.any(Number),
        error: expect.objectContaining({
          code: 'UNKNOWN_TOPIC_OR_PARTITION',
          message: expect.stringContaining('"later"'),
        }),
        atMs: expect.any(Number),
      },
    ]);
    await fake.world.run(fake.nowMs + 9_000);
    expect(waits).toHaveLength(2);
    fake.addTopic('later', 1);
    expect(await fake.world.settle(Promise.all(sent))).toMatchObject([{ offset: 0 }, { offset: 1 }]);
    await fake.world.settle(producer.close());
  });

  test('fails records immediately on close, including records that wait for buffer space', async () => {
    const { fake, producer } = setUp({ bufferBytesMax: 200 });
    const sent = [1, 2, 3].map((value) =>
      outcome(producer.send({ topic: 'never', value: new Uint8Array(value) })),
    );
    await fake.world.run(fake.nowMs + 5_000);
    const startedMs = fake.nowMs;
    await fake.world.settle(producer.close());
    expect(fake.nowMs - startedMs).toBeLessThan(10);
    const rejection = { code: 'CLOSED', cause: { code: 'UNKNOWN_TOPIC_OR_PARTITION' } };
    expect(await Promise.all(sent)).toMatchObject([rejection, rejection, rejection]);
  });

  test('fails records within a second of close if no metadata has arrived, while other topics are written', async () => {
    const { fake, producer } = setUp();
    const partition = outcome(producer.send({ topic: 't', partition: 5, value: 'v' }));
    const never = outcome(producer.send({ topic: 'never', value: 'v' }));
    const there = producer.send({ topic: 't', value: 'v' });
    const startedMs = fake.nowMs;
    await fake.world.settle(producer.close());
    expect(fake.nowMs - startedMs).toBeLessThan(1_000);
    expect(await Promise.all([never, partition, there])).toMatchObject([
      { code: 'CLOSED' },
      { code: 'CLOSED', message: expect.stringContaining('no partition 5') },
      { offset: 0 },
    ]);
  });
});

describe('a record that is not acknowledged for some seconds', () => {
  const rejected =
    (error: NonNullable<Fault['error']>) =>
    (api: string): Fault =>
      api === 'Produce' ? { kind: 'reject', error } : { kind: 'ok' };
  const cases: readonly [what: string, fault: (api: string) => Fault, code: string, says: RegExp][] = [
    ['a refusal', rejected('NOT_ENOUGH_REPLICAS'), 'NOT_ENOUGH_REPLICAS', /min\.insync\.replicas/],
    ['silence', (api) => ({ kind: api === 'Produce' ? 'hang' : 'ok' }), 'REQUEST_TIMED_OUT', /node 1/],
    [
      'no producer id',
      (api) => (api === 'InitProducerId' ? { kind: 'lose-request' } : { kind: 'ok' }),
      'NETWORK_EXCEPTION',
      /broke/,
    ],
  ];
  test.each(cases)('reports %s, both while it waits and in its final error', async (_, fault, code, says) => {
    const { fake, producer, waits } = setUp({ deliveryTimeoutMs: 10_000 }, fault);
    const sent = outcome(producer.send({ topic: 't', value: 'v' }));
    await fake.world.run(fake.nowMs + 5_000);
    expect(waits).toMatchObject([{ topic: 't', partition: 0, records: 1, error: { code } }]);
    expect(waits[0]?.atMs).toBeGreaterThan(2_999);
    expect(await fake.world.settle(sent)).toMatchObject({
      code: 'DELIVERY_TIMEOUT',
      message: expect.stringMatching(says),
      cause: { code },
    });
    await fake.world.settle(producer.close());
  });

  test('is reported even if the process was paused in the meantime', async () => {
    const { fake, cluster, producer, waits } = setUp({}, rejected('NOT_ENOUGH_REPLICAS'));
    const sent = outcome(producer.send({ topic: 't', value: 'v' }));
    await fake.world.run(fake.nowMs + 500);
    const { clock } = cluster.runtime;
    const monotonicMs = clock.monotonicMs.bind(clock);
    vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + 5_000);
    await fake.world.run(fake.nowMs + 2_000);
    expect(waits).toMatchObject([{ topic: 't', error: { code: 'NOT_ENOUGH_REPLICAS' } }]);
    await fake.world.settle(producer.close({ timeoutMs: 10 }));
    await sent;
  });

  test('reports a missing leader and a deleted topic', async () => {
    const { fake, producer, waits, topic } = setUp({ deliveryTimeoutMs: 10_000 });
    await fake.world.settle(producer.send({ topic: 't', value: 'v' }));
    for (const log of topic.partitions) log.leader = -1;
    const sent = outcome(producer.send({ topic: 't', value: 'v' }));
    await fake.world.run(fake.nowMs + 5_000);
    expect(waits).toMatchObject([{ error: { code: 'LEADER_NOT_AVAILABLE', message: 't-0 has no leader' } }]);
    fake.topics.delete('t');
    expect(await fake.world.settle(sent)).toMatchObject({ cause: { code: 'UNKNOWN_TOPIC_OR_PARTITION' } });
    await fake.world.settle(producer.close());
  });

  test('is not reported if it is only lingering', async () => {
    const { fake, producer, waits } = setUp({ lingerMs: 20_000 });
    const sent = producer.send({ topic: 't', value: 'v' });
    await fake.world.settle(sent);
    expect(waits).toEqual([]);
    await fake.world.settle(producer.close());
  });

  test('has its broker error included in the error for a full buffer', async () => {
    const { fake, producer } = setUp(
      { bufferBytesMax: 100, maxBlockMs: 4_000 },
      rejected('KAFKA_STORAGE_ERROR'),
    );
    void outcome(producer.send({ topic: 't', value: new Uint8Array(100) }));
    expect(await fake.world.settle(outcome(producer.send({ topic: 't', value: 'v' })))).toMatchObject({
      code: 'BUFFER_EXHAUSTED',
      message: expect.stringContaining('disk'),
      cause: { code: 'KAFKA_STORAGE_ERROR' },
    });
    await fake.world.settle(producer.close({ timeoutMs: 10 }));
  });
});
