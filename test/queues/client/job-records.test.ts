/** What the record of a tracked job makes possible: values, lists, options per job, changes in place and larger flows. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type FlowChild, type JobState, string, UnrecoverableError } from '../../../src/client/index.ts';
import { StatusTopic } from '../../../src/queues/client/tracking/status-topic.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;

const fail = (message: string) => Promise.reject(new Error(message));
const codeOf = (promise: Promise<unknown>) => promise.catch((error) => `${error.code}: ${error.message}`);
const fixed = (delayMs: number) => ({ type: 'fixed', delayMs, jitter: 0 }) as const;

async function failOver({ client, cluster, run }: Sim) {
  const [status] = await run(client.admin().describeTopics(['jobs.status']));
  cluster.kill(cluster.member(status?.partitions[0]?.leader ?? -1), 'process');
}

/** Has one job in each state. Its id and its value are that state. */
async function queueWithAllStates(nodes: 1 | 3) {
  const sim = await simulatedQueue(nodes);
  const { queue, run, work, wait } = sim;
  work(
    ({ value }) => {
      if (value === 'failed') throw new UnrecoverableError('rejected');
      return value === 'retrying' ? fail('down') : value === 'running' ? never() : 'result';
    },
    { backoff: fixed(600_000) },
  );
  const add = (jobId: JobState, options = {}) =>
    run(queue.add(jobId, { jobId, headers: { a: 'b' }, ...options }));
  for (const state of ['completed', 'failed', 'retrying', 'running', 'waiting', 'cancelled'] as const) {
    await add(state);
    await wait(500);
  }
  await add('delayed', { delayMs: 600_000 });
  await run(
    queue.addFlow({ jobId: 'waiting-children', value: 'waiting-children', headers: { a: 'b' }, open: true }),
  );
  await run(queue.cancel('cancelled'));
  return sim;
}
const STATES = [
  'waiting',
  'delayed',
  'waiting-children',
  'running',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const;

describe('a job', () => {
  test('is found, listed and counted with its value in every state, also after a failover', async () => {
    const sim = await queueWithAllStates(3);
    const { queue, run, wait } = sim;
    await failOver(sim);
    await wait(8_000);
    expect(await run(queue.countJobs())).toEqual(Object.fromEntries(STATES.map((state) => [state, 1])));
    for (const state of STATES) {
      const job = await run(queue.getJob(state));
      expect(job).toMatchObject({
        state,
        value: state,
        headers: [{ key: 'a' }],
        options: { priority: 'normal' },
      });
      expect(await run(queue.listJobs({ state }))).toEqual({ jobs: [job], next: undefined });
    }
    expect(await run(queue.describe())).toMatchObject({
      waitingChildren: 1,
      completed: 1,
      dead: 1,
      problems: [],
    });
  });

  test('is cleaned by state and age', async () => {
    const { queue, run, wait } = await queueWithAllStates(1);
    const clean = async (state: never, olderThanMs = 0) =>
      (await run(queue.clean({ state, olderThanMs }))).count;
    for (const state of STATES.filter((each) => each !== 'running' && each !== 'cancelled'))
      expect([state, await clean(state as never, 60_000), await clean(state as never)]).toEqual([
        state,
        0,
        1,
      ]);
    expect(await clean('cancelled' as never)).toBe(5);
    await wait(500);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 1, delayed: 0, dead: 0 });
    expect(Object.values(await run(queue.countJobs())).join('')).toBe('00010000');
    expect(await run(codeOf(clean('running' as never)))).toMatch(/^INVALID_CONFIG/);
  });

  test('appears once in the pages of a list, in either order', async () => {
    const { queue, run } = await simulatedQueue(1, { track: true });
    await run(queue.addMany(range(25).map((value) => ({ value }))));
    for (const order of ['oldest', 'newest'] as const) {
      const values: unknown[] = [];
      let from: string | undefined;
      do {
        const page = await run(queue.listJobs({ state: 'waiting', limit: 10, order, from }));
        values.push(...page.jobs.map(({ value }) => value));
        from = page.next;
      } while (from);
      expect(values).toEqual(order === 'oldest' ? range(25) : range(25).reverse());
    }
  });

  test('whose value cannot be deserialized does not quote it in its status, which pages can read', async () => {
    const { queue, client, run, work, deadLetters } = await simulatedQueue();
    await run(client.queue('jobs', { value: string }).add('secret', { jobId: 'x' }));
    work();
    expect((await deadLetters())[0]?.error).toContain('secret');
    expect((await run(queue.getJob('x')))?.error).toMatch(
      /^the job's value cannot be deserialized; see its dead letter$/,
    );
  });

  test('that is not tracked says so', async () => {
    const { queue, add, run } = await simulatedQueue();
    const [{ id = '' } = {}] = await add('a');
    expect(await run(queue.getJob(id))).toMatchObject({ id, state: 'waiting', value: 'a', tracked: false });
    expect(await run(codeOf(queue.waitForJob(id)))).toMatch(/^JOB_NOT_FOUND.*not tracked/);
  });

  test.each([300, 15_000])('has its own attempts, and its own backoff of %i ms', async (delayMs) => {
    const { queue, world, run, work, until, deadLetters } = await simulatedQueue();
    const starts: number[] = [];
    const w = work(({ value }) => fail(`${value === 'many' && starts.push(world.nowMs)}`), {
      attempts: 2,
      backoff: fixed(0),
    });
    const { id } = await run(queue.add('many', { attempts: 4, backoff: fixed(delayMs) }));
    await run(queue.add('once', { attempts: 1 }));
    await until(() => w.failed.length === 5, 60_000);
    expect(w.failed.sort()).toEqual(['many#1', 'many#2', 'many#3', 'many#4', 'once#1']);
    for (const at of range(3))
      expect(((starts[at + 1] ?? 0) - (starts[at] ?? 0)) / delayMs).toBeCloseTo(1.2, 0);
    expect(await deadLetters()).toMatchObject([
      { value: 'once', attempts: 1 },
      { id, attempts: 4, error: '4', stack: expect.stringContaining('at ') },
    ]);
    expect(await run(queue.retry(id))).toBe(true);
    await until(() => w.failed.length === 9, 60_000);
  });
});

