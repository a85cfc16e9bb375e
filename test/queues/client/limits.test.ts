/** The limits of a queue that has plain, tracked and claimable jobs. The session makes the calls of BullMQ's backend. */

import { expect, test } from 'vitest';
import type { WorkerOptions } from '../../../src/client/index.ts';
import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import type { ClaimRequest } from '../../../src/queues/protocol/job-calls.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

const HOUR_MS = 3_600_000;

async function mixedQueue(config: Parameters<typeof simulatedQueue>[2] = {}) {
  const sim = await simulatedQueue(1, {}, config);
  const { run, queue, world } = sim;
  const cluster = sim.client.internalCluster();
  const session = ClaimClient.of(cluster).session('jobs', { timeoutMs: 30_000, onError() {} });
  const seen = { kinds: '', startsMs: [] as number[], running: 0, runningMax: 0 };
  const put = (count: number) =>
    run(session.add({ jobs: range(count).map(() => ({ name: 'job', value: '"c"', addedAt: 0 })) }));
  return {
    ...sim,
    session,
    seen,
    put,
    set: (settings: Record<string, number | null>) =>
      run(session.change('configure', { settings: Object.entries(settings) })),
    claim: (fields: Partial<ClaimRequest> = {}) =>
      run(session.change('claim', { lock: 'lock', lockMs: HOUR_MS, ...fields })),
    /** Adds eight claimable jobs (c) and eight records (r), of which half are tracked. */
    fill: async () => {
      await put(8);
      for (const n of range(8)) await run(queue.add('r', n % 2 ? { jobId: `tracked-${n}` } : {}));
    },
    start: (options: WorkerOptions = {}) =>
      sim.work(
        async ({ value }) => {
          seen.kinds += value;
          seen.startsMs.push(world.nowMs);
          seen.runningMax = Math.max(seen.runningMax, ++seen.running);
          await sim.sleep(200);
          seen.running--;
        },
        { concurrency: 4, ...options },
      ),
  };
}

test.each([
  [1, { globalConcurrency: 1 }, {}],
  [1, {}, { concurrency: 1 }],
  [2, { globalConcurrency: 3 }, { concurrency: 2 }],
])('%i jobs run at once with %j and %j, and the kinds take turns', async (limit, ours, theirs) => {
  const { set, fill, start, seen, until } = await mixedQueue();
  await set(theirs);
  await fill();
  for (const _ of range(2)) start(ours);
  await until(() => seen.kinds.length === 16, 1_500 + (16 * 250) / limit);
  expect(seen.runningMax).toBe(limit);
  expect(seen.kinds).not.toMatch(/c{5}|r{5}/);
});

test.each([
  [1, { rateLimit: { jobs: 1, intervalMs: 1_000 } }, {}],
  [3, {}, { rateJobs: 3, rateIntervalMs: 1_000 }],
  [3, { rateLimit: { jobs: 3, intervalMs: 1_000 } }, { rateJobs: 1_000, rateIntervalMs: 1_000 }],
])('%i jobs start per second with %j and %j, and the kinds take turns', async (limit, ours, theirs) => {
  const { set, fill, start, seen, until } = await mixedQueue();
  await set(theirs);
  await fill();
  start(ours);
  await until(() => seen.kinds.length === 16, 2_000 + 16_000 / limit);
  expect(Math.max(...seen.startsMs) - Math.min(...seen.startsMs)).toBeGreaterThan(15_000 / limit - 200);
  expect(seen.kinds).not.toMatch(/c{6}|r{6}/);
});

test("a BullMQ worker's limiter applies to our workers until it has been gone for a minute", async () => {
  const { fill, claim, start, seen, wait, until } = await mixedQueue();
  await fill();
  await claim({ rateLimit: { jobs: 3, intervalMs: HOUR_MS } });
  start();
  await wait(5_000);
  expect(seen.kinds).toHaveLength(2);
  await until(() => seen.kinds.length === 15, 70_000);
});

