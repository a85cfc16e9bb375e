/** A new owner without a checkpoint reads its jobs in many turns of the event loop, so that it keeps its session meanwhile. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { StoredMap } from '../../../src/queues/jobs/claims/stored-maps.ts';
import { JobTable } from '../../../src/queues/jobs/job-table.ts';
import { Relay } from '../../../src/queues/jobs/relay.ts';
import { Rows } from '../../../src/queues/jobs/store/rows.ts';
import { TrackedStore } from '../../../src/queues/jobs/tracked-store.ts';
import { DelayIndex } from '../../../src/queues/scheduler/delay-index.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';
import { claimableQueue, countCalls, idsOf, storeOf } from './support.ts';

const JOBS = 6_000;
const PER_TURN_MAX = 2_500;

function expectSliced(...counted: ReturnType<typeof countCalls>[]): void {
  for (const { total, perTurnMax } of counted) {
    expect(total).toBeGreaterThanOrEqual(JOBS);
    expect(perTurnMax).toBeLessThan(PER_TURN_MAX);
  }
}

async function setUp() {
  const t = await simulatedQueue();
  t.world.node('n1').disk.inject({ operation: 'open', path: 'jobs.pages', code: 'EMFILE', times: Infinity });
  const restart = () => {
    t.cluster.kill(t.cluster.member(1), 'process');
    return t.start();
  };
  const addJobs = async (optionsOf: (id: string) => object) => {
    const jobs = idsOf('job', JOBS).map((id) => ({ value: 1, ...optionsOf(id) }));
    while (jobs.length > 0) await t.run(t.queue.addMany(jobs.splice(0, 500)));
    await t.wait(1_000);
  };
  return { ...t, restart, addJobs };
}

test('tracked jobs are read in slices', async () => {
  const { queue, run, restart, addJobs } = await setUp();
  await addJobs((jobId) => ({ jobId, priority: 5 }));
  const counted = [countCalls(TrackedStore, 'load')];
  await restart();
  await run(queue.add(1, { jobId: 'next', priority: 5 }));
  expectSliced(...counted);
  expect(await run(queue.countJobs())).toMatchObject({ waiting: JOBS + 1 });
});

test('tickets that the previous owner has not written are resent in slices', async () => {
  const { queue, run, wait, restart, addJobs } = await setUp();
  const stalled = vi.spyOn(Relay.prototype, 'release').mockImplementation(() => {});
  onTestFinished(() => stalled.mockRestore());
  await addJobs((jobId) => ({ jobId }));
  stalled.mockRestore();
  const counted = [countCalls(JobTable, 'onWritten')];
  await restart();
  await wait(5_000);
  expectSliced(...counted);
  expect(await run(queue.describe())).toMatchObject({ waiting: JOBS });
});

test('claimable jobs and their logs are indexed in slices', async () => {
  const t = await setUp();
  const mail = claimableQueue(t, 'mail');
  const ids = idsOf('job', JOBS);
  await mail.add(ids);
  await t.run(Promise.all(ids.map((id) => mail.session.change('log', { id, line: 'a line' }))));
  const counted = [countCalls(Rows, 'replace'), countCalls(StoredMap, 'remember')];
  await t.restart();
  expect(await mail.claim()).toBe('job0');
  expectSliced(...counted);
});

test('the jobs of a large transaction are added in slices', async () => {
  const { queue, run, work } = await setUp();
  const added = countCalls(JobTable, 'execute');
  const jobs = idsOf('job', JOBS).map((jobId) => ({ value: 1, jobId }));
  const { worker } = work(async (_, context) => {
    worker.pause();
    await context.transaction((transaction) => queue.addMany(jobs, { transaction }));
  });
  await run(queue.request(1, { jobId: 'first' }));
  expect(await run(queue.countJobs())).toMatchObject({ waiting: JOBS });
  expectSliced(added);
});

test('a request whose commands are slow continues in later turns', async () => {
  const { queue, run, cluster } = await simulatedQueue();
  const { clock } = cluster.member(1).machine.platform;
  const monotonicMs = clock.monotonicMs.bind(clock);
  const added = countCalls(JobTable, 'execute');
  using _slow = vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + added.total);
  await run(queue.addMany(idsOf('job', 200).map((jobId) => ({ value: 1, jobId }))));
  expect(added.total).toBe(200);
  expect(added.perTurnMax).toBeLessThan(60);
});

test('delayed jobs are indexed in slices', async () => {
  const { queue, run, restart, addJobs } = await setUp();
  await addJobs(() => ({ value: 'x'.repeat(100), delayMs: 3_600_000 }));
  const applied = countCalls(DelayIndex, 'apply');
  await restart();
  await run(queue.add(1, { delayMs: 3_600_000 }));
  expectSliced(applied);
});

test('an owner that resigns in the middle of a load stops it, and the next load has all jobs', async () => {
  const t = await setUp();
  await t.addJobs((jobId) => ({ jobId, priority: 5 }));
  const indexed = countCalls(Rows, 'replace', (total) => {
    if (total === 1) storeOf(t, 1, 'jobs').close();
  });
  await t.restart();
  expect(await t.run(t.queue.countJobs())).toMatchObject({ waiting: JOBS });
  expect(indexed.total).toBeGreaterThan(JOBS);
  expect(indexed.total).toBeLessThan(JOBS + PER_TURN_MAX);
});
