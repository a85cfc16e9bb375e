/** Tests conditional writes with `expectedEndOffset` (KAFKA-2260). */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import type { Odradek } from '../../../src/client/node.ts';
import { startCluster } from '../../../src/testing/index.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, topics: ['t', 'counter'] });
});
afterAll(() => cluster.stop());

const to = (topic: string) => ({ topic, partition: 0 });

test('a conflicting conditional write is rejected without affecting later records', async () => {
  const producer = cluster.client().producer();
  const { offset } = await producer.send({ ...to('t'), value: 'first', expectedEndOffset: 0 });
  expect(offset).toBe(0);
  const [outrun, next, fitting] = await Promise.allSettled([
    producer.send({ ...to('t'), value: 'outrun', expectedEndOffset: 0 }),
    producer.send({ ...to('t'), value: 'without a condition' }),
    producer.send({ ...to('t'), value: 'fits', expectedEndOffset: 2 }),
  ]);
  expect(outrun).toMatchObject({ reason: { code: 'END_OFFSET_CHANGED', maybeWritten: false } });
  expect(next).toMatchObject({ value: { offset: 1 } });
  expect(fitting).toMatchObject({ value: { offset: 2 } });
});

test('an invalid condition is rejected immediately', async () => {
  const client = cluster.client();
  const rejected = { code: 'INVALID_RECORD' };
  const sent = (record: object, options = {}) =>
    client.producer(options).send({ topic: 't', value: 'x', ...record });
  await expect(sent({ expectedEndOffset: 3 })).rejects.toMatchObject(rejected);
  await expect(sent({ partition: 0, expectedEndOffset: -1 })).rejects.toMatchObject(rejected);
  const record = { partition: 0, expectedEndOffset: 3 };
  await expect(sent(record, { idempotent: false })).rejects.toMatchObject(rejected);
});

/** Increments the counter in the log's last record `times` times, retrying on conflicts. */
async function count(client: Odradek, times: number): Promise<void> {
  const consumer = client.consumer({ value: string, from: 'earliest' });
  await consumer.assign([to('counter')]);
  const producer = client.producer();
  let last = { value: '0', offset: -1 };
  for (let counted = 0; counted < times;) {
    const value = String(Number(last.value) + 1);
    const expectedEndOffset = last.offset + 1;
    try {
      await producer.send({ ...to('counter'), value, expectedEndOffset });
      counted++;
    } catch (error) {
      expect(error).toMatchObject({ code: 'END_OFFSET_CHANGED' });
    }
    while (last.offset < expectedEndOffset)
      for (const { value: read, offset } of await consumer.poll(1_000)) last = { value: read ?? '', offset };
  }
  await consumer.close();
}

test('concurrent writers increment a counter without a lock while the leader is killed', async () => {
  const counting = [1, 2, 3].map(() => count(cluster.client(), 20));
  await cluster.leaderOf('counter').kill();
  await Promise.all(counting);
  const consumer = cluster.client().consumer({ value: string, from: 'earliest' });
  await consumer.assign([to('counter')]);
  const values: string[] = [];
  while (values.length < 60) for (const { value } of await consumer.poll(1_000)) values.push(value ?? '');
  expect(values).toEqual(Array.from({ length: 60 }, (_, index) => `${index + 1}`));
});
