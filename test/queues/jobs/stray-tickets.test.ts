/** Tickets that a failure has left behind stop counting as jobs, without a worker and without an erasure deadline. */

import { expect, test, vi } from 'vitest';
import { LeaderClient } from '../../../src/core/cluster/metadata/leader-client.ts';
import { JobTable } from '../../../src/queues/jobs/job-table.ts';
import { Placements } from '../../../src/queues/jobs/placements.ts';
import { Relay } from '../../../src/queues/jobs/relay.ts';
import { ShareService } from '../../../src/queues/share/service.ts';
import { never, range, simulatedQueue } from '../client/simulated-queue.ts';

const LATER = { delayMs: 86_400_000 };

async function setUp() {
  const t = await simulatedQueue(3, { partitions: 2 });
  await t.run(t.queue.add('first', { jobId: 'first' }));
  await t.run(t.queue.add('later', { jobId: 'later', ...LATER }));
  await t.wait(1_000);
  return {
    ...t,
    async killOwner() {
      const [topic] = await t.run(t.client.admin().describeTopics(['jobs.status']));
      t.cluster.kill(t.cluster.member(topic?.partitions[0]?.leader ?? -1), 'process');
    },
    async countsAfter(ms: number) {
      await t.wait(ms);
      const { waiting, delayed } = await t.run(t.queue.describe());
      return { waiting, delayed };
    },
    async runAll() {
      const { started } = t.work(() => {}, { concurrency: 100 });
      await t.wait(3_000);
      return started.toSorted();
    },
  };
}

test('a new owner withdraws the tickets that its predecessor has not', async () => {
  const t = await setUp();
  {
    using _lost = vi.spyOn(Relay.prototype, 'withdraw').mockResolvedValue(false);
    await t.run(Promise.all(['first', 'later'].map((id) => t.queue.cancel(id))));
    await t.killOwner();
  }
  expect(await t.countsAfter(10_000)).toEqual({ waiting: 0, delayed: 0 });
});

test.each([
  ['has not finished', never],
  ['has failed', () => Promise.resolve(false)],
])('after a withdrawal that %s long ago, a new owner examines only its tickets', async (_, withdraw) => {
  const t = await setUp();
  await t.run(t.queue.addMany(range(600).map((value) => ({ value, jobId: `w${value}` }))));
  await t.run(t.queue.addMany(range(600).map((value) => ({ value, jobId: `d${value}`, ...LATER }))));
  await t.wait(1_000);
  {
    using _lost = vi.spyOn(Relay.prototype, 'withdraw').mockImplementation(withdraw);
    await t.run(Promise.all(['first', 'later', 'w300', 'd300'].map((id) => t.queue.cancel(id))));
    // Every replica writes a checkpoint meanwhile.
    expect(await t.countsAfter(90_000)).toEqual({ waiting: 601, delayed: 601 });
    await t.killOwner();
  }
  using examined = vi.spyOn(JobTable.prototype, 'isStray');
  expect(await t.countsAfter(40_000)).toEqual({ waiting: 599, delayed: 599 });
  expect(examined.mock.calls.length).toBeLessThan(10);
});

test('a new owner finds an old second copy that its predecessor could not withdraw', async () => {
  const t = await setUp();
  {
    using _failed = vi.spyOn(Relay.prototype, 'withdraw').mockResolvedValue(false);
    using _lost = vi.spyOn(Placements.prototype, 'onWritten').mockImplementationOnce(() => {
      throw new Error('the response was lost');
    });
    await t.run(t.queue.add('twice', { jobId: 'twice' }));
    expect(await t.countsAfter(90_000)).toEqual({ waiting: 3, delayed: 1 });
    await t.killOwner();
  }
  expect(await t.countsAfter(10_000)).toEqual({ waiting: 2, delayed: 1 });
});

test('a withdrawal that has failed is repeated', async () => {
  const t = await setUp();
  {
    using _discard = vi.spyOn(ShareService.prototype, 'discard').mockRejectedValue(new Error('offline'));
    await t.run(t.queue.cancel('first'));
    expect(await t.countsAfter(5_000)).toEqual({ waiting: 1, delayed: 1 });
  }
  expect(await t.countsAfter(10_000)).toEqual({ waiting: 0, delayed: 1 });
});

test('jobs whose tickets a failover has written twice count once, and run once', async () => {
  const t = await setUp();
  const jobs = range(1_100).map((value) => ({ value, jobId: `${value}` }));
  {
    using _unstored = vi.spyOn(Placements.prototype, 'flush').mockReturnValue();
    using _unsaved = vi.spyOn(Placements.prototype, 'onWritten').mockImplementation(() => {
      throw new Error('the response was lost');
    });
    await t.run(t.queue.addMany(jobs));
    await t.wait(50);
    await t.killOwner();
  }
  expect(await t.countsAfter(10_000)).toEqual({ waiting: 1_101, delayed: 1 });
  const { client } = t.program('counter', undefined, 2027);
  expect(await t.run(client.queue('jobs').countJobs())).toMatchObject({ waiting: 1_101, delayed: 1 });
  expect(await t.runAll()).toEqual([...range(1_100), 'first'].map((value) => `${value}#1`).sort());
});

test('a job counts once if the response to its ticket was lost', async () => {
  const t = await setUp();
  using _lost = vi.spyOn(Placements.prototype, 'onWritten').mockImplementationOnce(() => {
    throw new Error('the response was lost');
  });
  await t.run(t.queue.add('twice', { jobId: 'twice' }));
  expect(await t.countsAfter(5_000)).toEqual({ waiting: 2, delayed: 1 });
  expect(await t.runAll()).toEqual(['first#1', 'twice#1']);
});

test('a ticket that arrives long after its write has timed out is withdrawn too', async () => {
  const t = await setUp();
  const { produce } = LeaderClient.prototype;
  using _late = vi.spyOn(LeaderClient.prototype, 'produce').mockImplementationOnce(function (
    this: LeaderClient,
    ...args
  ) {
    void t.sleep(8_000).then(() => produce.apply(this, args));
    return Promise.reject(new Error('timed out'));
  });
  await t.run(t.queue.add('twice', { jobId: 'twice' }));
  expect(await t.countsAfter(10_000)).toEqual({ waiting: 3, delayed: 1 });
  expect(await t.countsAfter(20_000)).toEqual({ waiting: 2, delayed: 1 });
});
