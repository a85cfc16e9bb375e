/** The low-level share consumer against a simulated node. */

import { expect, test } from 'vitest';
import { json, type ShareRecord } from '../../../src/client/index.ts';
import { NO_BACKOFF, range, simulatedQueue } from './simulated-queue.ts';

type Polled = ShareRecord<Uint8Array, unknown>;

async function withRecords(...values: string[]) {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.configure({ lockDurationMs: 2_000, attempts: 2, ...NO_BACKOFF }));
  await sim.run(sim.client.producer().sendMany(values.map((value) => ({ topic: 'jobs', value }))));
  const open = () =>
    sim.client.shareConsumer({ group: 'jobs', topics: ['jobs'], value: json(), pollRecordsMax: 4 });
  const consumer = open();
  const poll = async () => (await sim.run(consumer.poll())) as [Polled, Polled, Polled, Polled];
  return { ...sim, open, consumer, poll };
}

test('accept and reject finish a record, release counts an attempt, and close does not', async () => {
  const { consumer, open, poll, run, deadLetters } = await withRecords('1', '2', '3', '4', '5');
  const [a, b, c, ...rest] = await poll();
  expect(rest).toHaveLength(1);
  const acknowledged = [consumer.reject(c, 'invalid'), consumer.accept(a), consumer.release(b)];
  await expect(consumer.release(a)).rejects.toThrow('already acknowledged');
  await expect(consumer.accept({ ...rest[0] })).rejects.toThrow('not a copy');
  await run(Promise.all([...acknowledged, consumer.close()]));
  const next = open();
  const again = [...(await run(next.poll())), ...(await run(next.poll(100)))];
  expect(again.map(({ value, deliveryCount }) => `${value}#${deliveryCount}`)).toEqual(['2#2', '4#1', '5#1']);
  expect(await deadLetters()).toMatchObject([{ value: 3, error: 'invalid' }]);
});

test('only a renewed lock outlasts the lock duration', async () => {
  const { consumer, poll, run, wait } = await withRecords('1', '2');
  const [a, b] = await poll();
  await wait(1_200);
  await run(consumer.renew(a));
  await wait(1_200);
  await run(consumer.accept(a));
  expect(await poll()).toMatchObject([{ value: 2, deliveryCount: 2 }]);
  await expect(run(consumer.accept(b))).rejects.toMatchObject({ code: 'LOCK_LOST' });
});

test('an unreadable record fails one poll and does not block the next record', async () => {
  const { poll } = await withRecords('1', '{', '3');
  expect(await poll()).toMatchObject([{ value: 1 }]);
  await expect(poll()).rejects.toMatchObject({ code: 'SERIALIZATION_FAILED', offset: 1 });
  expect(await poll()).toMatchObject([{ value: 3 }]);
});

test('a transaction accepts records only if it commits', async () => {
  const { client, consumer, open, poll, run } = await withRecords('1', '2', '3');
  const [a, b, c] = await poll();
  const producer = client.producer({ transactionalId: 'acknowledger' });
  await run(producer.begin());
  producer.acknowledge(b);
  await run(producer.abort());
  await run(producer.transaction((tx) => [a, c].map((record) => tx.acknowledge(record))));
  await run(consumer.close());
  expect(await run(open().poll())).toMatchObject([{ value: 2, deliveryCount: 1 }]);
});

test('an application that polls rarely and without waiting still gets records', async () => {
  const { consumer, run, wait } = await withRecords('1');
  await run(consumer.poll(0));
  await wait(700);
  expect(await run(consumer.poll(0))).toMatchObject([{ value: 1, deliveryCount: 1 }]);
});

test.each([
  { nodes: 1, partitions: 1, attempts: 5 },
  { nodes: 1, partitions: 6, attempts: 2 },
  { nodes: 3, partitions: 6, attempts: 2 },
] as const)(
  'a consumer that releases whole polls stores all good records ($nodes nodes, $partitions partitions, $attempts attempts)',
  async ({ nodes, partitions, attempts }) => {
    const { client, run, wait, world } = await simulatedQueue(nodes);
    const admin = client.admin();
    await run(admin.createTopic({ name: 'rows', partitions }));
    const configs = { 'share.auto.offset.reset': 'earliest', 'share.delivery.count.limit': `${attempts}` };
    await run(admin.alterConfigs({ group: 'rows' }, configs));
    const rows = range(100).map((n) => ({ topic: 'rows', partition: n % partitions, value: `${n}` }));
    await run(client.producer().sendMany(rows));
    const consumer = client.shareConsumer({ group: 'rows', topics: ['rows'], value: json<number>() });
    const isBad = (value: number | null) => (value as number) % 10 === 7;
    const stored: number[] = [];
    for (const endMs = world.nowMs + 40_000; world.nowMs < endMs;) {
      const records = await run(consumer.poll());
      const hasFailed = records.some(({ value }) => isBad(value));
      // Meanwhile, the long polls on the other leaders return.
      await wait(100);
      if (!hasFailed) stored.push(...records.map(({ value }) => value as number));
      await run(Promise.all(records.map((each) => consumer[hasFailed ? 'release' : 'accept'](each))));
    }
    expect(stored.sort((a, b) => a - b)).toEqual(range(100).filter((value) => !isBad(value)));
  },
);
