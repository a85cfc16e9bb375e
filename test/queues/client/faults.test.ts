/** Jobs through a restart, a wrong clock and the deletion of a queue, on the simulated cluster. */

import { describe, expect, test, vi } from 'vitest';
import type { PartitionLeader } from '../../../src/core/storage/replication/partition-leader.ts';
import { range, simulatedQueue } from './simulated-queue.ts';

const DAY = 86_400_000;
const codeOf = (promise: Promise<unknown>) => promise.catch((error) => `${error.code}: ${error.message}`);

describe('a tracked job runs once', () => {
  test.each([200, 10_000])('of %i ms if a failover loses its position in the queue', async (durationMs) => {
    const { queue, client, cluster, world, run, work, sleep, wait, until } = await simulatedQueue(3);
    const leaderOf = async (name: string) =>
      (await run(client.admin().describeTopics([name])))[0]?.partitions[0]?.leader ?? -1;
    await run(queue.add('warm-up', { jobId: 'warm-up' }));
    const w = work(({ value }) => value === 'a' && sleep(durationMs).then(() => 'done'), { concurrency: 4 });
    await until(() => w.completed.length === 1);
    const status = cluster.member(await leaderOf('jobs.status'));
    const target = await leaderOf('jobs');
    expect(status).not.toBe(cluster.member(target));
    const topicId = status.node?.store.image.topicByName('jobs.status')?.id ?? '';
    const leader = status.node?.replicas.partition(topicId, 0)?.led as PartitionLeader;
    // Only the add is replicated: the position and the start never reach the followers.
    const produce = leader.produce.bind(leader);
    let appends = 0;
    vi.spyOn(leader, 'produce').mockImplementation((...args) => {
      if (++appends === 2) for (const id of [1, 2, 3]) world.network.cutOneWay(status.machine.name, `n${id}`);
      return produce(...args);
    });
    void queue.add('a', { jobId: 'x' }).catch(() => {});
    await until(() => appends >= 2);
    await wait(100);
    cluster.kill(status, 'power');
    await wait(30_000);
    expect(w.started).toEqual(['warm-up#1', 'a#1']);
    expect(await run(queue.getJob('x'))).toMatchObject({ state: 'completed', result: 'done' });
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0 });
  });
});

describe('a clock that is a day ahead for 3 s', () => {
  async function withExcursion() {
    const sim = await simulatedQueue();
    const { machine } = sim.cluster.member(1);
    const begin = () => {
      machine.wallOffsetMs += DAY;
      void sim.sleep(3_000).then(() => {
        machine.wallOffsetMs -= DAY;
      });
    };
    return { ...sim, begin };
  }

  test('deletes no status, and does not lengthen the delay of a tracked job', async () => {
    const { queue, run, work, until, begin } = await withExcursion();
    const w = work();
    await run(queue.request('a', { jobId: 'a' }));
    begin();
    await run(queue.add('b', { jobId: 'b', delayMs: 1_000 }));
    await until(() => w.completed.length === 2);
    expect(await run(queue.getJob('a'))).toMatchObject({ state: 'completed' });
  });

  test('neither lengthens nor ends a postponement', async () => {
    const { queue, add, run, work, wait, until, begin } = await withExcursion();
    await run(queue.configure({ orderBy: 'key' }));
    const seen = new Set<unknown>();
    const w = work(({ value }, { postpone }) => {
      if (seen.size < seen.add(value).size) postpone(value as number);
    });
    await add(600_000);
    await wait(2_000);
    begin();
    await add(500);
    await until(() => w.completed.length > 0);
    await wait(5_000);
    expect(w.completed).toEqual(['500#1']);
  });
});

describe('deleting the queue of a child', () => {
  test.each([0, 60_000])('fails its parent (delay %i ms), and spares the next queue', async (delayMs) => {
    const { queue, client, run, wait } = await simulatedQueue();
    const children = range(2).map((value) => ({ queue: 'steps', value, delayMs }));
    const flow = () => run(queue.addFlow({ value: 'parent', children }));
    const old = await flow();
    await wait(2_000);
    await run(client.admin().deleteQueue('steps'));
    await run(client.queue('steps').add('plain'));
    const next = await flow();
    expect(await run(codeOf(queue.waitForJob(old.id, { timeoutMs: 10_000 })))).toMatch(/^JOB_FAILED/);
    expect(await run(queue.getJob(old.children[1]?.id ?? ''))).toMatchObject({
      state: 'cancelled',
      error: 'the topic steps was deleted',
    });
    await wait(2_000);
    expect(await run(queue.getJob(next.id))).toMatchObject({ state: 'waiting-children' });
    expect(await run(client.queue('steps').describe())).toMatchObject({ waiting: delayMs ? 1 : 3 });
  });
});

test('a jobId with half of a surrogate pair is rejected', async () => {
  const { queue, run } = await simulatedQueue();
  expect(await run(codeOf(queue.add('a', { jobId: '😀😀'.slice(0, 3) })))).toMatch(
    /^INVALID_RECORD.*Unicode/,
  );
  expect(await run(queue.add('a', { jobId: '😀' }))).toMatchObject({ duplicate: false });
});
