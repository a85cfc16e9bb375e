/** An aborted `addMany` stores all of its jobs or none. */

import { expect, test } from 'vitest';
import type { NewJob } from '../../../src/client/index.ts';
import { range, simulatedQueue } from './simulated-queue.ts';

const MIXED = [{ value: 1 }, { value: 2, delayMs: 1 }, { value: 3, jobId: 'a' }];
const MANY_TRACKED = range(2_500).map((value) => ({ value, jobId: `${value}` }));

/** Returns the number of jobs that run. Without `afterMs`, the call is aborted at once. */
async function abortedAdd(earlier: NewJob<unknown>[], jobs: NewJob<unknown>[], afterMs?: number) {
  const { queue, run, wait } = await simulatedQueue();
  await run(queue.addMany(earlier));
  const controller = new AbortController();
  const added = queue.addMany(jobs, { signal: controller.signal }).catch(({ code }) => code);
  if (afterMs !== undefined) await wait(afterMs);
  controller.abort();
  expect(await run(added)).toBe('ABORTED');
  await wait(5_000);
  const { waiting } = await run(queue.describe());
  return waiting - earlier.length;
}

test.each([undefined, 0])(
  'a mixed call that is aborted after %s ms stores all jobs or none',
  async (afterMs) => {
    for (const earlier of [[{ value: 0 }], [{ value: 0 }, { value: 0, jobId: 'earlier' }]])
      expect(await abortedAdd(earlier, MIXED, afterMs)).toBeOneOf([0, 3]);
  },
);

test('all jobs follow a request with some of the tracked ones', async () => {
  expect(await abortedAdd([{ value: 0, jobId: 'earlier' }], MANY_TRACKED, 0)).toBe(MANY_TRACKED.length);
});

test('no job is stored if none was sent', async () => {
  expect(await abortedAdd([{ value: 0, jobId: 'earlier' }], MIXED.slice(2))).toBe(0);
  expect(await abortedAdd([{ value: 0 }], MIXED.toReversed())).toBe(0);
});

test('no job is stored if the cluster was unreachable until the abort', async () => {
  const { queue, run, wait, cluster } = await simulatedQueue();
  await run(queue.add(0));
  const member = cluster.member(1);
  cluster.hold(member, 'process');
  await wait(100);
  const controller = new AbortController();
  const added = queue
    .addMany([{ value: 1 }, { value: 2 }], { signal: controller.signal })
    .catch(({ code }) => code);
  await wait(1_000);
  controller.abort();
  expect(await run(added)).toBe('ABORTED');
  cluster.release(member);
  await wait(20_000);
  expect(await run(queue.describe())).toMatchObject({ waiting: 1 });
});
