/** What programs rely on because Redis allows it: loose options, ordered calls, and queues that cost nothing. */
import { once } from 'node:events';
import type { FlowJob } from 'bullmq';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { bullMqOn, HOUR_MS, useCluster } from './support.ts';

const bull = useCluster();
const current = bullMqOn(() => ({ bootstrap: bull.cluster().bootstrap, edition: 2027 }), {
  deleteOnObliterate: true,
});
const topicsOf = async (queue: string) =>
  (await bull.cluster().client().admin().listTopics()).filter(({ name }) => name.includes(queue));

describe('options of the wrong type', () => {
  test.for<object>([
    { limiter: false },
    { limiter: null },
    { limiter: { duration: 1_000 } },
    { limiter: { max: '50', duration: '10' } },
    { name: 7 },
    { removeOnComplete: { count: Number.NaN } },
    { metrics: { maxDataPoints: 525_600 } },
  ])('a worker runs with %o', async (options) => {
    await bull.queue('loose').add('job', {});
    await once(
      bull.worker('loose', async () => {}, options),
      'completed',
    );
  });

  test('jobs, flows and schedulers accept them', async () => {
    const queue = bull.queue('texts');
    const opts: object = {
      deduplication: null,
      backoff: { type: 'fixed', delay: '1', jitter: '0.5' },
      removeOnComplete: 'true',
      keepLogs: Number.NaN,
    };
    await queue.add('job', {}, opts);
    await bull.flows().add({ name: 'flow', queueName: 'texts', opts });
    await queue.upsertJobScheduler('hourly', { every: HOUR_MS }, { opts });
    expect(await queue.getJobSchedulers('0' as never, '9' as never)).toHaveLength(1);
    let completed = 0;
    bull.worker('texts', async () => {}).on('completed', () => completed++);
    await expect.poll(() => completed).toBe(3);
    expect(await queue.getCompletedCount()).toBe(0);
  });
});

test('the keys of a queue in another database do not name that database', async () => {
  const options = { connection: { db: 1 } };
  const children = [{ name: 'child', queueName: 'video', prefix: 'bull', opts: { jobId: 'a' } }];
  const { job } = await bull
    .flows(options)
    .add({ name: 'parent', queueName: 'film', opts: { jobId: 'p' }, children });
  const video = bull.queue('video', options);
  await video.add('child', {}, { jobId: 'b', parent: { id: 'p', queue: 'bull:film' } });
  await video.add('child', {}, { jobId: 'c', parent: { id: 'p', queue: 'db1:bull:film' } });
  bull.worker('video', async ({ parentKey }) => parentKey, options);
  await expect
    .poll(() => job.getChildrenValues())
    .toEqual({ 'bull:video:a': 'bull:film:p', 'bull:video:b': 'bull:film:p', 'bull:video:c': 'bull:film:p' });
  expect((await bull.flows(options).getFlow({ id: 'p', queueName: 'film' })).children).toHaveLength(3);
  expect(await bull.queue('video').getJob('a')).toBeUndefined();
});

describe('an add follows an unawaited', () => {
  test('pause', async () => {
    const queue = bull.queue('after-pause');
    const seen: string[] = [];
    bull
      .events('after-pause')
      .on('paused', () => seen.push('paused'))
      .on('added', () => seen.push('added'));
    await Promise.all([queue.pause(), queue.add('job', {})]);
    await expect.poll(() => seen).toEqual(['paused', 'added']);
  });

  test('bulk of several parts, and close waits for both', async () => {
    const queue = bull.queue('after-bulk');
    const large = { name: 'large', data: 'x'.repeat(800_000) };
    const calls = Promise.all([queue.addBulk([large, large, large]), queue.add('last', {})]);
    await new Promise(setImmediate);
    await queue.close();
    expect((await calls)[1].id).toBe('4');
  });

  test('removal of its id', async () => {
    const queue = bull.queue('after-remove');
    await queue.add('old', {}, { jobId: 'a' });
    await Promise.all([queue.remove('a'), queue.add('new', {}, { jobId: 'a' })]);
    expect((await queue.getJob('a'))?.name).toBe('new');
  });
});

