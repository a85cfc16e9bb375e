/** The keys with the largest backlogs, through the admin API and the CLI. */

import { expect, onTestFinished, test } from 'vitest';
import type { QueueKeys } from '../../../../src/client/index.ts';
import { startCluster } from '../../../../src/testing/index.ts';
import { runBin } from '../../../cli/support/bin.ts';
import { never, range, simulatedQueue } from '../simulated-queue.ts';

const jobsOf = (counts: Record<string, number>, priority: 'high' | 'normal' = 'normal') =>
  Object.entries(counts).flatMap(([key, count]) => range(count).map((value) => ({ value, key, priority })));
const rowsOf = ({ keys }: QueueKeys) =>
  keys.map(({ key, waiting, running, retrying }) => [
    key && new TextDecoder().decode(key),
    waiting,
    running,
    retrying,
  ]);

async function fairQueue(partitions = 1, ...options: Parameters<typeof simulatedQueue>) {
  const sim = await simulatedQueue(...options);
  const queue = sim.client.queue('reports', { partitions });
  await sim.run(queue.configure({ fairness: 'key' }));
  const list = (limit?: number) => sim.run(sim.client.admin().listQueueKeys('reports', { limit }));
  return { ...sim, queue, list };
}

test('merges partitions and priorities before the first worker, which then gets all jobs', async () => {
  const { queue, run, wait, list } = await fairQueue(3, 3);
  await run(queue.addMany([...jobsOf({ a: 5, b: 4, c: 2 }), ...jobsOf({ b: 3 }, 'high'), { value: 0 }]));
  expect(rowsOf(await list())).toEqual([
    ['b', 7, 0, 0],
    ['a', 5, 0, 0],
    ['c', 2, 0, 0],
    [null, 1, 0, 0],
  ]);
  let done = 0;
  queue.work(() => void done++);
  await wait(20_000);
  expect([done, await list()]).toEqual([15, { keys: [], isExact: true }]);
});

test('counts the jobs of a listed key in a partition where it is small', async () => {
  const { queue, run, list } = await fairQueue();
  await run(queue.addMany([...jobsOf({ c: 1, a: 9, d: 2 }), ...jobsOf({ a: 1, b: 3 }, 'high')]));
  expect(rowsOf(await list(1))).toEqual([['a', 10, 0, 0]]);
});

test('leaves out cancelled and drained jobs', async () => {
  const { client, queue, run, wait, list } = await fairQueue();
  for (const jobId of ['first', 'second', 'third', 'fourth']) {
    await run(queue.add(0, { key: 'a', jobId }));
    await run(queue.addMany(jobsOf({ b: 150 })));
  }
  expect(rowsOf(await list())[1]).toEqual(['a', 4, 0, 0]);
  for (const id of ['first', 'third']) await run(client.admin().cancelJob('reports', id));
  await wait(2_000);
  expect(await list()).toMatchObject({ keys: [{ waiting: 600 }, { waiting: 2 }], isExact: true });
  await run(client.admin().drainQueue('reports'));
  await wait(2_000);
  expect(await list()).toEqual({ keys: [], isExact: true });
});

test('shows running and retrying jobs, and the end of a postponement or a rate limit', async () => {
  const { queue, run, wait, list } = await fairQueue();
  await run(queue.addMany(jobsOf({ limited: 9, postponed: 5, slow: 3 })));
  queue.work(
    async ({ key }, { postpone }) => {
      if (key === 'postponed') postpone(3_000, { scope: 'key' });
      if (key === 'slow') await never();
    },
    { concurrency: 5, keyConcurrency: 1, keyRateLimit: { jobs: 2, intervalMs: 60_000 } },
  );
  await wait(1_000);
  const listed = await list();
  expect(rowsOf(listed)).toEqual([
    ['limited', 7, 0, 0],
    ['postponed', 4, 0, 1],
    ['slow', 2, 1, 0],
  ]);
  const [limited, postponed, slow] = listed.keys.map(({ limitedUntilMs }) => limitedUntilMs);
  expect(Number(limited) - Number(postponed)).toBeCloseTo(57_000, -3);
  expect(slow).toBeNull();
});

test.each([
  [23, 'INVALID_CONFIG', "fairness: 'key'"],
  [22, 'UNSUPPORTED_VERSION', 'level 23'],
])('without fairness at feature level %i, fails with %s', async (catalogueVersion, code, remedy) => {
  const { client, run } = await simulatedQueue(1, {}, { catalogueVersion });
  const admin = client.admin();
  await run(client.queue('plain').add(1));
  await expect(run(admin.listQueueKeys('plain'))).rejects.toMatchObject({
    code,
    message: expect.stringContaining(remedy),
  });
  await expect(run(admin.listQueueKeys('none'))).rejects.toThrow('there is no queue');
  await expect(run(admin.listQueueKeys('plain', { limit: 101 }))).rejects.toThrow('limit');
});

test('reports partial counts while the index is full', async () => {
  const cluster = await startCluster({ config: { limits: { shareKeyIndexBytesMax: 2 ** 20 } } });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const queue = client.queue('reports');
  await queue.configure({ fairness: 'key' });
  await queue.addMany(range(3_000).map((value) => ({ value, key: `${value}` })));
  await queue.add(0, { key: 'late' });
  const { keys, isExact } = await client.admin().listQueueKeys('reports');
  expect([keys.length, isExact]).toEqual([20, false]);
});

test('keys require read on the topic, and the CLI prints them as text', { timeout: 60_000 }, async () => {
  const cluster = await startCluster({
    config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } },
  });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const queue = client.queue('reports');
  await queue.configure({ fairness: 'key' });
  await queue.addMany(jobsOf({ '\u001b[2J\nx': 2, ['k'.repeat(2_000)]: 1 }));
  const keys = async (...args: string[]) =>
    (await runBin('odradek', ['queues', 'keys', 'reports', ...args, '--bootstrap', cluster.bootstrap]))
      .stdout;
  expect(await keys('--limit', '1')).toMatch(/limited until\n\\u001b\[2J\\nx +2 +0 +0 +-\n$/);
  expect(JSON.parse(await keys('--json'))).toMatchObject({
    keys: [{ key: '\u001b[2J\nx', waiting: 2, limitedUntilMs: null }, { key: 'k'.repeat(1_024) }],
    isExact: true,
  });

  const allow = (operation: 'describe' | 'read', resource: 'topic' | 'group') =>
    client
      .admin()
      .createAcls([{ permission: 'allow', principal: 'User:viewer', operation, resource, name: '*' }]);
  await client.admin().setPassword('viewer', 'only looking');
  await Promise.all([allow('describe', 'topic'), allow('describe', 'group')]);
  const viewer = cluster.client({ sasl: { username: 'viewer', password: 'only looking' } }).admin();
  await expect(viewer.listQueueKeys('reports')).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' });
  await allow('read', 'topic');
  expect((await viewer.listQueueKeys('reports')).keys).toHaveLength(2);
});
