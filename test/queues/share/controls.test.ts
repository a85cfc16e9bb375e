/** Pausing, concurrency and rate limits, listing and discarding, as partition leaders apply them. */

import { expect, test } from 'vitest';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { never, range, simulatedQueue } from '../client/simulated-queue.ts';

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;

const configure = (sim: Sim, configs: Record<string, string | number | boolean | null>) =>
  sim.run(sim.client.admin().alterConfigs({ group: 'jobs' }, configs));

test('a paused group delivers nothing until it is resumed, and running jobs finish', async () => {
  const sim = await simulatedQueue();
  await sim.add('a', 'b');
  const w = sim.work(() => sim.sleep(1_000));
  await sim.until(() => w.started.length === 1);
  await configure(sim, { 'share.paused': true });
  await sim.wait(15_000);
  expect([w.started, w.completed]).toEqual([['a#1'], ['a#1']]);
  await configure(sim, { 'share.paused': null });
  await sim.until(() => w.started.length === 2, 100);
});

test('a concurrency limit holds across workers, partitions, priorities and a failover', async () => {
  const sim = await simulatedQueue(3, { partitions: 3 });
  await sim.run(sim.queue.addMany(range(60).map((value) => ({ value, key: `${value}` }))));
  await configure(sim, { 'share.concurrency.limit': 4 });
  const order: unknown[] = [];
  let [running, runningMax] = [0, 0];
  for (const _ of range(3))
    sim.work(
      async ({ value }) => {
        order.push(value);
        runningMax = Math.max(runningMax, ++running);
        await sim.sleep(400);
        running--;
      },
      { concurrency: 5 },
    );
  await sim.until(() => order.length >= 8);
  await sim.run(sim.queue.addMany(range(4).map(() => ({ value: 'urgent', priority: 'high' as const }))));
  await sim.until(() => order.filter((value) => value === 'urgent').length === 4, 1_500);
  sim.cluster.kill(await sim.leader(), 'process');
  await sim.until(() => order.length === 64 && running === 0, 12_000);
  expect(runningMax).toBe(4);
});

test('jobs that a worker returns unstarted do not count against the rate limit', async () => {
  const sim = await simulatedQueue();
  await sim.add(...range(500));
  // Fast jobs make the worker prefetch, and each slow one makes it return what it has fetched.
  const w = sim.work(({ value }) => ((value as number) % 40 === 39 ? sim.sleep(400) : undefined), {
    rateLimit: { jobs: 300, intervalMs: 3_600_000 },
  });
  await sim.wait(10_000);
  expect(w.started).toHaveLength(300);
});

test('with key order, ten tenants with interleaved backlogs do not block an eleventh', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.addMany(range(21_000).map((value) => ({ value, key: `tenant-${value % 10}` }))));
  const w = sim.work(({ value }) => (value === 'late' ? undefined : never()), {
    concurrency: 100,
    orderBy: 'key',
  });
  await sim.run(sim.queue.add('late', { key: 'tenant-10' }));
  await sim.until(() => w.completed.length === 1, 1_000);
  expect(await sim.run(sim.queue.describe())).toMatchObject({ running: 10, waiting: 20_990 });
});

test('listJobs pages through the jobs with their states', async () => {
  const sim = await simulatedQueue();
  await sim.add('done', 'failing', 'slow', 'waiting');
  const handler = ({ value }: { value: unknown }) => {
    if (value === 'failing') throw new Error('no');
    return value === 'done' ? undefined : never();
  };
  const w = sim.work(handler, { backoff: { type: 'fixed', delayMs: 5_000 } });
  await sim.until(() => w.started.length === 3);
  await sim.run(sim.queue.add('urgent', { priority: 'high', id: 'u' }));
  await sim.wait(1_000);
  const admin = sim.client.admin();
  const first = await sim.run(admin.listJobs('jobs', { limit: 2 }));
  const second = await sim.run(admin.listJobs('jobs', { from: first.next }));
  expect([...first.jobs, ...second.jobs]).toMatchObject([
    { id: 'u', topic: 'jobs.high', state: 'waiting', attempts: 0 },
    { offset: 1, state: 'retrying', attempts: 1, retryAtMs: expect.any(Number) },
    { offset: 2, state: 'running', attempts: 1, worker: expect.any(String) },
    { offset: 3, state: 'waiting', worker: null },
  ]);
  expect(second.next).toBeUndefined();
  expect((await sim.run(admin.listJobs('jobs', { state: 'running' }))).jobs).toMatchObject([{ offset: 2 }]);
  await expect(sim.run(admin.listJobs('jobs', { from: 'x' }))).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
  });
});

