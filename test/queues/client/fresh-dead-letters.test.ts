/** A caller that has seen a job fail finds its dead letter, although that is written later. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type Queue, UnrecoverableError } from '../../../src/client/index.ts';
import { AdminCalls } from '../../../src/core/client/admin/calls.ts';
import { TrackedRemoval } from '../../../src/queues/client/admin/tracked-removal.ts';
import { StatusTopic } from '../../../src/queues/client/tracking/status-topic.ts';
import { never, simulatedQueue } from './simulated-queue.ts';

const FAILURES: Record<string, (queue: Queue) => Promise<unknown>> = {
  'a tracked job': (queue) => queue.add('a', { jobId: 'one' }).then(() => queue.waitForJob('one')),
  'a job whose owner writes the dead letter': (queue) =>
    queue.add('again', { jobId: 'one', attempts: 2 }).then(() => queue.waitForJob('one')),
  'a request': (queue) => queue.request('a'),
};

describe.each(Object.entries(FAILURES))('just after JOB_FAILED of %s', (name, fail) => {
  const isTracked = name !== 'a request';
  const calls: Record<string, (queue: Queue) => Promise<number>> = {
    list: async ({ deadLetters }) => (await deadLetters.list()).letters.length,
    redrive: async ({ deadLetters }) =>
      (await deadLetters.redrive(isTracked ? { ids: ['one'] } : 'all')).count,
    purge: async ({ deadLetters }) => (await deadLetters.purge('all')).count,
  };
  if (isTracked) {
    calls.countJobs = async (queue) => (await queue.countJobs()).failed;
    calls.clean = async (queue) => (await queue.clean({ state: 'failed' })).count;
  }

  test.each(Object.entries(calls))('%s includes it', async (call, count) => {
    const { queue, run, work, deadLetters } = await simulatedQueue(3);
    let hasFailed = false;
    work(({ value, attempt }) => {
      if (hasFailed) return;
      if (value === 'again' && attempt === 1) throw new Error('not yet');
      hasFailed = true;
      throw new UnrecoverableError('never');
    });
    expect(await run(fail(queue).catch(async ({ code }) => [code, await count(queue)]))).toEqual([
      'JOB_FAILED',
      1,
    ]);
    expect(await deadLetters()).toHaveLength(['list', 'countJobs'].includes(call) ? 1 : 0);
  });
});

test('running jobs and backoffs do not delay a list, even if the clock of the caller is ahead', async () => {
  const { queue, client, run, work, add, until, world } = await simulatedQueue();
  const { failed } = work(
    ({ value }) => (value === 'slow' ? never() : Promise.reject(new Error('not yet'))),
    { concurrency: 2, backoff: { type: 'fixed', delayMs: 3_000 } },
  );
  await add('slow', 'failing');
  await until(() => failed.length > 0);
  const { clock } = client.internalCluster().runtime;
  vi.spyOn(clock, 'wallMs').mockReturnValue(clock.wallMs() + 60_000);
  const startMs = world.nowMs;
  await run(queue.deadLetters.list());
  expect(world.nowMs - startMs).toBeLessThan(500);
});

test('an open transaction neither fails a list nor delays the removal of an older failure', async () => {
  const { queue, client, run, work, deadLetters, world } = await simulatedQueue();
  work(() => Promise.reject(new UnrecoverableError('never')));
  await run(
    queue
      .add('a', { jobId: 'one' })
      .then(() => queue.waitForJob('one'))
      .catch(() => {}),
  );
  expect(await deadLetters()).toHaveLength(1);
  client
    .producer({ transactionalId: 'open' })
    .transaction((open) => open.send({ topic: 'dlq.jobs', value: 'b' }).then(never))
    .catch(() => {});
  expect(await deadLetters()).toHaveLength(1);
  const removal = new TrackedRemoval(new AdminCalls(client.internalCluster(), {}), 'jobs');
  const startMs = world.nowMs;
  expect((await run(removal.until('failed', Number.POSITIVE_INFINITY).next())).value).toEqual(['one']);
  expect(world.nowMs - startMs).toBeLessThan(1_000);
});

test.each([0, 100])(
  'a job that fails during a clean with olderThanMs %i keeps its record and its dead letter',
  async (olderThanMs) => {
    const { queue, run, work, sleep } = await simulatedQueue(3);
    work(() => Promise.reject(new UnrecoverableError('bad')));
    const fail = (jobId: string) =>
      queue
        .add(jobId, { jobId })
        .then(() => queue.waitForJob(jobId))
        .catch(() => {});
    await run(fail('early'));
    await run(sleep(500));
    const { clean } = StatusTopic.prototype;
    const spy = vi.spyOn(StatusTopic.prototype, 'clean').mockImplementationOnce(async function (
      this: StatusTopic,
      ...args
    ) {
      await fail('late');
      await sleep(500);
      return await clean.apply(this, args);
    });
    onTestFinished(() => spy.mockRestore());
    const left = async () => [
      (await queue.listJobs({ state: 'failed' })).jobs.map(({ id }) => id),
      (await queue.deadLetters.list()).letters.map(({ id }) => id),
    ];
    expect(await run(queue.clean({ state: 'failed', olderThanMs }))).toEqual({ count: 1 });
    expect(await run(left())).toEqual([['late'], ['late']]);
    expect(await run(queue.clean({ state: 'failed', olderThanMs }))).toEqual({ count: 1 });
    expect(await run(left())).toEqual([[], []]);
  },
);
