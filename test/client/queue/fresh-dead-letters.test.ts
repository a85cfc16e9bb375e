/** A caller that has seen a job fail finds its dead letter, although that is written later. */

import { describe, expect, test } from 'vitest';
import { type Queue, UnrecoverableError } from '../../../src/client/index.ts';
import { simulatedQueue } from './simulated-queue.ts';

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