describe('a flow across queues', () => {
  test('has all its jobs when add resolves, while other flows share its deliveries', async () => {
    const flows = bull.flows();
    const queue = bull.queue('ping');
    const chain = (id: string, depth: number): FlowJob => ({
      name: 'link',
      queueName: depth % 2 === 0 ? 'ping' : 'pong',
      opts: { jobId: `${id}-${depth}` },
      ...(depth > 0 && { children: [chain(id, depth - 1)] }),
    });
    const caller = async (producer: typeof flows, at: number) => {
      for (let count = 0; count < 5; count++) {
        await producer.add(chain(`${at}-${count}`, 4));
        expect(await queue.getJobState(`${at}-${count}-0`)).toBe('waiting');
      }
    };
    await Promise.all([flows, flows, bull.flows(), bull.flows()].map(caller));
  });

  test("delays its parent by the application's clock", async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: 1_000_000 });
    onTestFinished(() => void vi.useRealTimers());
    const delayed = once(bull.events('late'), 'delayed');
    await bull.flows().add({
      name: 'parent',
      queueName: 'late',
      opts: { delay: 500 },
      children: [{ name: 'child', queueName: 'early' }],
    });
    bull.worker('early', async () => {});
    expect(Number((await delayed)[0].delay)).toBe(1_000_500);
  });
});

test('an unknown queue reads like an empty one, and only a write creates it', async () => {
  const options = { streams: { events: { maxLen: 77 } } };
  const [unknown, empty] = [bull.queue('unknown', options), bull.queue('empty', options)];
  await empty.resume();
  const read = async (queue: typeof empty) => [
    await queue.getVersion(),
    await Promise.allSettled([
      queue.getJobCounts(),
      queue.getJobs(),
      queue.getJob('a'),
      queue.getJobState('a'),
      queue.getJobLogs('a'),
      queue.getJobSchedulers(),
      queue.getJobScheduler('a'),
      queue.getCountsPerPriority([0, 1]),
      queue.getDependencies('a', 'pending', 0, -1),
      queue.getDeduplicationJobId('a'),
      queue.getMetrics('failed'),
      queue.getWorkers(),
      queue.getMeta(),
      queue.getRateLimitTtl(),
      queue.getRateLimitTtl(1),
      queue.isPaused(),
      queue.isMaxed(),
      queue.remove('a'),
      queue.drain(),
      queue.clean(0, 0),
      queue.retryJobs(),
      queue.removeJobScheduler('a'),
      queue.addJobLog('a', 'line'),
      queue.updateJobProgress('a', 1),
    ]),
  ];
  expect(await read(unknown)).toEqual(await read(empty));
  expect(await topicsOf('unknown')).toEqual([]);
  await Promise.all([unknown.retryJobs(), unknown.add('job', {})]);
  const other = bull.queue('unknown', { skipMetasUpdate: true });
  expect([await other.count(), await other.getMeta()]).toMatchObject([1, { maxLenEvents: 77 }]);
});

describe('obliterate', () => {
  test('deletes the topics with deleteOnObliterate, and the name can be used again', async () => {
    await bull.queue('temporary').obliterate();
    expect(await topicsOf('temporary')).not.toEqual([]);
    const queue = current.queue('temporary');
    for (const name of ['first', 'second']) {
      expect((await queue.add(name, {})).id).toBe('1');
      expect(await queue.isPaused()).toBe(false);
      await queue.obliterate();
      expect([await queue.count(), await topicsOf('temporary')]).toEqual([0, []]);
    }
  });

  test('keeps a queue that has a worker, or a parent that waits for another queue', async () => {
    await bull.worker('served', async () => {}).waitUntilReady();
    await bull
      .flows()
      .add({ name: 'parent', queueName: 'parents', children: [{ name: 'child', queueName: 'elsewhere' }] });
    for (const queue of [current.queue('served'), current.queue('parents')]) {
      await queue.obliterate();
      expect(await topicsOf(queue.name)).not.toEqual([]);
      expect(await queue.isPaused()).toBe(false);
    }
  });
});

test('promoteJobs keeps job.delay', async () => {
  const queue = bull.queue('promoted');
  await queue.add('job', {}, { delay: HOUR_MS });
  await queue.promoteJobs();
  expect(await queue.getWaiting()).toMatchObject([{ delay: HOUR_MS }]);
});
