/** What an operator learns about a queue and its jobs, on the simulated cluster. */

import { afterEach, describe, expect, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { LeaderClient } from '../../../src/core/cluster/metadata/leader-client.ts';
import { JobTracker } from '../../../src/queues/jobs/tracker.ts';
import { ShareService } from '../../../src/queues/share/service.ts';
import { NO_BACKOFF, never, range, simulatedQueue } from './simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

test('the completions and failed attempts of the last minute are counted', async () => {
  const { queue, add, work, run, wait, until } = await simulatedQueue(1, { partitions: 2 });
  await add('ok', 'ok', 'retried', 'dead', 'postponed');
  expect(await run(queue.describe())).toMatchObject({ completedPerMinute: 0, failedPerMinute: 0 });
  const { completed } = work(({ value, attempt }, { postpone }) => {
    if (value === 'postponed') postpone(3_600_000);
    if (value === 'dead') throw new UnrecoverableError('no');
    if (value === 'retried' && attempt === 1) throw new Error('not yet');
  }, NO_BACKOFF);
  await until(() => completed.length === 3);
  await wait(50_000);
  expect(await run(queue.describe())).toMatchObject({ completedPerMinute: 3, failedPerMinute: 2 });
  await wait(11_000);
  expect(await run(queue.describe())).toMatchObject({ completedPerMinute: 0, failedPerMinute: 0 });
});

test('after a leader change, the rates are first unknown and then estimated', async () => {
  const { queue, cluster, add, work, run, wait, leader } = await simulatedQueue(3);
  await add(...range(1_000));
  work(() => {}, { rateLimit: { jobs: 5, intervalMs: 500 } });
  await wait(5_000);
  cluster.kill(await leader(), 'power');
  await wait(8_000);
  expect(await run(queue.describe())).toMatchObject({ completedPerMinute: null, uncounted: [] });
  await wait(15_000);
  const { completedPerMinute } = await run(queue.describe());
  expect(completedPerMinute).toBeGreaterThan(450);
  expect(completedPerMinute).toBeLessThan(700);
});

test('partitions that cannot be counted are one problem, and their counts are marked', async () => {
  const { queue, cluster, add, run, wait, leader } = await simulatedQueue(3, {
    partitions: 15,
    replicationFactor: 1,
  });
  await add(...range(26));
  expect(await run(queue.describe())).toMatchObject({ waiting: 26, uncounted: [], problems: [] });
  cluster.kill(await leader(), 'power');
  await wait(10_000);
  expect(await run(queue.describe())).toMatchObject({
    completedPerMinute: null,
    uncounted: ['waiting', 'running', 'retrying', 'oldestAgeMs'],
    problems: [
      expect.stringMatching(/^The jobs in jobs-0, jobs-\d+, jobs-\d+ and 2 more could not be counted: /),
    ],
  });
});

test('a delayed job is found with its key and value', async () => {
  const { client, queue, run } = await simulatedQueue();
  await run(queue.add('text', { id: 'later', key: 'k', delayMs: 60_000 }));
  const { key, value } = (await run(client.admin().findJob('jobs', 'later')))?.delayedJob ?? {};
  expect(`${Buffer.from(key ?? [])} ${Buffer.from(value ?? [])}`).toBe('k "text"');
});

test('without the status topic, the waiting count is marked, because it includes numeric priorities', async () => {
  const { client, queue, cluster, run, wait, leader } = await simulatedQueue(3, { replicationFactor: 1 });
  await run(queue.add('urgent', { jobId: 'urgent' }));
  const [status] = await run(client.admin().describeTopics(['jobs.status']));
  const owner = cluster.member(status?.partitions[0]?.leader ?? -1);
  expect(owner).not.toBe(await leader());
  cluster.kill(owner, 'power');
  await wait(10_000);
  expect(await run(queue.describe())).toMatchObject({
    uncounted: ['waiting', 'waitingChildren', 'completed'],
    completedPerMinute: 0,
  });
});

test("a tracked job's own backoff counts as a failure, and a cancelled job as nothing", async () => {
  const { queue, work, run, wait, until } = await simulatedQueue();
  await run(queue.add('cancelled', { jobId: 'cancelled' }));
  await run(queue.add('flaky', { attempts: 3, backoff: { type: 'fixed', delayMs: 100 } }));
  await wait(1_000);
  await run(queue.cancel('cancelled'));
  const { completed } = work(({ attempt }) => {
    if (attempt < 3) throw new Error('not yet');
  });
  await until(() => completed.length === 1);
  expect(await run(queue.describe())).toMatchObject({ completedPerMinute: 1, failedPerMinute: 2 });
});

test.each([1, 25, 3_000])('%i tracked jobs count as soon as they are added', async (count) => {
  const { queue, add, run } = await simulatedQueue(3);
  await add('plain');
  await run(queue.addMany(range(count).map((value) => ({ value, jobId: `job-${value}` }))));
  expect(await run(queue.describe())).toMatchObject({ waiting: count + 1, uncounted: [] });
});

test('tracked jobs count while their topic rejects writes', async () => {
  const { client, queue, cluster, run, wait, leader } = await simulatedQueue(3);
  await run(queue.add('first', { jobId: 'first' }));
  await run(client.admin().alterConfigs({ topic: 'jobs' }, { 'min.insync.replicas': 3 }));
  const leading = await leader();
  cluster.kill(
    cluster.nodes.find((node) => node !== leading && node !== cluster.controller) ?? leading,
    'power',
  );
  await wait(40_000);
  await run(queue.addMany(range(25).map((value) => ({ value, jobId: `job-${value}` }))));
  expect(await run(queue.describe())).toMatchObject({ waiting: 26, uncounted: [] });
});

describe('tracked jobs whose tickets are being written', () => {
  /** The owner's writes take `beforeMs` to arrive, and their responses `afterMs`. */
  async function withSlowWrites(beforeMs: number, afterMs: number) {
    const sim = await simulatedQueue(3, { partitions: 2 });
    await sim.run(sim.queue.add('first', { jobId: 'first' }));
    await sim.run(sim.queue.add('later', { jobId: 'later', delayMs: 3_600_000 }));
    await sim.wait(500);
    const { produce } = LeaderClient.prototype;
    vi.spyOn(LeaderClient.prototype, 'produce').mockImplementation(async function (
      this: LeaderClient,
      ...args
    ) {
      await sim.sleep(beforeMs);
      const response = await produce.apply(this, args);
      await sim.sleep(afterMs);
      return response;
    });
    const addTracked = (name: string, count: number, delayMs = 0) =>
      sim.queue.addMany(range(count).map((value) => ({ value, jobId: `${name}-${value}`, delayMs })));
    return { ...sim, addTracked };
  }

  function delayPartitionCounts(sleep: (ms: number) => Promise<void>, ms: number) {
    const { stats } = ShareService.prototype;
    vi.spyOn(ShareService.prototype, 'stats').mockImplementation(async function (
      this: ShareService,
      ...args
    ) {
      await sleep(ms);
      return await stats.apply(this, args);
    });
  }

  function delayOwnerCounts(sleep: (ms: number) => Promise<void>, ms: number) {
    const { read } = JobTracker.prototype;
    vi.spyOn(JobTracker.prototype, 'read').mockImplementation(async function (this: JobTracker, ...args) {
      await sleep(ms);
      return await read.apply(this, args);
    });
  }

  test.each([
    ['the partitions are counted last', delayPartitionCounts],
    ['the owner counts last', delayOwnerCounts],
  ])('count once if %s', async (_, delay) => {
    const { queue, run, sleep, addTracked } = await withSlowWrites(100, 0);
    delay(sleep, 300);
    await run(Promise.all([addTracked('now', 25), addTracked('later', 7, 3_600_000)]));
    expect(await run(queue.describe())).toMatchObject({ waiting: 26, delayed: 8, uncounted: [] });
  });

  test('count once while a large backlog is written', async () => {
    const { queue, run, addTracked } = await withSlowWrites(0, 300);
    await run(addTracked('job', 1_900));
    for (const _ of range(3))
      expect(await run(queue.describe())).toMatchObject({ waiting: 1_901, uncounted: [] });
  });

  test('are not subtracted from a backlog of plain jobs', async () => {
    const { queue, program, cluster, run, addTracked } = await withSlowWrites(5_000, 0);
    await run(queue.addMany(range(1_200).map((value) => ({ value }))));
    await run(addTracked('job', 25));
    const counted = program('counter', cluster.bootstrap, 2027).client.queue('jobs');
    expect(await run(counted.countJobs())).toMatchObject({ waiting: 1_226, delayed: 1 });
  });

  test('count as delayed before they reach the delay topic', async () => {
    const { queue, run, addTracked } = await withSlowWrites(5_000, 0);
    await run(addTracked('job', 25, 3_600_000));
    expect(await run(queue.describe())).toMatchObject({ waiting: 1, delayed: 26, uncounted: [] });
  });

  test('count if they start before the owner learns their position', async () => {
    const { queue, run, work, until, sleep, addTracked } = await withSlowWrites(100, 3_000);
    const { started } = work(never, { concurrency: 10 });
    await until(() => started.length === 1);
    delayOwnerCounts(sleep, 300);
    await run(addTracked('job', 1));
    const { waiting, running } = await run(queue.describe());
    expect([started.length, waiting + running]).toEqual([2, 2]);
  });
});

test('prefetched tracked jobs are not counted again as running plain jobs', async () => {
  const { queue, program, cluster, run, work, until, wait } = await simulatedQueue(1, { partitions: 1 });
  await run(queue.addMany(range(8_000).map((value) => ({ value, jobId: `job-${value}` }))));
  let calls = 0;
  work(() => (++calls > 3_000 ? never() : undefined), { concurrency: 50 });
  await until(() => calls === 3_050);
  await wait(100);
  expect((await run(queue.describe())).running).toBeGreaterThan(1_000);
  const counts = await run(program('counter', cluster.bootstrap, 2027).client.queue('jobs').countJobs());
  expect(counts).toMatchObject({ waiting: 4_950, running: 50, completed: 3_000 });
});