describe('numeric priorities', () => {
  test('order the jobs after the named ones, through a failover, a change and a delay', async () => {
    const sim = await simulatedQueue(3);
    const { queue, run, work, sleep, wait, until } = sim;
    for (const [value, priority] of Object.entries({ e: 50, b: 2, f: 50, g: 1_000_000, c: 3, a: 99 }))
      await run(queue.add(value, { jobId: value, priority }));
    await run(queue.add('d', { priority: 4, delayMs: 500 }));
    await run(queue.add('normal'));
    expect(await run(queue.updateJob('a', { priority: 0 }))).toBe(true);
    await failOver(sim);
    await wait(8_000);
    expect(await run(queue.describe())).toMatchObject({ waiting: 8 });
    const w = work(() => sleep(500));
    await until(() => w.completed.length === 8);
    expect(w.started.join()).toBe('normal#1,a#1,b#1,c#1,d#1,e#1,f#1,g#1');
  });

  test('keep many workers busy, and are drained', async () => {
    const { queue, run, work, wait, until } = await simulatedQueue();
    await run(queue.addMany(range(300).map((value) => ({ value, priority: value % 7 }))));
    const w = work(never, { concurrency: 100 });
    await until(() => w.started.length === 100, 2_000);
    await wait(500);
    expect(await run(queue.drain())).toEqual({ count: 200 });
    expect(await run(queue.countJobs())).toMatchObject({ waiting: 0, running: 100, cancelled: 200 });
    expect(await run(codeOf(queue.add(1, { priority: 1, key: 'k' })))).toMatch(/key cannot have a numeric/);
  });
});

