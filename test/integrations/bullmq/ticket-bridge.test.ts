/** A BullMQ worker runs the jobs that our own API has added. */
import { UnrecoverableError } from 'bullmq';
import { expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { gate, HOUR_MS, useCluster } from './support.ts';

const bull = useCluster();
const ours = (name: string) => bull.cluster().client().queue<{ n: number }, number>(name);

test("plain, tracked and delayed jobs run beside BullMQ's, with their names, results and progress", async () => {
  const queue = ours('mixed');
  const ran: string[] = [];
  await queue.add({ n: 1 });
  bull.worker('mixed', async (job) => {
    await job.log('started');
    ran.push(`${job.data.n} ${job.name}`);
    if (job.data.n === 2) await job.updateProgress({ step: 1 });
    return job.data.n * 2;
  });
  await queue.add({ n: 2 }, { jobId: 'tracked', headers: { 'odradek.job.name': 'send' } });
  await queue.add({ n: 3 }, { delayMs: 50 });
  await bull.queue('mixed').add('own', { n: 4 });
  expect(await queue.waitForJob('tracked')).toBe(4);
  expect(await queue.getJob('tracked')).toMatchObject({ progress: { step: 1 } });
  expect((await bull.queue('mixed').getJobLogs('tracked')).logs).toEqual(['started']);
  await expect.poll(() => ran.toSorted()).toEqual(['1 __default__', '2 send', '3 __default__', '4 own']);
  await expect.poll(() => queue.describe()).toMatchObject({ waiting: 0, running: 0, dead: 0 });
});

test('an idle worker notices the first such job', async () => {
  await bull.worker('idle', async ({ data }) => data.n).waitUntilReady();
  await ours('idle').add({ n: 7 }, { jobId: 'first' });
  await expect.poll(() => ours('idle').getJob('first')).toMatchObject({ state: 'completed', result: 7 });
});

test('the queue retries a failed job, unless its error is unrecoverable', async () => {
  const queue = ours('retries');
  const options = { attempts: 3, backoff: { type: 'fixed', delayMs: 10 } } as const;
  const attempts: number[][] = [[], []];
  for (const n of [0, 1]) await queue.add({ n }, { jobId: `job-${n}`, ...options });
  bull.worker('retries', async ({ data: { n }, attemptsMade }) => {
    attempts[n].push(attemptsMade);
    if (n === 1) throw new UnrecoverableError('no data');
    if (attemptsMade < 2) throw new Error('not yet');
    return 5;
  });
  expect(await queue.waitForJob('job-0')).toBe(5);
  await expect(queue.waitForJob('job-1')).rejects.toThrow('no data');
  expect(attempts).toEqual([[0, 1, 2], [0]]);
});

test('a subclass of UnrecoverableError ends the retries too', async () => {
  class NoSuchUser extends UnrecoverableError {}
  const queue = ours('subclass');
  await queue.add({ n: 1 }, { jobId: 'job', attempts: 3, backoff: { type: 'fixed', delayMs: 10 } });
  bull.worker('subclass', () => Promise.reject(new NoSuchUser('no user')));
  await expect(queue.waitForJob('job')).rejects.toThrow('no user');
  expect(await queue.getJob('job')).toMatchObject({ state: 'failed', attempts: 1 });
});

test('a job with a 64-bit integer runs, and may report one as its progress', async () => {
  const client = bull.cluster().client();
  const queue = client.queue('integers');
  const id = 2n ** 63n - 1n;
  const ran: unknown[] = [];
  await queue.add({ id }, { jobId: 'native' });
  await client.producer({ value: string }).send({ topic: 'integers', value: `{"id":${id}}` });
  bull.worker('integers', async (job) => {
    await job.updateProgress({ id });
    ran.push(job.data);
  });
  await queue.waitForJob('native');
  await expect.poll(() => ran).toEqual([{ id: Number(id) }, { id: Number(id) }]);
  expect(await queue.describe()).toMatchObject({ dead: 0 });
});

test('a job that fails before it reaches the processor is reported', async () => {
  const client = bull.cluster().client();
  const tooDeep = '['.repeat(100_000) + ']'.repeat(100_000);
  await client.queue('invalid', { value: string }).add(tooDeep, { jobId: 'job' });
  const errors: Error[] = [];
  const worker = bull.worker('invalid', async () => {});
  worker.removeAllListeners('error').on('error', (error) => errors.push(error));
  await expect.poll(() => errors[0]?.message).toMatch(/the job job of the queue invalid has failed/);
});

test("the worker's limiter applies to them", async () => {
  const queue = ours('limited');
  const ran: number[] = [];
  await queue.addMany([1, 2, 3].map((n) => ({ value: { n } })));
  bull.worker('limited', async ({ data }) => ran.push(data.n), {
    limiter: { max: 2, duration: HOUR_MS },
    maximumRateLimitDelay: 50,
  });
  await expect.poll(() => queue.describe()).toMatchObject({ delayed: 0, waiting: 1, running: 0 });
  expect(ran).toHaveLength(2);
});

test('a paused worker leaves them to others, and runs them again once it is resumed', async () => {
  const queue = ours('paused');
  const worker = bull.worker('paused', async () => 1);
  const resultOf = async (jobId: string) => {
    await queue.add({ n: 0 }, { jobId });
    return queue.waitForJob(jobId);
  };
  expect(await resultOf('before')).toBe(1);
  await worker.pause();
  const other = queue.work(() => 2);
  expect(await resultOf('during')).toBe(2);
  await other.close();
  await worker.resume();
  expect(await resultOf('after')).toBe(1);
});

test('close finishes the running job, and leaves the others with all their attempts', async () => {
  const queue = ours('closed');
  const [started, done] = [gate(), gate()];
  for (const n of [1, 2, 3]) await queue.add({ n }, { jobId: `job-${n}` });
  const worker = bull.worker('closed', () => {
    started.open();
    return done.opened.then(() => 0);
  });
  await started.opened;
  const closed = worker.close();
  done.open();
  await closed;
  queue.work(({ attempt }) => attempt);
  const results = await Promise.all([1, 2, 3].map((n) => queue.waitForJob(`job-${n}`)));
  expect(results.sort()).toEqual([0, 1, 1]);
});

test('a change of worker.concurrency applies to them', async () => {
  const queue = ours('resized');
  const [first, others] = [gate(), gate()];
  let started = 0;
  for (let n = 0; n < 9; n++) await queue.add({ n });
  const worker = bull.worker('resized', () => (++started <= 5 ? first : others).opened);
  try {
    worker.concurrency = 5;
    await expect.poll(() => started).toBe(5);
    worker.concurrency = 2;
    first.open();
    await expect.poll(() => started).toBe(7);
  } finally {
    first.open();
    others.open();
  }
  await expect.poll(() => started).toBe(9);
});
