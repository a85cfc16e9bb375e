/** One pass through each area of BullMQ's API. */
import { join } from 'node:path';
import { type Job, UnrecoverableError } from 'bullmq';
import { expect, test, vi } from 'vitest';
import { ClaimService } from '../../../src/queues/jobs/claims/claim-service.ts';
import { gate, HOUR_MS, useCluster } from './support.ts';

const bull = useCluster();
const idsOf = (jobs: readonly Job[]) => jobs.map(({ id }) => id);

test('jobs run by priority, and keep their result, progress, log and failure', async () => {
  const queue = bull.queue('jobs');
  await queue.addBulk([
    { name: 'low', data: { n: 1 }, opts: { priority: 9 } },
    { name: 'high', data: { n: 2 }, opts: { priority: 1 } },
    { name: 'plain', data: { n: 3 } },
    { name: 'broken', data: { n: 4 }, opts: { lifo: true, attempts: 3 } },
    { name: 'later', data: { n: 5 }, opts: { delay: HOUR_MS, jobId: 'later' } },
  ]);
  expect(await queue.getJobCounts()).toMatchObject({ waiting: 2, prioritized: 2, delayed: 1 });
  const order: string[] = [];
  bull.worker('jobs', async (job) => {
    order.push(job.name);
    if (job.name === 'broken') throw new UnrecoverableError('no data');
    await job.updateProgress({ step: 1 });
    await job.log(`ran ${job.name}`);
    return job.data.n * 2;
  });
  await expect.poll(() => queue.getCompletedCount()).toBe(3);
  await (await queue.getJob('later'))?.promote();
  await expect.poll(() => queue.getJobState('later')).toBe('completed');
  expect(order).toEqual(['broken', 'plain', 'high', 'low', 'later']);
  expect(await queue.getJob('2')).toMatchObject({ name: 'high', returnvalue: 4, progress: { step: 1 } });
  expect(await queue.getJobLogs('2')).toEqual({ logs: ['ran high'], count: 1 });
  expect(await queue.getFailed()).toMatchObject([
    { failedReason: 'no data', attemptsMade: 1, stacktrace: [expect.stringContaining('no data')] },
  ]);
});

test('QueueEvents has every step of a job that is retried after a backoff', async () => {
  const [queue, events] = [bull.queue('events'), bull.events('events')];
  const seen: string[] = [];
  for (const name of ['added', 'waiting', 'active', 'progress', 'delayed', 'completed', 'failed'] as const)
    events.on(name, () => seen.push(name));
  const job = await queue.add('flaky', {}, { attempts: 2, backoff: 20 });
  bull.worker('events', async (job) => {
    if (job.attemptsMade === 0) throw new Error('not yet');
    await job.updateProgress(100);
    return 'done';
  });
  expect(await job.waitUntilFinished(events)).toBe('done');
  await expect
    .poll(() => seen)
    .toEqual(['added', 'waiting', 'active', 'delayed', 'waiting', 'active', 'progress', 'completed']);
});

test('a flow across queues gives its parent the results, or the failure, of its children', async () => {
  const [books, flows] = [bull.queue('books'), bull.flows()];
  const book = (jobId: string, ...numbers: number[]) => ({
    name: 'book',
    queueName: 'books',
    opts: { jobId },
    children: numbers.map((n) => ({
      name: 'chapter',
      queueName: '{chapters}',
      data: { n },
      opts: { jobId: `c${n}`, failParentOnFailure: true },
    })),
  });
  await flows.addBulk([book('good', 1, 2), book('bad', 0)]);
  expect(await books.getJobState('good')).toBe('waiting-children');
  const tree = await flows.getFlow({ id: 'good', queueName: 'books' });
  expect(tree.children?.map(({ job }) => job.id).sort()).toEqual(['c1', 'c2']);
  bull.worker('books', (job) => job.getChildrenValues());
  bull.worker('{chapters}', async ({ data }) => data.n || Promise.reject(new Error('empty')));
  await expect.poll(() => books.getJobCounts()).toMatchObject({ completed: 1, failed: 1 });
  expect((await books.getJob('good'))?.returnvalue).toEqual({
    'bull:{chapters}:c1': 1,
    'bull:{chapters}:c2': 2,
  });
  expect((await books.getJob('bad'))?.failedReason).toBe('child bull:{chapters}:c0 failed');
});

test('a job scheduler adds jobs up to its limit, and can be replaced and removed', async () => {
  const queue = bull.queue('schedulers');
  await queue.upsertJobScheduler('yearly', { pattern: '0 3 1 1 *' });
  await queue.upsertJobScheduler('yearly', { pattern: '0 4 1 1 *', tz: 'Europe/Prague' }, { data: { a: 1 } });
  expect(await queue.getJobSchedulers()).toMatchObject([
    { key: 'yearly', pattern: '0 4 1 1 *', tz: 'Europe/Prague', template: { data: { a: 1 } } },
  ]);
  expect(await queue.getDelayedCount()).toBe(1);
  expect(await queue.removeJobScheduler('yearly')).toBe(true);
  await queue.upsertJobScheduler('often', { every: 50, limit: 3 });
  bull.worker('schedulers', async () => {});
  await expect
    .poll(() => queue.getJobCounts())
    .toMatchObject({ completed: 3, delayed: 0, waiting: 0, active: 0 });
});

