/** A change of a whole flow runs in slices, survives a failover, and holds up only the calls on that flow. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { ClaimStore } from '../../../src/queues/jobs/claims/claim-store.ts';
import { StoredMap } from '../../../src/queues/jobs/claims/stored-maps.ts';
import { StatusWriter } from '../../../src/queues/jobs/status-writer.ts';
import { JobStore } from '../../../src/queues/jobs/store/job-store.ts';
import { TrackedStore } from '../../../src/queues/jobs/tracked-store.ts';
import { never, range, simulatedQueue } from '../client/simulated-queue.ts';
import { flowOf } from './claims/claim-world.ts';
import { claimableQueue, countCalls, idsOf } from './support.ts';

const [SLICE_JOBS, CHILDREN] = [16, 200];
const leaves = (count: number) => range(count).map((value) => ({ value }));

async function setUp(nodes: 1 | 3) {
  const t = await simulatedQueue(nodes, {}, { limits: { trackedJobsBytesMax: SLICE_JOBS * 2 ** 16 } });
  /** Runs a call. With three nodes, the owner loses power in the middle of it. */
  const interrupted = async <T>(call: () => Promise<T>) => {
    const [{ partitions }] = await t.run(t.client.admin().describeTopics(['jobs.status']));
    const owner = t.cluster.member(Number(partitions[0]?.leader));
    const slices = countCalls(JobStore, 'continueCascade', (total) => {
      if (total === 4 && nodes === 3) t.world.schedule(0, 'power loss', () => t.cluster.kill(owner, 'power'));
    });
    const result = await t.run(call());
    expect(slices.total).toBeGreaterThan(8);
    return result;
  };
  return { ...t, interrupted, counts: () => t.run(t.queue.countJobs()) };
}

async function withFlow(nodes: 1 | 3) {
  const t = await setUp(nodes);
  const children = [
    { value: -1, children: leaves(CHILDREN) },
    { value: -2, jobId: 'child' },
  ];
  await t.run(t.queue.addFlow({ jobId: 'root', value: -3, children, onChildFailure: 'cancel' }));
  await t.wait(2_000);
  return t;
}

function expectSliced({ total, perTurnMax }: ReturnType<typeof countCalls>): void {
  expect(total).toBeGreaterThanOrEqual(CHILDREN);
  expect(perTurnMax).toBeLessThan(2 * SLICE_JOBS);
}

test.each([
  ['root', 0],
  ['child', 1],
])('cancelling the %s ends the whole flow despite a failover', async (id, failed) => {
  const t = await withFlow(3);
  const saves = countCalls(TrackedStore, 'save');
  expect(await t.interrupted(() => t.queue.cancel(id))).toBe(true);
  expectSliced(saves);
  expect(await t.counts()).toMatchObject({ failed, cancelled: CHILDREN + 3 - failed });
});

test('a retry restarts the whole flow despite a failover', async () => {
  const t = await withFlow(3);
  await t.run(t.queue.cancel('root'));
  expect(await t.interrupted(() => t.queue.retry('root'))).toBe(true);
  expect(await t.counts()).toMatchObject({ waiting: CHILDREN + 1, 'waiting-children': 2 });
  const { completed } = t.work(() => {}, { concurrency: 50 });
  await t.until(() => completed.length === CHILDREN + 3);
  expect(completed.at(-1)).toBe('-3#1');
});

test('no descendant starts while its flow is being cancelled, and later commands see the outcome', async () => {
  const t = await withFlow(1);
  let started: string[] | undefined;
  countCalls(JobStore, 'continueCascade', () => {
    started ??= t.work(never, { concurrency: CHILDREN }).started;
  });
  const results = await t.interrupted(() => Promise.all([t.queue.cancel('root'), t.queue.cancel('child')]));
  await t.wait(3_000);
  expect([results, started]).toEqual([[true, false], []]);
});