test('a throttle holds back all jobs until it ends or is removed, also after a restart', async () => {
  const { fill, run, session, start, seen, wait, until, leader, cluster } = await mixedQueue();
  await fill();
  await run(session.change('throttle', { ms: 2_000 }));
  start();
  await wait(1_900);
  expect(seen.kinds).toBe('');
  await until(() => seen.kinds.length === 16 && seen.running === 0, 2_000);
  await run(session.change('throttle', { ms: HOUR_MS }));
  await fill();
  const node = await leader();
  cluster.kill(node, 'power');
  cluster.start(node);
  await wait(5_000);
  expect(seen.kinds).toHaveLength(16);
  await run(session.change('throttle', { ms: 0 }));
  await until(() => seen.kinds.length === 32);
});

test('a single claim succeeds exactly if the queue is below its limits', async () => {
  const { set, put, add, work, claim, run, session, until } = await mixedQueue();
  const isFull = async () => (await run(session.query('settings', {}))).isFull;
  const ttl = () => run(session.query('throttledMs', {}));
  await set({ concurrency: 2, rateJobs: 3, rateIntervalMs: HOUR_MS });
  await add('r');
  const { started } = work(never, { concurrency: 1 });
  await until(() => started.length === 1);
  await put(5);
  expect([await isFull(), (await claim()).job?.id, await isFull()]).toEqual([false, '1', true]);
  expect([await claim(), await ttl()]).toEqual([{}, 0]);
  const next = { lock: 'lock', lockMs: HOUR_MS };
  const { job } = await run(session.change('finish', { id: '1', lock: 'lock', state: 'completed', next }));
  expect(job?.id).toBe('2');
  await set({ concurrency: null });
  expect(await ttl()).toBeGreaterThan(HOUR_MS / 2);
  expect((await claim()).throttledMs).toBeGreaterThan(HOUR_MS / 2);
  await run(session.change('throttle', { ms: 0 }));
  expect([await ttl(), (await claim()).job?.id]).toEqual([0, '3']);
});

test('the first record waits for a job that was claimed before the queue had partitions', async () => {
  const { run, queue, put, claim, add, start, seen, wait, session, until } = await mixedQueue();
  await run(queue.configure({ globalConcurrency: 1 }));
  await put(1);
  await claim();
  await add('r');
  start();
  await wait(3_000);
  expect(seen.kinds).toBe('');
  await run(session.change('finish', { id: '1', lock: 'lock', state: 'completed' }));
  await until(() => seen.kinds === 'r', 300);
});

test('each API reads the limit that the other has set', async () => {
  const { run, queue, set, session, client } = await mixedQueue();
  await run(queue.configure({ globalConcurrency: 7 }));
  await set({ rateJobs: 5, rateIntervalMs: 2_000 });
  const { settings } = await run(session.query('settings', {}));
  expect(Object.fromEntries(settings)).toEqual({ concurrency: 7, rateJobs: 5, rateIntervalMs: 2_000 });
  const configs = await run(client.admin().describeConfigs({ group: 'jobs' }));
  const rate = configs.filter(({ name }) => name.startsWith('share.rate.limit'));
  expect(rate.map(({ value }) => value).sort()).toEqual(['2000', '5']);
});

test('below feature level 23, each kind of job counts alone', async () => {
  const { fill, start, seen, until } = await mixedQueue({ catalogueVersion: 22 });
  await fill();
  start({ globalConcurrency: 1 });
  await until(() => seen.kinds.length === 16);
  expect(seen.runningMax).toBe(2);
});

test('a topic with job targets and a similar name does not touch the limits of a queue', async () => {
  const { set, fill, start, seen, until, run, client, wait } = await mixedQueue();
  await set({ concurrency: 1 });
  await fill();
  const configs = {
    'cleanup.policy': 'compact',
    'key.index.enable': 'true',
    'delete.retention.ms': '60000',
    'job.targets': 'jobs-eu',
  };
  await run(client.admin().createTopics([{ name: 'jobs-eu.abc', partitions: 1, configs }]));
  await wait(3_000);
  start();
  await until(() => seen.kinds.length === 16);
  expect(seen.runningMax).toBe(1);
});