test('discarding finishes waiting jobs, also before the first worker, and leaves running ones', async () => {
  const sim = await simulatedQueue();
  await sim.add(...range(5));
  const node = sim.cluster.member(1).node as OdradekNode;
  const topicId = node.store.image.topicByName('jobs')?.id as string;
  const discard = (firstOffset: number, lastOffset: number) =>
    sim.run(node.shares.discard('jobs', topicId, 0, [{ firstOffset, lastOffset }]));
  expect(await discard(1, 1)).toEqual([{ firstOffset: 1, lastOffset: 1 }]);
  const w = sim.work(() => sim.sleep(1_000), { concurrency: 2 });
  await sim.until(() => w.started.length === 2);
  expect(await discard(0, 99)).toEqual([{ firstOffset: 3, lastOffset: 4 }]);
  await sim.add(5);
  await sim.until(() => w.completed.length === 3);
  expect(w.started).toEqual(['0#1', '2#1', '5#1']);
});

test.each(['fails', 'postpones'])(
  'discarding undelivered jobs spares one whose worker %s it',
  async (how) => {
    const sim = await simulatedQueue();
    await sim.add('delivered');
    const w = sim.work(
      (_, context) => (how === 'fails' ? Promise.reject(new Error('no')) : context.postpone(5_000)),
      { backoff: { type: 'fixed', delayMs: 5_000 } },
    );
    await sim.until(() => w.started.length === 1);
    await sim.run(w.worker.close());
    await sim.add('new');
    const node = sim.cluster.member(1).node as OdradekNode;
    const topicId = node.store.image.topicByName('jobs')?.id as string;
    const all = [{ firstOffset: 0, lastOffset: 1 }];
    const discarded = await sim.run(node.shares.discard('jobs', topicId, 0, all, { onlyUndelivered: true }));
    expect(discarded).toEqual([{ firstOffset: 1, lastOffset: 1 }]);
    expect(await sim.run(node.shares.discard('jobs', topicId, 0, all))).toEqual([
      { firstOffset: 0, lastOffset: 0 },
    ]);
  },
);

test('a stream of acknowledgements shares state writes, but a caller that awaits each one is not delayed', async () => {
  const sim = await simulatedQueue();
  const node = sim.cluster.member(1).node as OdradekNode;
  const w = sim.work(() => {}, { concurrency: 50 });
  await sim.add('warm-up');
  await sim.until(() => w.completed.length === 1);
  const measure = async (add: (value: number) => Promise<unknown>) => {
    const [startMs, index, count] = [sim.world.nowMs, node.store.image.index, w.completed.length];
    await sim.run(
      (async () => {
        for (const value of range(100)) await add(value);
      })(),
    );
    const ms = sim.world.nowMs - startMs;
    await sim.until(() => w.completed.length === count + 100);
    return { ms, writes: node.store.image.index - index };
  };
  const stream = await measure((value) => sim.queue.add(value));
  const awaited = await measure((value) => {
    void sim.queue.add(value);
    return new Promise((resolve) => w.worker.on('completed', resolve));
  });
  expect(stream.writes).toBeLessThan(35);
  expect(awaited.ms / 100).toBeLessThan(6);
});