describe('a change in place', () => {
  test('does not run a delayed job with the ticket that it had while it was waiting', async () => {
    const { queue, run, work, wait, until } = await simulatedQueue();
    await run(queue.add('a', { jobId: 'a' }));
    await wait(3_000);
    expect(await run(queue.updateJob('a', { delayMs: 20_000 }))).toBe(true);
    const w = work();
    await wait(10_000);
    expect([w.started, (await run(queue.getJob('a')))?.state]).toEqual([[], 'delayed']);
    await until(() => w.completed.length === 1);
  });

  test('promotes and reschedules a job without failing its waiters', async () => {
    const { queue, run, work, wait } = await simulatedQueue();
    const w = work(({ value, attempt }) => (value === 'flaky' && attempt === 1 ? fail('no') : value), {
      backoff: fixed(600_000),
    });
    for (const jobId of ['early', 'late']) await run(queue.add(jobId, { jobId, delayMs: 3_000 }));
    await run(queue.add('flaky', { jobId: 'flaky' }));
    const results = Promise.all(['early', 'late', 'flaky'].map((id) => queue.waitForJob(id)));
    expect(await run(queue.updateJob('late', { delayMs: 10_000, value: 'new' }))).toBe(true);
    expect([await run(queue.promote('early')), await run(queue.promote('early'))]).toEqual([true, false]);
    await wait(8_000);
    expect([w.completed, (await run(queue.describe())).delayed]).toEqual([['early#1'], 2]);
    expect(await run(queue.promote('flaky'))).toBe(true);
    expect(await run(results)).toEqual(['early', 'new', 'flaky']);
    expect(w.started).toEqual(['flaky#1', 'early#1', 'flaky#2', 'new#1']);
    expect(await run(queue.updateJob('late', { value: 1 }))).toBe(false);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, delayed: 0 });
  });

  test('of the value keeps the order of a key, and reaches the next attempt and the dead letter', async () => {
    const { queue, run, work, until, deadLetters } = await simulatedQueue();
    await run(
      queue.addMany([
        { value: 1, jobId: 'x', key: 'k' },
        { value: 'next', key: 'k' },
      ]),
    );
    await run(queue.updateJob('x', { value: 10 }));
    const w = work(
      async ({ value }, { update }) =>
        value === 'next' || (await update((value as number) + 1).then(() => fail('no'))),
      { orderBy: 'key', attempts: 3, backoff: fixed(100) },
    );
    await until(() => w.completed.length === 1);
    expect(w.started).toEqual(['10#1', '11#2', '12#3', 'next#1']);
    expect(await deadLetters()).toMatchObject([{ id: 'x', value: 13, attempts: 3 }]);
  });

  test('promotes a job that holds up its key without letting later ones overtake it', async () => {
    const { queue, run, work, until } = await simulatedQueue(3);
    await run(queue.addMany(['a', 'b'].map((value) => ({ value, jobId: value, key: 'k' }))));
    const w = work(({ value, attempt }) => value === 'a' && attempt === 1 && fail('no'), {
      orderBy: 'key',
      backoff: fixed(600_000),
    });
    await until(() => w.failed.length === 1);
    expect(await run(queue.promote('a'))).toBe(true);
    await until(() => w.completed.length === 2);
    expect(w.started).toEqual(['a#1', 'a#2', 'b#1']);
  });

  test('lets a caller wait for the run that rerun has guaranteed', async () => {
    const { queue, run, work, sleep, until } = await simulatedQueue();
    const w = work(({ value }) => sleep(2_000).then(() => value));
    const first = queue.request(1, { jobId: 'x' });
    await until(() => w.started.length === 1);
    const second = queue.add(2, { jobId: 'x', rerun: true }).then(() => queue.waitForJob('x'));
    await until(() => w.started.length === 2);
    const third = queue.request(3, { jobId: 'x', rerun: true });
    expect(await run(Promise.all([first, second, third]))).toEqual([1, 2, 3]);
  });

  test('runs a job once more after its current run, with the newest value', async () => {
    const { queue, run, work, sleep, wait, until } = await simulatedQueue();
    const add = async (value: number) => (await run(queue.add(value, { jobId: 'x', rerun: true }))).duplicate;
    expect([await add(1), await add(2)]).toEqual([false, true]);
    const w = work(() => sleep(2_000), { concurrency: 5 });
    await until(() => w.started.length === 1);
    expect([await add(3), await add(4), w.started]).toEqual([false, true, ['2#1']]);
    await until(() => w.started.length === 2);
    expect([w.started, await add(5), await run(queue.cancel('x'))]).toEqual([['2#1', '4#1'], false, true]);
    await wait(10_000);
    expect([w.started, w.completed]).toEqual([['2#1', '4#1'], ['2#1']]);
  });
});