test('a replacement gets the ids of descendants that are cancelled in a later slice', async () => {
  const t = await setUp(1);
  const last = { value: 0, jobId: 'last' };
  await t.run(t.queue.addFlow({ jobId: 'root', value: 0, children: [...leaves(CHILDREN), last] }));
  await t.interrupted(() => t.queue.addFlow({ jobId: 'root', value: 1, children: [last], replace: true }));
  expect(await t.counts()).toMatchObject({ waiting: 1, 'waiting-children': 1 });
  expect(await t.run(t.queue.getJob('last'))).toMatchObject({ state: 'waiting' });
});

test('clean does not fail a parent that an earlier job of the same command cancels', async () => {
  const t = await setUp(1);
  const children = [...leaves(CHILDREN), { value: 0, children: leaves(1) }];
  await t.run(t.queue.addFlow({ value: 0, children, onChildFailure: 'cancel' }));
  await t.run(t.queue.clean({ state: 'waiting' }));
  expect(await t.counts()).toMatchObject({ failed: 1, cancelled: CHILDREN + 2 });
});

test('clean skips the children that a parent needs in slices', async () => {
  const { queue, run } = await simulatedQueue();
  const children = leaves(4_500).map((each) => ({ ...each, priority: 1 }));
  const flow = await run(queue.addFlow({ value: 0, children, onChildFailure: 'cancel' }));
  await run(queue.cancel(flow.children[0]?.id ?? ''));
  await run(queue.add(0, { jobId: 'other' }).then(() => queue.cancel('other')));
  const examined = countCalls(TrackedStore, 'isNeeded');
  expect(await run(queue.clean({ state: 'cancelled' }))).toEqual({ count: 1 });
  expect(examined.perTurnMax).toBeLessThan(2_500);
});

test('removing a claimable flow reaches all its queues despite a failover, and no claim overtakes it', async () => {
  const t = await setUp(3);
  const [own, other] = [claimableQueue(t, 'jobs'), claimableQueue(t, 'other')];
  const keys = [...idsOf('jobs:a', CHILDREN), ...idsOf('other:b', CHILDREN)];
  await t.run(own.session.add({ jobs: flowOf('jobs:root', keys) }));
  const deletions = countCalls(ClaimStore, 'delete');
  const results = await t.interrupted(() =>
    Promise.all([
      own.session.change('remove', { id: 'root', withChildren: true }),
      own.session.change('claim', { lock: 'lock', lockMs: 1_000 }),
    ]),
  );
  expect([results, await other.claim()]).toEqual([[true, {}], undefined]);
  expectSliced(deletions);
});

/** Starts a call, and returns once its cascade is under way. Each slice then takes a second. */
async function duringCascade(t: Awaited<ReturnType<typeof setUp>>, call: () => Promise<unknown>) {
  const { untilDurable } = StatusWriter.prototype;
  const slow = vi.spyOn(StatusWriter.prototype, 'untilDurable').mockImplementation(function (
    this: StatusWriter,
  ) {
    return t.sleep(1_000).then(() => untilDurable.call(this));
  });
  onTestFinished(() => slow.mockRestore());
  const slices = countCalls(JobStore, 'continueCascade');
  const state = { isDone: false };
  void call().then(() => Object.assign(state, { isDone: true }));
  await t.until(() => slices.total > 0);
  return state;
}

test('other claimable jobs are added, run and read while a flow is removed', async () => {
  const t = await setUp(1);
  const [remover, other, late] = [
    claimableQueue(t, 'jobs'),
    claimableQueue(t, 'jobs'),
    claimableQueue(t, 'jobs'),
  ];
  const last = `a${CHILDREN - 1}`;
  await other.add(['first']);
  await t.run(remover.session.add({ jobs: flowOf('jobs:root', idsOf('jobs:a', CHILDREN)) }));
  const removal = await duringCascade(t, () =>
    remover.session.change('remove', { id: 'root', withChildren: true }),
  );
  const job = { id: last, name: 'n', value: '0', addedAt: 0 };
  const reused = late.session.change('add', { jobs: [job] });
  const counts = claimableQueue(t, 'jobs').session.query('counts', {});
  await other.add(['second']);
  expect(await other.claim()).toBe('first');
  await other.finish('first', 'completed');
  expect(await other.statesOf(['first', 'second'])).toEqual(['completed', 'waiting']);
  expect(removal.isDone).toBe(false);
  await t.run(reused);
  expect((await t.run(counts)).waiting).toBeLessThanOrEqual(2);
  expect([await other.claim(), await other.claim(), await other.claim()]).toEqual([
    'second',
    last,
    undefined,
  ]);
  expect(removal.isDone).toBe(true);
});

