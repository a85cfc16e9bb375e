import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Job, Worker } from '../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { STEADY_LIMITS } from '../core/server/support/steady-cluster.ts';

const DAY_MS = 86_400_000;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    topics: ['orders'],
    config: { limits: { ...STEADY_LIMITS, retentionCheckMs: 100 } },
  });
});
afterAll(() => cluster.stop());

const next = (worker: Worker, event: 'completed' | 'failed') =>
  new Promise<Job>((resolve) => worker.on(event, ({ job }) => resolve(job)));

test('months pass for delayed jobs, but not for leaders, sessions, transactions or retention', async () => {
  const client = cluster.client();
  const queue = client.queue('delays');
  await queue.add('first', { delayMs: 90 * DAY_MS });
  await queue.add('second', { at: cluster.now() + 91 * DAY_MS });
  const worker = queue.work(() => {});
  await worker.ready();
  const state = async () => [
    cluster.controller.id,
    await client.admin().describeTopics(['delays']),
    await client.admin().describeGroups(['delays']),
  ];
  const before = await state();
  await client.producer({ transactionalId: 'open' }).transaction(async (transaction) => {
    await transaction.send({ topic: 'orders', value: 'kept' });
    cluster.advanceTime(90 * DAY_MS);
    expect((await next(worker, 'completed')).value).toBe('first');
  });
  // A new delay counts from the advanced time.
  await queue.add('third', { id: 'third', delayMs: 2 * DAY_MS });
  cluster.advanceTime(DAY_MS);
  expect((await next(worker, 'completed')).value).toBe('second');
  expect(await queue.cancel('third')).toBe(true);
  expect(await state()).toEqual(before);
  const consumer = client.consumer({ from: 'earliest' });
  await consumer.assign('orders');
  expect(await consumer.poll(10_000)).toHaveLength(1);
});

test('a schedule fires after each advance', async () => {
  const queue = cluster.client().queue('schedules');
  await queue.schedule('yearly', 'report', { cron: '0 0 1 1 *' });
  const worker = queue.work(() => {});
  for (let year = 0; year < 2; year++) {
    cluster.advanceTime(366 * DAY_MS);
    expect((await next(worker, 'completed')).value).toBe('report');
  }
  await queue.unschedule('yearly');
});

test.each(['none', 'key'] as const)('a backoff ends with orderBy %s', async (orderBy) => {
  const queue = cluster.client().queue(`backoff-${orderBy}`);
  await queue.add('job', { key: 'k' });
  const worker = queue.work(() => Promise.reject(new Error('down')), {
    orderBy,
    backoff: { type: 'fixed', delayMs: DAY_MS, jitter: 0 },
  });
  await next(worker, 'failed');
  if (orderBy === 'none') await expect.poll(() => queue.describe()).toMatchObject({ delayed: 1 });
  cluster.advanceTime(DAY_MS);
  expect((await next(worker, 'failed')).attempt).toBe(2);
  await worker.close();
});

test('a deduplication window ends', async () => {
  const queue = cluster.client().queue('unique');
  const add = async () => (await queue.add('job', { id: 'a', deduplicationMs: 2 * DAY_MS })).duplicate;
  await add();
  await next(
    queue.work(() => {}),
    'completed',
  );
  cluster.advanceTime(DAY_MS);
  expect(await add()).toBe(true);
  cluster.advanceTime(DAY_MS);
  expect(await add()).toBe(false);
});

test('a node that was down during an advance catches up', async () => {
  await using single = await startCluster();
  const queue = single.client().queue('jobs');
  single.advanceTime(10 * DAY_MS);
  await queue.add('later', { id: 'later', delayMs: 2 * DAY_MS });
  await queue.add('due', { delayMs: DAY_MS });
  await single.node(1).kill();
  single.advanceTime(DAY_MS);
  await single.node(1).start();
  expect(
    (
      await next(
        queue.work(() => {}),
        'completed',
      )
    ).value,
  ).toBe('due');
  expect(await queue.cancel('later')).toBe(true);
});

test.each([-1, 0.5, Number.NaN, Number.MAX_SAFE_INTEGER])('rejects an advance by %d', (durationMs) => {
  expect(() => cluster.advanceTime(durationMs)).toThrow(RangeError);
});