describe('a flow', () => {
  const summing = ({ work }: Sim) =>
    work(
      async ({ value }, { children }) => {
        if (value === 'bad') throw new UnrecoverableError('no');
        return (await children<number>()).reduce((sum, { result = 0 }) => sum + result, value as number);
      },
      { concurrency: 10 },
    );

  test('is added in parts, and keeps the result of a child whose id is reused', async () => {
    const sim = await simulatedQueue(3);
    const { queue, run, wait } = sim;
    summing(sim);
    await run(
      queue.addFlow({ jobId: 'root', value: 1, open: true, children: [{ jobId: 'own', value: 10 }] }),
    );
    expect([await run(queue.waitForJob('own')), await run(queue.request(7, { jobId: 'own' }))]).toEqual([
      10, 7,
    ]);
    await failOver(sim);
    const part = [{ value: 100, children: [{ jobId: 'deep', value: 1_000 }] }];
    const [ids] = await run(queue.addChildren('root', part, { open: true }));
    expect([ids?.children[0]?.id, await run(queue.waitForJob(ids?.id ?? ''))]).toEqual(['deep', 1_100]);
    await wait(1_000);
    expect(await run(queue.getJob('root'))).toMatchObject({ state: 'waiting-children', children: 2 });
    await run(queue.addChildren('root', []));
    expect(await run(queue.waitForJob('root'))).toBe(1_111);
    expect(await run(codeOf(queue.addChildren('root', part)))).toMatch(/^JOB_NOT_FOUND/);
  });

  test('is rejected as a whole if the id of a child is in use', async () => {
    const { queue, run } = await simulatedQueue();
    const flow = { jobId: 'root', value: 0, children: [{ value: 1 }, { jobId: 'x', value: 2 }] };
    await run(queue.addFlow(flow));
    expect(await run(codeOf(queue.addFlow({ ...flow, jobId: 'other' })))).toMatch(/"x" of a child is in use/);
    expect(await run(queue.addFlow({ ...flow, replace: true }))).toMatchObject({ duplicate: false });
    expect(await run(queue.countJobs())).toMatchObject({ waiting: 2, 'waiting-children': 1 });
  });

  test('grows while its parent runs', async () => {
    const { queue, run, work } = await simulatedQueue();
    const w = work(
      async ({ id, value }, { children, waitForChildren }) => {
        if (value !== 'split') return value;
        await waitForChildren();
        if ((await children()).length === 0)
          await w.client.queue('jobs').addChildren(id, [{ value: 1 }, { value: 2 }]);
        await waitForChildren();
        return (await children()).map(({ result }) => result);
      },
      { attempts: 1 },
    );
    expect(await run(queue.request('split', { jobId: 'x' }))).toEqual([1, 2]);
    expect([w.started, w.failed, w.lost]).toEqual([['split#1', '1#1', '2#1', 'split#1'], [], []]);
  });

  test('tolerates a failed child, and waits after its children', async () => {
    const sim = await simulatedQueue();
    const { queue, world, run } = sim;
    summing(sim);
    const children = [{ value: 'bad' }, { value: 2, delayMs: 5_000 }];
    const startMs = world.nowMs;
    await run(
      queue.addFlow({
        jobId: 'x',
        value: 1,
        onChildFailure: 'ignore',
        delayAfterChildrenMs: 8_000,
        children,
      }),
    );
    expect(await run(queue.waitForJob('x'))).toBe(3);
    expect(world.nowMs - startMs).toBeGreaterThan(13_000);
  });

  test('cancels the rest after a failure, and resumes it with a redrive', async () => {
    const sim = await simulatedQueue();
    const { queue, run, wait, deadLetters } = sim;
    const w = summing(sim);
    const children = [
      { jobId: 'bad', value: 'bad' },
      { value: 2, delayMs: 3_000 },
    ];
    await run(queue.addFlow({ jobId: 'x', value: 1, onChildFailure: 'cancel', children }));
    await wait(5_000);
    expect([w.started, (await deadLetters()).length]).toEqual([['bad#1'], 2]);
    await run(queue.pause());
    await run(queue.deadLetters.redrive('all'));
    await run(queue.updateJob('bad', { value: 4 }));
    await run(queue.resume());
    expect(await run(queue.waitForJob('x'))).toBe(7);
  });

  test('has 32 levels, and shows the values of other queues as their serde allows', async () => {
    const sim = await simulatedQueue();
    const { queue, client, run } = sim;
    summing(sim);
    const chain = (depth: number): FlowChild => ({ value: 1, children: depth > 1 ? [chain(depth - 1)] : [] });
    const { id } = await run(queue.addFlow({ value: 1, children: [chain(31)] }));
    expect(await run(queue.waitForJob(id))).toBe(32);
    const texts = client.queue('texts', { value: string });
    const children = [
      { jobId: 'json', queue: 'other', value: '2' },
      { jobId: 'text', queue: texts, value: '2' },
    ];
    await run(queue.addFlow({ value: 0, children }));
    expect((await run(queue.getJob('json')))?.value).toBe('2');
    expect(Uint8Array.from((await run(queue.getJob('text')))?.value as Uint8Array)).toEqual(
      Uint8Array.of(50),
    );
  });
});