test('the jobs behind those of a removed flow run in their order before it is gone', async () => {
  const t = await setUp(1);
  const [remover, other] = [claimableQueue(t, 'jobs'), claimableQueue(t, 'jobs')];
  const add = (id: string, priority: number) =>
    t.run(other.session.change('add', { jobs: [{ id, name: 'n', value: '0', addedAt: 0, priority }] }));
  const claimed: string[] = [];
  async function claimAll() {
    for (let tries = 0; tries < 10; tries++) claimed.push((await other.claim()) ?? '');
  }
  await t.run(remover.session.add({ jobs: flowOf('jobs:root', idsOf('jobs:a', CHILDREN)) }));
  await add('low', 9);
  await add('behind', 0);
  const removal = await duringCascade(t, () =>
    remover.session.change('remove', { id: 'root', withChildren: true }),
  );
  await claimAll();
  await add('last', 9);
  await add('urgent', 1);
  await claimAll();
  expect(claimed.filter(Boolean)).toEqual(['behind', 'low', 'urgent', 'last']);
  expect(removal.isDone).toBe(false);
});

test('a session that shares its request with the removal of a flow does not wait for it', async () => {
  const t = await setUp(1);
  const [remover, other] = [claimableQueue(t, 'jobs'), claimableQueue(t, 'jobs')];
  await t.run(remover.session.add({ jobs: flowOf('jobs:root', idsOf('jobs:a', CHILDREN)) }));
  let added: Promise<unknown> = Promise.resolve();
  const removal = await duringCascade(t, () => {
    const removed = remover.session.change('remove', { id: 'root', withChildren: true });
    added = other.session.change('add', { jobs: [{ id: 'b', name: 'n', value: '0', addedAt: 0 }] });
    return removed;
  });
  expect([await t.run(added), removal.isDone]).toEqual([['b'], false]);
  await t.until(() => removal.isDone);
  expect(await t.run(other.session.query('counts', {}))).toMatchObject({ waiting: 1 });
});

test('other tracked jobs are added and run while a flow is cancelled', async () => {
  const t = await setUp(1);
  const children = [...leaves(CHILDREN), { value: 0, jobId: 'last' }];
  await t.run(t.queue.addFlow({ jobId: 'root', value: 0, children }));
  await t.wait(2_000);
  const cancellation = await duringCascade(t, () => t.queue.cancel('root'));
  const reused = t.program('late').client.queue('jobs').add('reused', { jobId: 'last' });
  const { client } = t.program('other');
  const queue = client.queue('jobs');
  await t.run(queue.add('direct', { jobId: 'direct' }));
  const producer = client.producer({ transactionalId: 'other' });
  await t.run(
    producer.transaction((transaction) => queue.add('committed', { jobId: 'committed', transaction })),
  );
  const { completed, started } = t.work(() => {}, { concurrency: 50 });
  await t.until(() => completed.length === 2);
  expect([cancellation.isDone, ...started]).toEqual([false, 'direct#1', 'committed#1']);
  expect(await t.run(reused)).toMatchObject({ duplicate: false });
  await t.until(() => completed.length === 3);
  expect(await t.counts()).toMatchObject({ completed: 3, cancelled: CHILDREN + 1, waiting: 0 });
});

test('a long log is trimmed in slices', async () => {
  const t = await setUp(1);
  const { add, session } = claimableQueue(t, 'jobs');
  await add(['a']);
  await t.run(Promise.all(idsOf('', CHILDREN).map((line) => session.change('log', { id: 'a', line }))));
  const deletions = countCalls(StoredMap, 'delete');
  expect(await t.interrupted(() => session.change('log', { id: 'a', line: 'last', keep: 1 }))).toBe(1);
  expectSliced(deletions);
  expect((await t.run(session.query('log', { id: 'a', start: 0, end: -1 }))).items).toEqual(['last']);
});