test('an id or a deduplication id adds one job, until that has finished', async () => {
  const queue = bull.queue('deduplication');
  for (const n of [1, 2]) await queue.add('id', { n }, { jobId: 'same' });
  const add = async (n: number) => (await queue.add('key', { n }, { deduplication: { id: 'key' } })).id;
  const first = await add(3);
  expect([await add(4), await queue.getDeduplicationJobId('key')]).toEqual([first, first]);
  const ran: number[] = [];
  bull.worker('deduplication', async ({ data }) => ran.push(data.n));
  await expect.poll(() => queue.getCompletedCount()).toBe(2);
  await add(5);
  await expect.poll(() => ran).toEqual([1, 3, 5]);
});

test('a rate limit, the global concurrency and a pause each hold jobs back', async () => {
  const queue = bull.queue('limits');
  const manual = bull.worker('limits', async () => {}, { autorun: false });
  const next = () => manual.getNextJob('lock', { block: false });
  await queue.addBulk([1, 2, 3].map((n) => ({ name: 'job', data: { n } })));
  await queue.pause();
  expect([await queue.isPaused(), await next()]).toEqual([true, undefined]);
  await queue.resume();

  await queue.setGlobalConcurrency(1);
  await expect.poll(next).toMatchObject({ id: '1' });
  expect(await next()).toBeUndefined();
  await queue.removeGlobalConcurrency();

  await queue.setGlobalRateLimit(1, HOUR_MS);
  expect([(await next())?.id, await next()]).toEqual(['2', undefined]);
  expect(await queue.getRateLimitTtl()).toBeGreaterThan(HOUR_MS / 2);
  expect(idsOf(await queue.getWaiting())).toEqual(['3']);
});

test('jobs are removed when they finish, by clean, by drain and by obliterate, and metrics count them', async () => {
  const queue = bull.queue('cleaning');
  const options = { removeOnComplete: { count: 2 }, metrics: { maxDataPoints: 10 } };
  await queue.addBulk([1, 2, 3, 4].map((n) => ({ name: 'job', data: { n } })));
  const worker = bull.worker('cleaning', async () => {}, options);
  await expect.poll(async () => (await queue.getMetrics('completed')).meta.count).toBe(4);
  await worker.close();
  expect(idsOf(await queue.getCompleted())).toEqual(['4', '3']);
  await expect.poll(() => queue.clean(0, 1, 'completed')).toEqual(['3']);
  await queue.add('waiting', {});
  await queue.add('delayed', {}, { delay: HOUR_MS });
  await queue.drain();
  expect(await queue.getJobCounts()).toMatchObject({ waiting: 0, delayed: 1, completed: 1 });
  await queue.obliterate();
  expect(await queue.getJobs()).toEqual([]);
});

test('a job whose worker is gone stalls, and another worker runs it', async () => {
  const queue = bull.queue('stalls');
  await queue.add('job', {});
  const gone = bull.worker('stalls', async () => {}, { autorun: false, lockDuration: 1 });
  await gone.getNextJob('lock');
  await gone.close(true);
  bull.worker('stalls', async () => 'rescued', { stalledInterval: 50 });
  await expect.poll(() => queue.getJob('1')).toMatchObject({ returnvalue: 'rescued', stalledCounter: 1 });
});

test('a sandboxed processor reports its progress, log and result', async () => {
  const queue = bull.queue('sandbox');
  await queue.add('job', { n: 21 });
  bull.worker('sandbox', join(import.meta.dirname, 'doubling-processor.cjs'));
  await expect.poll(() => queue.getJob('1')).toMatchObject({ progress: 50, returnvalue: { doubled: 42 } });
  expect((await queue.getJob('1'))?.returnvalue.pid).not.toBe(process.pid);
  expect((await queue.getJobLogs('1')).logs).toEqual(['doubling']);
});

test('close waits for the calls in flight and for the running job', async () => {
  const [writer, reader] = [bull.queue('closing'), bull.queue('closing')];
  await writer.waitUntilReady();
  const adds = Array.from({ length: 20 }, (_, n) => writer.add('job', { n }));
  await writer.close();
  expect(await reader.getWaitingCount()).toBe(20);
  await Promise.all(adds);
  await expect(writer.add('late', {})).rejects.toThrow('Connection is closed.');

  const [started, done] = [gate(), gate()];
  const worker = bull.worker('closing', () => {
    started.open();
    return done.opened;
  });
  await started.opened;
  const closed = worker.close();
  done.open();
  await closed;
  expect(await reader.getJobCounts()).toMatchObject({ completed: 1, active: 0, waiting: 19 });
});

test('a worker that is resumed before its pause has completed runs further jobs', async () => {
  const queue = bull.queue('hesitant');
  const [started, finishing] = [gate(), gate()];
  const run = async ({ name }: Job) => {
    started.open();
    if (name === 'slow') await finishing.opened;
  };
  const worker = bull.worker('hesitant', run, { concurrency: 2 });
  await queue.add('slow', {});
  await started.opened;
  void worker.pause();
  await expect.poll(() => worker.isPaused()).toBe(true);
  await worker.resume();
  await queue.add('quick', {});
  await expect.poll(() => queue.getCompletedCount()).toBe(1);
  finishing.open();
});

test('a paused worker no longer waits at the owner, where it would use up the wake-up of another', async () => {
  const waits = vi.spyOn(ClaimService.prototype, 'query');
  const unanswered = () =>
    waits.mock.calls.filter(
      ([[call], waitMs], at) =>
        waitMs > 0 && call?.name === 'work' && waits.mock.settledResults[at]?.type === 'incomplete',
    ).length;
  const worker = bull.worker('resting', async () => {}, { drainDelay: 3_600 });
  await expect.poll(unanswered).toBe(1);
  await worker.pause();
  // The worker's calls run in order, so the earlier ones have ended by then.
  await worker.getBackend().getState('none');
  expect(unanswered()).toBe(0);
  expect(await bull.queue('resting').getWorkersCount()).toBe(1);
});