test('below feature level 18, the new calls name that level and other jobs are unaffected', async () => {
  const { queue, run } = await simulatedQueue(1, {}, { catalogueVersion: 17 });
  const calls = [
    queue.add(1, { jobId: 'x', delayMs: 60_000 }),
    queue.add(2, { attempts: 1 }),
    queue.add(3, { jobId: 'y' }),
    queue.addFlow({ value: 0, open: true }),
  ].map(codeOf);
  const level = expect.stringMatching(/^UNSUPPORTED_VERSION.*feature level 18/);
  expect(await run(Promise.all(calls))).toMatchObject([{ id: 'x' }, level, { id: 'y' }, level]);
  expect(await run(Promise.all([queue.countJobs(), queue.promote('x')].map(codeOf)))).toEqual([level, level]);
  expect(await run(queue.getJob('x'))).toMatchObject({ state: 'delayed', value: 1 });
  expect(await run(queue.describe())).toMatchObject({ waiting: 1, delayed: 1, problems: [] });
});

describe.each(['waiting', 'waiting-children'] as const)('a %s job is replaced meanwhile', (state) => {
  /** Replaces the job `b` between the reads of its status and its content. */
  async function replacing(times: number) {
    const sim = await simulatedQueue(1);
    const add = (jobId: string, value: string) =>
      sim.queue.addFlow({ jobId, value, replace: true, open: state === 'waiting-children' });
    await sim.run(add('a', 'kept').then(() => add('b', 'v0')));
    let version = 0;
    const { contents } = StatusTopic.prototype;
    const spy = vi.spyOn(StatusTopic.prototype, 'contents');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(async function (this: StatusTopic, tokens) {
      if (version < times) await add('b', `v${++version}`);
      return contents.call(this, tokens);
    });
    return sim;
  }

  test.each([
    [1, ['kept', 'v1']],
    [2, ['kept']],
  ])('%i times, and a list has no job without its value', async (times, values) => {
    const { queue, run } = await replacing(times);
    expect((await run(queue.listJobs({ state }))).jobs.map(({ value }) => value)).toEqual(values);
  });

  test('and a lookup finds its successor', async () => {
    const { queue, run } = await replacing(1);
    expect(await run(queue.getJob('b'))).toMatchObject({ value: 'v1' });
  });

  test('and an update changes its successor', async () => {
    const { queue, run } = await replacing(1);
    expect(await run(queue.updateJob('b', { value: 'new' }))).toBe(true);
    expect(await run(queue.getJob('b'))).toMatchObject({ value: 'new' });
  });
});

test('a list has a failed job whose id is reused while the page is read', async () => {
  const { queue, run } = await queueWithAllStates(1);
  const { read } = StatusTopic.prototype;
  const spy = vi.spyOn(StatusTopic.prototype, 'read');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementationOnce(async function (this: StatusTopic, ...args) {
    await queue.add('again', { jobId: 'failed', delayMs: 600_000 });
    return await read.apply(this, args);
  });
  expect((await run(queue.listJobs({ state: 'failed' }))).jobs.map(({ value }) => value)).toEqual(['failed']);
});
