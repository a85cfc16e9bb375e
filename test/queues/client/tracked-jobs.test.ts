/** Tracked jobs, flows and the controls of a whole queue, on the simulated cluster. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type JobStatus, json, string, UnrecoverableError } from '../../../src/client/index.ts';
import { KeyLookups } from '../../../src/live/handlers/key-lookups.ts';
import { NO_BACKOFF, never, range, simulatedQueue } from './simulated-queue.ts';

const fail = (message: string) => Promise.reject(new Error(message));
const codeOf = (promise: Promise<unknown>) => promise.catch((error) => `${error.code}: ${error.message}`);
const untilAborted = (signal: AbortSignal) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('the status of a job', () => {
  test('follows its attempts, reaches a page, and expires', async () => {
    const { queue, client, run, work, wait, sleep, until } = await simulatedQueue();
    await run(queue.configure({ statusRetentionMs: 20_000 }));
    expect(await run(queue.add('a', { jobId: 'one' }))).toEqual({ id: 'one', duplicate: false });
    expect(await run(queue.getJob('one'))).toEqual({
      id: 'one',
      queue: 'jobs',
      state: 'waiting',
      attempts: 0,
      addedAt: expect.any(Number),
      value: 'a',
      key: null,
      headers: [],
      options: { priority: 'normal' },
      tracked: true,
    });
    const page = client.table('jobs.status', { keys: ['one'], value: json<JobStatus>() });
    const seen = new Set<string>();
    const watch = async () => {
      for await (const { state, progress = '' } of queue.watchJob('one')) seen.add(`${state}${progress}`);
    };
    const watched = watch();
    await wait(100);
    work(async ({ attempt }, { progress }) => {
      if (attempt === 1) throw new Error('once');
      void progress(50);
      await sleep(1_000);
      return { ok: true };
    });
    await until(() => page.get('one')?.progress === 50);
    expect(page.get('one')).toMatchObject({ state: 'running', attempts: 2, error: 'once' });
    expect(await run(queue.waitForJob('one'))).toEqual({ ok: true });
    await run(watched);
    expect([...seen]).toEqual(['waiting', 'running', 'retrying', 'running50', 'completed50']);
    await wait(15_000);
    expect(await run(queue.getJob('one'))).toMatchObject({ state: 'completed', result: { ok: true } });
    await wait(7_000);
    expect([await run(queue.getJob('one')), page.get('one')]).toEqual([undefined, undefined]);
    expect(await run(codeOf(queue.waitForJob('one')))).toMatch(/^JOB_NOT_FOUND/);
  });

  test('shares the requests of `getJob` with the calls that are made together', async () => {
    const { queue, run } = await simulatedQueue();
    const ids = Array.from({ length: 50 }, (_, index) => `job${index}`);
    await run(Promise.all(ids.map((jobId) => queue.add(jobId, { jobId }))));
    const serve = vi.spyOn(KeyLookups.prototype, 'serve');
    onTestFinished(() => serve.mockRestore());
    const jobs = await run(Promise.all([...ids, 'unknown'].map((id) => queue.getJob(id))));
    expect(jobs.map((job) => job?.value)).toEqual([...ids, undefined]);
    // One request reads the statuses, and one the contents.
    expect(serve).toHaveBeenCalledTimes(2);
  });

  test('costs a queue without tracked jobs no topic', async () => {
    const { queue, client, add, run, work, until } = await simulatedQueue();
    await add('a');
    const w = work((_, { progress }) => progress(1));
    await until(() => w.completed.length === 1);
    expect([await run(queue.getJob('a')), await run(queue.cancel('a'))]).toEqual([undefined, false]);
    expect((await run(client.admin().listTopics())).map(({ name }) => name)).not.toContain('jobs.status');
  });

  test('has the result of a serde, or the reason why there is none', async () => {
    const { queue, run, work } = await simulatedQueue(1, { track: true, result: string as never });
    work(({ value }) => 'é'.repeat(value as number));
    expect(await run(queue.request(2))).toBe('éé');
    expect(await run(codeOf(queue.request(2 ** 19)))).toMatch(/^JOB_FAILED.*could not be stored.*limit/);
  });

  test('is completed if the worker dies after its transaction', async () => {
    const { queue, run, work, wait } = await simulatedQueue();
    await run(queue.add('a', { jobId: 'one' }));
    const w = work(async (_, { transaction }) => {
      await transaction((tx) => w.client.queue('jobs').add('b', { jobId: 'two', transaction: tx }));
      w.machine.processCrash();
      return never();
    });
    await wait(10_000);
    expect(await run(queue.getJob('one'))).toMatchObject({ state: 'completed' });
    expect(await run(queue.getJob('two'))).toMatchObject({ state: 'waiting' });
  });

  test('is not needed to run a job whose status topic was deleted', async () => {
    const { queue, client, run, work, wait, until } = await simulatedQueue();
    await run(queue.add('a', { jobId: 'one' }));
    await wait(100);
    await run(client.admin().deleteTopics(['jobs.status']));
    const w = work();
    await until(() => w.completed.length === 1, 5_000);
    expect(await run(queue.request('b', { jobId: 'two' }))).toBeUndefined();
  });

  test('is protected from configs that would lose it, and is deleted with its queue', async () => {
    const { queue, client, run } = await simulatedQueue();
    const admin = client.admin();
    await run(queue.add('a', { jobId: 'one' }));
    for (const configs of [{ 'cleanup.policy': 'compact,delete' }, { 'job.targets': null }])
      expect(await run(codeOf(admin.alterConfigs({ topic: 'jobs.status' }, configs)))).toMatch(
        /^INVALID_CONFIG/,
      );
    expect(await run(codeOf(admin.createPartitions('jobs.status', 2)))).toMatch(/exactly one partition/);
    expect(await run(admin.deleteQueue('jobs'))).toContain('jobs.status');
    expect(await run(queue.add('b', { jobId: 'one' }))).toMatchObject({ duplicate: false });
  });
});

describe('a jobId', () => {
  test('is unique while its job is unfinished, across priorities and a failover, and free afterwards', async () => {
    const { queue, client, cluster, run, work, wait, until } = await simulatedQueue(3);
    await run(queue.add('first', { jobId: 'x' }));
    await wait(1_000);
    const [status] = await run(client.admin().describeTopics(['jobs.status']));
    cluster.kill(cluster.member(status?.partitions[0]?.leader ?? -1), 'process');
    expect(await run(queue.add('second', { jobId: 'x', priority: 'high' }))).toMatchObject({
      duplicate: true,
    });
    const w = work(({ value }) => (value === 'third' ? fail('no') : 1), { attempts: 1 });
    await until(() => w.completed.length === 1);
    expect(await run(queue.add('third', { jobId: 'x' }))).toMatchObject({ duplicate: false });
    await until(() => w.failed.length === 1);
    expect(await run(queue.add('fourth', { jobId: 'x' }))).toMatchObject({ duplicate: false });
    await until(() => w.completed.length === 2);
    expect(w.started).toEqual(['first#1', 'third#1', 'fourth#1']);
  });

  test('keeps the order of a key with plain jobs, and takes effect only with its transaction', async () => {
    const { queue, client, run, work, until } = await simulatedQueue();
    const producer = client.producer({ transactionalId: 'app' });
    const aborted = producer.transaction(async (transaction) => {
      await queue.add('aborted', { jobId: 't', transaction });
      throw new Error('abort');
    });
    await run(aborted.catch(() => {}));
    await run(producer.transaction((transaction) => queue.add('t', { jobId: 't', key: 'k', transaction })));
    const w = work(undefined, { orderBy: 'key' });
    await until(() => w.completed.length === 1);
    await run(
      queue.addMany(
        range(6).map((value) => ({ value, key: 'k', ...(value % 2 === 0 && { jobId: `${value}` }) })),
      ),
    );
    await until(() => w.completed.length === 7);
    expect(w.started).toEqual(['t', ...range(6)].map((value) => `${value}#1`));
  });

  test('is rejected with an id or when the job is too large, but not for a backlog above the memory limit', async () => {
    const { queue, run, work, until } = await simulatedQueue(
      1,
      {},
      { limits: { trackedJobsBytesMax: 5_000 } },
    );
    expect(await run(codeOf(queue.add(1, { jobId: 'a', id: 'a' })))).toMatch(/cannot be combined/);
    expect(await run(codeOf(queue.add('x'.repeat(2 ** 20), { jobId: 'a' })))).toMatch(
      /max.message.bytes of jobs is/,
    );
    const addAll = async (prefix: string) => {
      for (const each of range(40)) await queue.add(each, { jobId: `${prefix}${each}` });
    };
    // Waiting and finished jobs need no memory.
    await run(addAll('a'));
    const w = work();
    await until(() => w.completed.length === 40);
    for (const each of range(40)) await run(queue.request(each, { jobId: `b${each}` }));
    expect(await run(queue.getJob('a0'))).toMatchObject({ state: 'completed' });
  });
});

describe.each([
  { state: 'waiting', options: {} },
  { state: 'delayed', options: { delayMs: 15_000 } },
  { state: 'running', options: {} },
  { state: 'retrying', options: {}, backoffMs: 5_000 },
  { state: 'retrying', options: {}, backoffMs: 15_000 },
])('a job that is $state (backoff $backoffMs)', ({ state, options, backoffMs = 0 }) => {
  test.each(['cancel', 'replace'])('supports %s', async (action) => {
    const { queue, run, work, wait, deadLetters } = await simulatedQueue();
    const start = () =>
      work(
        ({ value }, { signal }) =>
          value === 'old' && (state === 'running' ? untilAborted(signal) : fail('no')),
        {
          backoff: { type: 'fixed', delayMs: backoffMs },
        },
      );
    const early = state === 'waiting' ? undefined : start();
    await run(queue.add('old', { jobId: 'x', ...options }));
    const result = codeOf(queue.waitForJob('x'));
    await wait(2_000);
    expect(await run(queue.getJob('x'))).toMatchObject({ state });
    if (action === 'cancel')
      expect([await run(queue.cancel('x')), await run(queue.cancel('x'))]).toEqual([true, false]);
    else await run(queue.add('new', { jobId: 'x', replace: true, delayMs: 3_000 }));
    expect(await run(result)).toMatch(/^JOB_CANCELLED/);
    await wait(1_000);
    const delayed = action === 'cancel' ? 0 : 1;
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0, retrying: 0, delayed });
    const w = early ?? start();
    await wait(20_000);
    const before = state === 'waiting' || state === 'delayed' ? [] : ['old#1'];
    expect([w.started, w.failed]).toEqual([action === 'cancel' ? before : [...before, 'new#1'], before]);
    expect(await deadLetters()).toEqual([]);
  });
});

describe('a job without a worker', () => {
  test('is waiting once its delay is over', async () => {
    const { queue, run, wait } = await simulatedQueue();
    await run(queue.add('a', { jobId: 'x', delayMs: 1_000 }));
    await wait(2_500);
    expect(await run(queue.getJob('x'))).toMatchObject({ state: 'waiting' });
  });

  test('has its id again after a redrive, and can be cancelled', async () => {
    const { queue, run, work, deadLetters } = await simulatedQueue(3);
    const w = work(() => fail('no'), { attempts: 1 });
    await run(queue.add('a', { jobId: 'x' }));
    expect(await deadLetters()).toHaveLength(1);
    await run(w.worker.close());
    await run(queue.deadLetters.redrive('all'));
    expect(await run(queue.getJob('x'))).toMatchObject({ state: 'waiting', attempts: 0 });
    expect(await run(queue.add('b', { jobId: 'x' }))).toMatchObject({ duplicate: true });
    expect(await run(queue.cancel('x'))).toBe(true);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, dead: 0 });
  });
});

describe('a job that crashes its workers', () => {
  test('fails its request, its status and its parent', async () => {
    const { queue, run, work, wait, sleep, deadLetters } = await simulatedQueue();
    const replies = [{}, { jobId: 'x' }].map((options) =>
      codeOf(queue.request('bad', { ...options, timeoutMs: 300_000 })),
    );
    const flow = await run(queue.addFlow({ value: 'parent', children: [{ value: 'bad', name: 'step' }] }));
    for (const _ of range(10)) {
      const w = work(
        () =>
          sleep(50)
            .then(() => w.machine.processCrash())
            .then(never),
        { attempts: 1, ...NO_BACKOFF },
      );
      await wait(5_000);
    }
    for (const reply of replies) expect(await run(reply)).toMatch(/^JOB_FAILED.*crashed/);
    expect(await run(queue.getJob(flow.id))).toMatchObject({
      state: 'failed',
      error: expect.stringMatching(/child step.*crashed/),
    });
    expect((await deadLetters()).map(({ value }) => value).sort()).toEqual(['bad', 'bad', 'bad', 'parent']);
  });
});

describe('a flow', () => {
  test('runs a parent after its children in other queues, with their results', async () => {
    const { queue, client, run, work, wait } = await simulatedQueue(3);
    await run(queue.configure({ statusRetentionMs: 1_000 }));
    const squares = client.queue<string, number>('squares', { value: string });
    const flow = {
      jobId: 'sum',
      value: 0,
      children: [
        { value: 10, children: [{ queue: squares, value: '2' }] },
        { queue: squares, value: '3', delayMs: 5_000 },
      ],
    };
    const added = await run(queue.addFlow(flow));
    expect(await run(queue.addFlow(flow))).toEqual({ id: 'sum', duplicate: true, children: [] });
    const sum = queue.waitForJob('sum');
    work(async ({ value }, { children }) =>
      (await children<number>()).reduce((total, { result = 0 }) => total + result, value as number),
    );
    await wait(500);
    expect(await run(queue.getJob('sum'))).toMatchObject({ state: 'waiting-children', children: 2 });
    expect(await run(queue.getJob(added.children[1]?.id ?? ''))).toMatchObject({
      queue: 'squares',
      parent: 'sum',
      state: 'delayed',
    });
    squares.work(({ value }) => Number(value) ** 2);
    expect(await run(sum)).toBe(23);
  });

  test('fails with a dead child, and completes after a redrive', async () => {
    const { queue, run, work, wait, deadLetters } = await simulatedQueue();
    let isBroken = true;
    const w = work(async ({ value }, { children }) => {
      if (value === 'bad' && isBroken) throw new UnrecoverableError('broken');
      return [value, ...(await children()).map(({ result }) => result)].join();
    });
    await run(
      queue.addFlow({
        jobId: 'root',
        value: 'root',
        children: [{ value: 'mid', children: [{ value: 'bad' }, { value: 'ok' }] }],
      }),
    );
    expect(await run(codeOf(queue.waitForJob('root')))).toMatch(/^JOB_FAILED.*the child.*the child.*broken/);
    expect(await deadLetters()).toHaveLength(3);
    isBroken = false;
    await run(queue.deadLetters.redrive({ ids: ['root'] }));
    await wait(2_000);
    expect(await run(queue.getJob('root'))).toMatchObject({ state: 'waiting-children' });
    await run(queue.deadLetters.redrive('all'));
    expect(await run(queue.waitForJob('root'))).toBe('root,mid,bad,ok');
    expect(w.started).toEqual(['bad#1', 'ok#1', 'bad#1', 'mid#1', 'root#1']);
  });

  test('of the largest size is cancelled with its root', async () => {
    const { queue, run, wait } = await simulatedQueue();
    const children = range(9_999).map((value) => ({ value }));
    expect(await run(codeOf(queue.addFlow({ value: 0, children: [...children, { value: 0 }] })))).toMatch(
      /10000 jobs/,
    );
    const { id } = await run(queue.addFlow({ value: 0, children }));
    await wait(1_000);
    expect(await run(queue.describe())).toMatchObject({ waiting: 9_999 });
    expect(await run(queue.cancel(id))).toBe(true);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0 });
  });
});

describe('a queue', () => {
  test('is paused, drained and resumed', async () => {
    const { queue, client, add, run, work, wait, sleep, until } = await simulatedQueue();
    const w = work(({ value }) => value === 'slow' && sleep(5_000), { concurrency: 5 });
    await add('slow');
    await until(() => w.started.length === 1);
    await run(queue.pause());
    const [plain] = await add('plain', 'other');
    const replies = [{}, { jobId: 'x' }].map((options) => codeOf(queue.request('request', options)));
    await run(queue.add('later', { delayMs: 20_000, jobId: 'later' }));
    await run(queue.add('id', { id: 'id' }));
    await wait(1_000);
    expect(await run(client.admin().findJob('jobs', 'id'))).toMatchObject({
      state: 'waiting',
      job: { id: 'id' },
    });
    expect(await run(client.admin().findJob('jobs', 'x'))).toMatchObject({
      status: { id: 'x' },
      job: { id: 'x' },
    });
    expect(await run(queue.cancel(plain?.id ?? ''))).toBe(true);
    expect(await run(client.admin().cancelJob('jobs', 'id'))).toBe(true);
    expect(await run(queue.drain())).toEqual({ count: 3 });
    for (const reply of replies) expect(await run(reply)).toMatch(/^JOB_(FAILED|CANCELLED).*drained/);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 1, delayed: 1 });
    expect(await run(queue.drain({ delayed: true }))).toEqual({ count: 1 });
    expect(await run(queue.getJob('later'))).toMatchObject({ state: 'cancelled' });
    await add('after');
    await run(queue.resume());
    await wait(25_000);
    expect(w.completed.sort()).toEqual(['after#1', 'slow#1']);
  });

  test('limits the jobs of all workers together', async () => {
    const { add, work, sleep, until } = await simulatedQueue();
    let [running, peak, done] = [0, 0, 0];
    const handler = async () => {
      peak = Math.max(peak, ++running);
      await sleep(200);
      running--;
      done++;
    };
    for (const _ of range(2)) work(handler, { concurrency: 5, globalConcurrency: 3 });
    await add(...range(12));
    await until(() => done === 12);
    expect(peak).toBe(3);
  });

  test.each([2_000, 15_000])('lets a handler postpone a job by %i ms without an attempt', async (delayMs) => {
    const { queue, run, work, wait, until, world } = await simulatedQueue();
    const starts: number[] = [];
    const w = work((_, { postpone }) => starts.push(world.nowMs) < 3 && postpone(delayMs), { attempts: 1 });
    const events: number[] = [];
    w.worker.on('postponed', (event) => events.push(event.delayMs));
    await run(queue.add('a', { jobId: 'x' }));
    await wait(1_500);
    expect(await run(queue.getJob('x'))).toMatchObject({ state: 'delayed', attempts: 0 });
    await until(() => w.completed.length === 1, 40_000);
    expect([w.started, w.failed, events]).toEqual([['a#1', 'a#1', 'a#1'], [], [delayMs, delayMs]]);
    expect((starts[1] ?? 0) - (starts[0] ?? 0)).toBeGreaterThanOrEqual(delayMs);
  });

  test('keeps the causes and the stack of an error in its dead letter', async () => {
    const { queue, add, run, work, deadLetters } = await simulatedQueue();
    const refused = Object.assign(new AggregateError([new Error('connect ECONNREFUSED ::1:80')]), {
      code: 'ECONNREFUSED',
    });
    const callApi = () => Promise.reject(new TypeError('fetch failed', { cause: refused }));
    work(callApi, { attempts: 1 });
    await add('a');
    expect(await deadLetters()).toMatchObject([
      {
        error: 'fetch failed: ECONNREFUSED: connect ECONNREFUSED ::1:80',
        stack: expect.stringMatching(/^at callApi /),
      },
    ]);
    expect(await run(queue.deadLetters.purge({ errorIncludes: 'ECONNREFUSED' }))).toMatchObject({ count: 1 });
  });
});
