/** Keys that take turns and have their own limits, through the public API. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { KeyTurns } from '../../../src/queues/share/fairness/key-turns.ts';
import { NO_BACKOFF, range, simulatedQueue } from '../client/simulated-queue.ts';

const jobsOf = (key: string, count: number) => range(count).map(() => ({ value: key, key }));
const countOf = (log: string[], key: string) => log.filter((each) => each.startsWith(`${key}#`)).length;

describe.each([
  ['plain', {}],
  ['tracked', { track: true }],
])('%s jobs', (_, options) => {
  test('small tenants pass a large one, which then uses all workers', async () => {
    const sim = await simulatedQueue(1, options);
    await sim.run(
      sim.queue.addMany([...jobsOf('large', 1000), ...range(30).flatMap((n) => jobsOf(`${n}`, 1))]),
    );
    await sim.wait(500);
    const w = sim.work(() => sim.sleep(1_000), { concurrency: 10, fairness: 'key' });
    await sim.until(() => w.started.length >= 40);
    expect(countOf(w.started, 'large')).toBe(10);
    await sim.wait(1_500);
    expect(await sim.run(sim.queue.describe())).toMatchObject({ running: 10, waiting: 980 });
  });

  test('the concurrency of a key holds across workers, priorities and a failover', async () => {
    const sim = await simulatedQueue(3, { ...options, partitions: 2 });
    const priorities = ['high', 'normal', 'low'] as const;
    await sim.run(
      sim.queue.addMany(
        range(48).map((n) => ({ value: n, key: `${n % 2}`, priority: priorities[n % 3] ?? 'low' })),
      ),
    );
    const running: unknown[] = [];
    let runningMax = 0;
    const workers = range(2).map(() =>
      sim.work(
        async ({ key, value }) => {
          running.push(key);
          runningMax = Math.max(runningMax, running.filter((each) => each === key).length);
          await sim.sleep((value as number) < 4 ? 8_000 : 500);
          running.splice(running.indexOf(key), 1);
        },
        { concurrency: 10, keyConcurrency: 3 },
      ),
    );
    await sim.until(() => running.length === 6);
    await sim.wait(2_000);
    sim.cluster.kill(await sim.leader(), 'process');
    await sim.until(() => workers.flatMap(({ completed }) => completed).length === 48, 40_000);
    expect(runningMax).toBe(3);
  });

  test('the rate limit and the postponement of a key outlast a failover', async () => {
    const sim = await simulatedQueue(3, options);
    await sim.run(sim.queue.addMany([...jobsOf('steady', 12), ...jobsOf('throttled', 4)]));
    const w = sim.work(
      ({ key }, { postpone }) => {
        if (key === 'throttled' && countOf(w.started, key) === 1) postpone(25_000, { scope: 'key' });
      },
      { keyRateLimit: { jobs: 5, intervalMs: 20_000 } },
    );
    const counts = () => ['steady', 'throttled', 'new'].map((key) => countOf(w.started, key));
    await sim.wait(3_000);
    sim.cluster.kill(await sim.leader(), 'process');
    await sim.run(sim.queue.add('new', { key: 'new' }));
    await sim.run(sim.queue.add('throttled', { key: 'throttled', priority: 'high' }));
    await sim.wait(7_000);
    expect(counts()).toEqual([5, 1, 1]);
    await sim.until(() => w.completed.length === 16);
    expect([counts(), w.failed]).toEqual([[10, 6, 1], []]);
    await sim.wait(45_000);
    expect((await sim.leader()).node?.store.image.keyUsages.size).toBe(0);
  });
});

test('a worker starts no prefetched job of the key that it has postponed', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.addMany([...jobsOf('a', 500), ...jobsOf('b', 500)]));
  const w = sim.work(
    ({ key }, { postpone }) => {
      if (key === 'a' && countOf(w.started, 'a') === 100) postpone(5_000, { scope: 'key' });
    },
    { fairness: 'key' },
  );
  await sim.wait(4_000);
  expect([countOf(w.started, 'a'), countOf(w.started, 'b')]).toEqual([100, 500]);
  await sim.until(() => w.completed.length === 1000);
});

describe('other workers stop starting the jobs of a postponed key', () => {
  test('within 250 ms, although the status of the postponing job cannot be stored', async () => {
    const sim = await simulatedQueue(3);
    await sim.run(sim.queue.add('limited', { key: 'a', jobId: 'limited' }));
    const [status] = await sim.run(sim.client.admin().describeTopics(['jobs.status']));
    const owner = sim.cluster.member(status?.partitions[0]?.leader ?? -1);
    expect(owner.id).not.toBe((await sim.leader()).id);
    let respond = () => {};
    const response = new Promise<void>((resolve) => {
      respond = resolve;
    });
    const first = sim.work((_, { postpone }) => response.then(() => postpone(5_000, { scope: 'key' })), {
      fairness: 'key',
    });
    await sim.until(() => first.started.length === 1);
    first.worker.pause();
    await sim.run(sim.queue.addMany(jobsOf('a', 500)));
    const other = sim.work(() => sim.sleep(5));
    await sim.until(() => other.started.length >= 100);
    const heal = sim.world.network.stall(first.machine.name, owner.machine.name);
    respond();
    await sim.wait(250);
    const { length } = other.started;
    await sim.wait(2_000);
    expect(other.started.length).toBe(length);
    await sim.until(() => other.started.length > length, 3_500);
    heal();
    await sim.until(() => other.completed.length === 501);
  });

  test('that they had prefetched before their event loop was blocked', async () => {
    const sim = await simulatedQueue();
    await sim.run(sim.queue.addMany(jobsOf('a', 500)));
    const other = sim.work(
      (): Promise<void> =>
        other.started.length === 100 ? sim.sleep(1).then(() => other.block(800)) : sim.sleep(2),
      { fairness: 'key' },
    );
    await sim.until(() => other.started.length === 100);
    const first = sim.work((_, { postpone }) => postpone(5_000, { scope: 'key' }));
    await sim.until(() => first.started.length === 1, 500);
    await sim.wait(2_000);
    expect(other.started.length).toBe(100);
  });
});

test.each([
  [{}, { key: 'a' }, "only in a queue with fairness: 'key'"],
  [{ fairness: 'key' }, {}, 'the job has no key'],
] as const)('postponing a key fails with %j and %j', async (settings, options, message) => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.add(1, options));
  const w = sim.work((_, { postpone }) => postpone(1, { scope: 'key' }), { ...settings, attempts: 1 });
  await sim.until(() => w.failed.length === 1);
  expect((await sim.deadLetters())[0]?.error).toContain(message);
});

test('a priority that has no replica on the leader of the main topic moves there', async () => {
  const sim = await simulatedQueue(3, { replicationFactor: 1 });
  await sim.run(
    sim.queue.addMany(
      (['normal', 'high', 'low'] as const).map((priority) => ({ value: priority, key: 'a', priority })),
    ),
  );
  const leaders = async () => {
    const topics = await sim.run(sim.client.admin().describeTopics(['jobs', 'jobs.high', 'jobs.low']));
    return new Set(topics.map(({ partitions }) => partitions[0]?.leader)).size;
  };
  expect(await leaders()).toBeGreaterThan(1);
  const w = sim.work(undefined, { keyRateLimit: { jobs: 2, intervalMs: 20_000 }, concurrency: 5 });
  await sim.wait(15_000);
  expect([await leaders(), w.started.length]).toEqual([1, 2]);
  await sim.until(() => w.completed.length === 3);
});

test('an offline priority gets no empty replica, which an unclean election could choose', async () => {
  const sim = await simulatedQueue(3, { replicationFactor: 1 });
  const admin = sim.client.admin();
  await sim.run(sim.queue.addMany((['high', 'low'] as const).map((priority) => ({ value: 1, priority }))));
  const main = await sim.leader();
  const topics = await sim.run(admin.describeTopics(['jobs.high', 'jobs.low']));
  const other = topics.map(({ partitions }) => sim.cluster.member(partitions[0]?.leader ?? -1));
  const victim = other.find((member) => member !== main);
  if (!victim) throw new Error('both priorities are on the leader of the main topic');
  sim.cluster.kill(victim, 'process');
  await sim.wait(10_000);
  await sim.run(sim.queue.configure({ keyRateLimit: { jobs: 2, intervalMs: 20_000 } }));
  await sim.wait(10_000);
  expect(await sim.run(admin.listPartitionReassignments())).toEqual([]);
  const leaders = async () => {
    const all = await sim.run(admin.describeTopics(['jobs', 'jobs.high', 'jobs.low']));
    return new Set(all.map(({ partitions }) => partitions[0]?.leader)).size;
  };
  expect(await leaders()).toBe(2);
  sim.cluster.start(victim);
  await sim.wait(20_000);
  expect(await leaders()).toBe(1);
});

test('the jobs that a limit has left behind are counted, listed, drained or run without fairness', async () => {
  const sim = await simulatedQueue();
  const add = () =>
    sim.run(sim.queue.addMany(range(3000).map((n) => ({ value: n, key: n % 2 ? `${n}` : 'slow' }))));
  await add();
  const w = sim.work(undefined, { keyRateLimit: { jobs: 2, intervalMs: 600_000 }, concurrency: 20 });
  await sim.until(() => w.completed.length === 1502);
  expect(await sim.run(sim.queue.describe())).toMatchObject({ waiting: 1498 });
  const { jobs } = await sim.run(sim.client.admin().listJobs('jobs', { limit: 3 }));
  expect(jobs.map(({ offset }) => offset)).toEqual([4, 6, 8]);
  expect(await sim.run(sim.queue.drain())).toMatchObject({ count: 1498 });
  await add();
  await sim.until(() => w.completed.length === 3002);
  await sim.run(sim.queue.configure({ keyRateLimit: null }));
  await sim.until(() => w.completed.length === 4502);
  expect(await sim.run(sim.queue.describe())).toMatchObject({ waiting: 0, running: 0 });
  expect((await sim.leader()).node?.store.image.keyUsages.size).toBe(0);
});

test('all jobs run if the keys exceed the limits of the node', async () => {
  const limits = { shareKeyIndexBytesMax: 2 ** 20, shareLimitedKeysMax: 2000 };
  const sim = await simulatedQueue(1, {}, { limits });
  for (const part of range(8))
    await sim.run(sim.queue.addMany(range(1000).flatMap((n) => jobsOf(`${part}.${n}`, 1))));
  const w = sim.work(undefined, { keyRateLimit: { jobs: 1, intervalMs: 2_000 }, concurrency: 50 });
  await sim.wait(1_500);
  expect(w.started.length).toBeLessThan(5000);
  await sim.until(() => w.completed.length === 8000);
});

test('a new leader serves a new tenant before it has read a backlog of large jobs, whose keys then take turns', async () => {
  const limits = { shareCacheBytesMax: 2 ** 23, tailCacheBytesMax: 0 };
  const sim = await simulatedQueue(1, {}, { limits });
  const value = { text: 'x'.repeat(900_000) };
  for (const key of 'abcd') await sim.run(sim.queue.addMany(range(20).map(() => ({ value, key }))));
  await sim.run(sim.queue.add({}, { key: 'new' }));
  const index = vi.spyOn(KeyTurns.prototype, 'index');
  onTestFinished(() => index.mockRestore());
  const keys: (string | null)[] = [];
  let indexedOffset: number | undefined;
  sim.work(
    ({ key }) => {
      keys.push(key);
      if (key === 'new') indexedOffset = index.mock.lastCall?.[0].lastOffset;
      return sim.sleep(1_000);
    },
    { fairness: 'key', concurrency: 20 },
  );
  await sim.until(() => keys.length >= 40);
  expect(indexedOffset).toBeLessThan(60);
  for (const key of 'abcd')
    expect(keys.slice(20, 40).filter((each) => each === key).length).toBeGreaterThan(3);
});

test('the retries of limited keys do not fill the window', async () => {
  const sim = await simulatedQueue(1, {}, { limits: { shareWindowRecordsMax: 100 } });
  await sim.run(sim.queue.addMany(range(200).flatMap((n) => jobsOf(`${n}`, 1))));
  const w = sim.work(() => Promise.reject(new Error('outage')), {
    ...NO_BACKOFF,
    keyRateLimit: { jobs: 1, intervalMs: 3_600_000 },
  });
  await sim.until(() => w.started.length === 200);
});
