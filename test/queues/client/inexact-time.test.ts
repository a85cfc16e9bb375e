/** A node with a wrong clock reads the time from other nodes. The error of a reading must not end a delay early. */

import { expect, test } from 'vitest';
import type { JobHandler, Queue } from '../../../src/client/index.ts';
import { claimableQueue } from '../jobs/support.ts';
import { simulatedQueue } from './simulated-queue.ts';

const ERROR_MS = 900;
const DELAY_MS = 5_000;
const backoff = { type: 'fixed', delayMs: DELAY_MS, jitter: 0 } as const;

/** Starts a node whose time is behind by the whole error, until `readAhead` puts it ahead by as much. */
async function scene(handler: JobHandler = () => {}) {
  const sim = await simulatedQueue();
  const { world, cluster, work, until, queue, run } = sim;
  const member = cluster.member(1);
  const starts: number[] = [];
  const worker = work(
    (job, context) => {
      if (job.value === 'first') return;
      starts.push(world.nowMs);
      return handler(job, context);
    },
    { backoff },
  );
  await run(queue.add('first', { jobId: 'first' }));
  await until(() => worker.completed.length === 1);
  Object.defineProperty(member.node?.platform.clock, 'readingErrorMs', { value: ERROR_MS });
  member.machine.wallOffsetMs = -ERROR_MS;
  const readAhead = () => {
    member.machine.wallOffsetMs = ERROR_MS;
  };
  return { ...sim, starts, readAhead };
}

test.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['a delay', (queue) => queue.add('job', { delayMs: DELAY_MS })],
  ['the delay of a tracked job', (queue) => queue.add('job', { delayMs: DELAY_MS, jobId: 'a' })],
  [
    'the delay after the children of a flow',
    (queue) =>
      queue.addFlow({ value: 'job', delayAfterChildrenMs: DELAY_MS, children: [{ value: 'first' }] }),
  ],
  ['the first interval of a schedule', (queue) => queue.schedule('each', 'job', { everyMs: DELAY_MS })],
])('%s lasts its whole time', async (_, add) => {
  const { world, queue, run, wait, until, starts, readAhead } = await scene();
  const addedMs = world.nowMs;
  await run(add(queue));
  await wait(1_000);
  readAhead();
  await until(() => starts.length > 0);
  expect(starts[0] - addedMs).toBeGreaterThanOrEqual(DELAY_MS);
});

const fail: JobHandler = () => Promise.reject(new Error('failed'));
const postpone: JobHandler = (_, { postpone }) => postpone(DELAY_MS);

test.each([
  ['a backoff', fail, {}],
  ['the own backoff of a tracked job', fail, { jobId: 'a', backoff }],
  ['a postponement', postpone, {}],
  ['the postponement of a tracked job', postpone, { jobId: 'a' }],
])('%s lasts its whole time', async (_, handler, options) => {
  const { queue, run, wait, until, starts, readAhead } = await scene(handler);
  await run(queue.add('job', options));
  await until(() => starts.length === 1);
  await wait(1_000);
  readAhead();
  await until(() => starts.length === 2);
  expect(starts[1] - starts[0]).toBeGreaterThanOrEqual(DELAY_MS);
});

test('the new delay of a job that BullMQ has added lasts its whole time', async () => {
  const sim = await scene();
  const { world, queue, run, wait, until, starts, readAhead } = sim;
  const addedAt = sim.cluster.member(1).machine.platform.clock.wallMs();
  const job = { id: 'a', name: 'name', value: '1', addedAt, delayMs: 60_000 };
  await run(claimableQueue(sim, 'jobs').session.change('add', { jobs: [job] }));
  const updatedMs = world.nowMs;
  expect(await run(queue.updateJob('a', { delayMs: DELAY_MS }))).toBe(true);
  await wait(1_000);
  readAhead();
  await until(() => starts.length > 0);
  expect(starts[0] - updatedMs).toBeGreaterThanOrEqual(DELAY_MS);
});

test('a deduplication window lasts its whole time', async () => {
  const { queue, run, wait, starts, readAhead } = await scene();
  const add = () => run(queue.add('job', { deduplication: { id: 'a', ms: DELAY_MS } }));
  await add();
  await wait(DELAY_MS - 200);
  readAhead();
  await add();
  await wait(2 * DELAY_MS);
  expect(starts).toHaveLength(1);
});

test('a tracked job that is due within the error still waits', async () => {
  const { world, cluster, queue, run, until, starts, readAhead } = await scene();
  const at = new Date(cluster.member(1).machine.platform.clock.wallMs() + ERROR_MS + 500);
  const dueMs = world.nowMs + 500;
  readAhead();
  await run(queue.add('job', { at, jobId: 'a' }));
  await until(() => starts.length === 1);
  expect(starts[0]).toBeGreaterThanOrEqual(dueMs - 1);
});

test.each([
  [{}, {}],
  [{ jobId: 'a' }, { jobId: 'b' }],
])('a job without a delay and a promoted job do not wait: %o', async (options, later) => {
  const { world, queue, run, until, starts } = await scene();
  const startMs = world.nowMs;
  await run(queue.add('job', options));
  const { id } = await run(queue.add('job', { ...later, delayMs: 60_000 }));
  expect(await run(queue.promote(id))).toBe(true);
  await until(() => starts.length === 2);
  expect(starts[1] - startMs).toBeLessThan(ERROR_MS);
});

test('a postponement of 0 does not wait', async () => {
  const { queue, run, until, starts } = await scene((_, { postpone }) => starts.length === 1 && postpone(0));
  await run(queue.add('job'));
  await until(() => starts.length === 2);
  expect(starts[1] - starts[0]).toBeLessThan(ERROR_MS);
});
