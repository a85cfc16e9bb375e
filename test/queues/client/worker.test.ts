/** Workers against simulated clusters. A link names a report of the same scenario in another job queue. */

import { describe, expect, test } from 'vitest';
import type { JobHandler } from '../../../src/client/index.ts';
import { json, UnrecoverableError } from '../../../src/client/index.ts';
import { NO_BACKOFF, never, range, simulatedQueue } from './simulated-queue.ts';

const firstAttempts = (count: number) => range(count).map((i) => `${i}#1`);

describe('running jobs', () => {
  test.each([1, 3] as const)(
    '%i node(s): jobs added before the first worker run with their ids',
    async (nodes) => {
      const { queue, run, work, until, world } = await simulatedQueue(nodes, { value: json() });
      const dueMs = world.nowMs + 3_000;
      await run(queue.add('later', { delayMs: 3_000, id: 'welcome-ada' }));
      const { id } = await run(queue.add('now', { key: 'ada' }));
      const seen: unknown[] = [];
      const w = work((job) => seen.push([job.id, job.key, world.nowMs >= dueMs]), {
        concurrency: 50,
        attempts: 8,
        backoff: { type: 'exponential', delayMs: 1_000 },
      });
      await until(() => w.completed.length === 2);
      await run(w.worker.close());
      expect(seen).toEqual([
        [id, 'ada', false],
        ['welcome-ada', null, true],
      ]);
      expect([...w.errors, ...w.warnings]).toEqual([]);
    },
  );

  test("a queue ignores the cluster-wide defaults of share groups, even one that equals a worker's option", async () => {
    const { client, run, add, work, until } = await simulatedQueue();
    const defaults = { 'group.share.delivery.count.limit': 2, 'group.share.record.lock.duration.ms': 9_000 };
    await run(client.admin().alterConfigs({ broker: 'all' }, defaults));
    const w = work(() => {}, { lockDurationMs: 9_000 });
    await until(() => w.client.metrics().requests > 10);
    await add(0);
    await until(() => w.completed.length === 1);
    expect(await run(client.admin().describeConfigs({ group: 'jobs' }))).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ name: 'share.delivery.count.limit', value: '5', source: 'default' }),
        expect.objectContaining({ name: 'share.record.lock.duration.ms', value: '9000', source: 'group' }),
      ]),
    );
  });

  test('short jobs run in order, in few requests', async () => {
    const { add, work, until } = await simulatedQueue();
    await add(...range(5_000));
    const w = work();
    await until(() => w.completed.length === 5_000);
    expect(w.started).toEqual(firstAttempts(5_000));
    expect(w.client.metrics().requests).toBeLessThan(80);
  });

  test('a worker whose jobs turn slow returns those it has prefetched, at no cost', async () => {
    const { add, work, until } = await simulatedQueue();
    await add(...range(120));
    const busy = work(({ value }) => (Number(value) < 100 ? undefined : never()), { concurrency: 2 });
    await until(() => busy.started.length === 102);
    const idle = work();
    await until(() => idle.completed.length === 18, 1_000);
    expect(idle.started).toEqual(firstAttempts(120).slice(102));
  });

  test('concurrency can be raised and lowered while jobs run', async () => {
    const { add, work, until, wait } = await simulatedQueue();
    await add(...range(20));
    const finishers: (() => void)[] = [];
    const w = work(() => new Promise<void>((resolve) => finishers.push(resolve)));
    expect(w.worker.concurrency).toBe(1);
    w.worker.concurrency = 2;
    await until(() => w.started.length === 2);
    w.worker.concurrency = 4;
    await until(() => w.started.length === 4, 100);
    w.worker.concurrency = 2;
    for (const started of [4, 4, 5, 6]) {
      finishers.shift()?.();
      await wait(1_000);
      expect(w.started).toEqual(firstAttempts(started));
    }
    expect([w.completed, w.failed, w.lost]).toEqual([firstAttempts(4), [], []]);
    for (const invalid of [0, 1.5, 10_001, '3', undefined])
      expect(() => Object.assign(w.worker, { concurrency: invalid })).toThrow(
        'worker: concurrency must be an integer from 1 to 10000',
      );
    expect(w.worker.concurrency).toBe(2);
  });

  test('lowering the concurrency returns the prefetched jobs at once, and fetches fewer', async () => {
    const { queue, add, run, work, until, wait, sleep } = await simulatedQueue();
    await add(...range(2_000));
    const w = work(() => sleep(20), { concurrency: 20 });
    const fetched = async () => (await run(queue.describe())).running;
    await until(() => w.completed.length > 300);
    expect(await fetched()).toBeGreaterThan(40);
    w.worker.concurrency = 1;
    for (const _ of range(3)) {
      await wait(60);
      expect(await fetched()).toBeLessThan(6);
    }
    w.worker.concurrency = 100;
    await until(() => w.completed.length === 2_000);
    expect(w.started.toSorted()).toEqual(firstAttempts(2_000).sort());
  });

  test("concurrency can exceed Kafka's default of 2,000 record locks", async () => {
    const { add, work, until } = await simulatedQueue();
    await add(...range(2_600));
    const w = work(never, { concurrency: 2_500 });
    await until(() => w.started.length === 2_500);
  });

  test('slow jobs are taken from all leaders in turn', async () => {
    const { queue, run, work, until, sleep } = await simulatedQueue(3, { partitions: 3 });
    await run(queue.addMany(range(60).map((value) => ({ value, key: `${value}` }))));
    const partitions: number[] = [];
    work(({ partition }) => sleep(100).then(() => partitions.push(partition)));
    await until(() => partitions.length === 6);
    expect(partitions.sort()).toEqual([0, 0, 1, 1, 2, 2]);
  });

  // https://github.com/taskforcesh/bullmq/issues/214 and https://github.com/OptimalBits/bull/issues/1053
  test.each([
    [1, null],
    [3, null],
    [1, { jobs: 2, intervalMs: 500 }],
    [3, { jobs: 2, intervalMs: 500 }],
  ] as const)(
    '%i node(s), rate limit %j: jobs start by priority, then in order',
    async (nodes, rateLimit) => {
      const { queue, run, work, until, sleep } = await simulatedQueue(nodes);
      for (const [priority, first] of [
        ['low', 10],
        ['normal', 5],
        ['high', 0],
      ] as const)
        await run(queue.addMany(range(5).map((i) => ({ value: first + i, priority }))));
      const w = work(() => sleep(100), { rateLimit });
      await until(() => w.completed.length === 15);
      expect(w.started).toEqual(firstAttempts(15));
    },
  );

  // https://github.com/OptimalBits/bull/issues/1087
  test('a paused worker starts nothing, not even a job that becomes due', async () => {
    const { queue, run, work, until, wait } = await simulatedQueue();
    const w = work();
    await run(w.worker.ready());
    await wait(100);
    w.worker.pause();
    await run(queue.addMany([{ value: 'a' }, { value: 'b', delayMs: 500, priority: 'high' }]));
    await wait(2_000);
    expect(w.started).toEqual([]);
    w.worker.resume();
    await until(() => w.completed.length === 2);
    expect(w.started).toEqual(['b#1', 'a#1']);
  });

  test("a queue's other topics can be created while a node is down", async () => {
    const { queue, add, run, work, wait, cluster, leader } = await simulatedQueue(3);
    await add('a');
    cluster.kill(await leader(), 'process');
    await wait(2_000);
    work(() => 'done');
    expect(await run(queue.request('b', { priority: 'high' }))).toBe('done');
  });

  test('a queue object keeps working after its queue was deleted', async () => {
    const { client, queue, add, run, until } = await simulatedQueue();
    const first = queue.work(() => 1);
    await run(queue.request('old'));
    await run(first.close());
    await run(client.admin().deleteQueue('jobs'));
    await add('new');
    const values: unknown[] = [];
    queue.work(({ value }) => values.push(value));
    await until(() => values.includes('new'));
    expect(await run(queue.request('again'))).toBe(2);
  });

  test('a job that crashes its workers does not make dead letters of its neighbours', async () => {
    const { queue, run, work, wait, sleep, deadLetters } = await simulatedQueue(3, { partitions: 3 });
    await run(queue.addMany(range(9).map((value) => ({ value, key: `${value}` }))));
    for (const _ of range(5)) {
      const w = work(
        ({ value }) =>
          value === 4
            ? sleep(50)
                .then(() => w.machine.processCrash())
                .then(never)
            : sleep(100),
        { concurrency: 9, attempts: 2 },
      );
      await wait(5_000);
    }
    expect(await deadLetters()).toMatchObject([{ value: 4 }]);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0, retrying: 0 });
  });

  test('the long polls of many workers do not exhaust a connection', async () => {
    const { queue, add, run, until, wait } = await simulatedQueue();
    const workers = range(70).map(() => queue.work(() => {}));
    let completed = 0;
    for (const worker of workers) worker.on('completed', () => completed++);
    await run(Promise.all(workers.map((worker) => worker.ready())));
    await wait(100);
    await add('a');
    await until(() => completed === 1, 100);
  });

  test.each([
    [{ concurrency: 0 }, 'concurrency must be an integer from 1'],
    [{ attempts: '3' }, 'not "3"'],
    [{ backoff: 1_000 }, 'backoff must be { type, delayMs'],
    [{ backoff: { type: 'fixed', delay: 5 } }, 'use delayMs'],
    [{ limiter: {} }, 'did you mean rateLimit?'],
    [{ rateLimit: { jobs: 5 } }, 'intervalMs must be'],
  ])('work() rejects %j', async (options, message) => {
    const { queue } = await simulatedQueue();
    expect(() => queue.work(() => {}, options as never)).toThrow(message);
  });
});

describe('failures', () => {
  test('a job is retried with backoff up to the stored limit, and then keeps its last error', async () => {
    const { queue, run, add, work, until, world, deadLetters } = await simulatedQueue();
    await run(queue.configure({ attempts: 3, backoff: { type: 'exponential', delayMs: 1_000, jitter: 0 } }));
    await add('a');
    const times: number[] = [];
    const retries: boolean[] = [];
    const w = work(({ attempt }) => {
      times.push(world.nowMs);
      throw new Error(`boom ${attempt}`);
    });
    w.worker.on('failed', ({ willRetry }) => retries.push(willRetry));
    await until(() => retries.length === 3);
    expect(retries).toEqual([true, true, false]);
    expect(times.map((ms) => Math.floor((ms - (times[0] ?? 0)) / 1_000))).toEqual([0, 1, 3]);
    expect(await deadLetters()).toMatchObject([{ value: 'a', attempts: 3, error: 'boom 3' }]);
  });

  test('unrecoverable and undecodable jobs become dead letters at once', async () => {
    const { client, run, add, work, until, deadLetters } = await simulatedQueue();
    await add('a');
    await run(client.producer().send({ topic: 'jobs', value: '{' }));
    const w = work(() => Promise.reject(new UnrecoverableError('no such user')));
    await until(() => w.errors.length === 1);
    expect(await deadLetters()).toMatchObject([
      { attempts: 1, error: 'no such user' },
      { attempts: 1, error: expect.stringContaining('cannot be deserialized') },
    ]);
  });

  test('a handler may throw any value, and a listener may throw too', async () => {
    const { add, work, until, deadLetters } = await simulatedQueue();
    const circular = Object.create(null);
    circular.self = circular;
    const thrown = [undefined, circular, { status: 503 }, new Error(`x${'😀'.repeat(50_000)}`)];
    await add(...range(4));
    const w = work(({ value }) => Promise.reject(thrown[Number(value)]), { attempts: 1 });
    w.worker.on('failed', () => JSON.stringify(circular));
    await until(() => w.failed.length === 4);
    expect((await deadLetters()).map(({ error }) => error.slice(0, 9))).toEqual([
      'undefined',
      'an error ',
      '{"status"',
      'x😀😀😀😀',
    ]);
  });

  test('a schema that cannot be loaded yet costs no attempt', async () => {
    let failures = 2;
    const prepareFor = () => (failures-- > 0 ? Promise.reject(new Error('registry down')) : undefined);
    const { add, work, until } = await simulatedQueue(1, { value: { ...json(), prepareFor } });
    await add('a');
    const w = work();
    await until(() => w.completed.includes('a#1'));
    expect(w.errors[0]?.message).toContain('registry down');
  });

  // https://github.com/taskforcesh/bullmq/issues/652
  test('a handler that hangs frees its slot after the timeout', async () => {
    const { add, work, until, deadLetters } = await simulatedQueue();
    await add('hangs', 'b');
    const w = work(({ value }) => value === 'hangs' && never(), { timeoutMs: 200, attempts: 1 });
    await until(() => w.completed.includes('b#1'));
    expect((await deadLetters())[0]?.error).toContain('within 200 ms');
  });

  // https://github.com/timgit/pg-boss/issues/581
  test('jobs of one key do not overlap, even after a timeout', async () => {
    const { queue, run, work, until, sleep } = await simulatedQueue();
    await run(queue.addMany(['a', 'b'].map((value) => ({ value, key: 'k' }))));
    const ends: unknown[] = [];
    const w = work(
      async ({ value, attempt }, { signal }) => {
        if (value === 'a' && attempt === 1) await sleep(1_500);
        ends.push([value, signal.reason?.code]);
      },
      { concurrency: 5, orderBy: 'key', timeoutMs: 1_000, ...NO_BACKOFF },
    );
    await until(() => w.completed.length === 2);
    expect(ends).toEqual([
      ['a', 'TIMED_OUT'],
      ['a', undefined],
      ['b', undefined],
    ]);
  });
});

describe('locks', () => {
  test('locks are renewed while the handler runs, also during close', async () => {
    const { add, run, work, until, sleep } = await simulatedQueue();
    await add('a');
    const slow = work(() => sleep(5_000), { lockDurationMs: 1_000 });
    await until(() => slow.started.length === 1);
    const other = work();
    await run(slow.worker.close());
    expect([slow.completed, other.started]).toEqual([['a#1'], []]);
  });

  // https://github.com/OptimalBits/bull/issues/1310 and https://github.com/taskforcesh/bullmq/issues/596
  test.each(['blocked', 'cut off', 'killed'])('the job of a worker that is %s moves', async (fault) => {
    const { add, work, until, world } = await simulatedQueue();
    await add('a');
    let signal: AbortSignal | undefined;
    const first = work(
      (_, context) => {
        signal = context.signal;
        return never();
      },
      { lockDurationMs: fault === 'killed' ? 30_000 : 1_000, ...NO_BACKOFF },
    );
    await until(() => first.started.length === 1);
    if (fault === 'killed') first.machine.processCrash();
    else if (fault === 'blocked') void first.block(2_000);
    else
      world.network.cut(
        'worker-1',
        [...world.nodes].map(({ name }) => name),
      );
    const second = work(() => fault === 'cut off' && expect(signal?.aborted).toBe(true));
    await until(() => second.completed.includes('a#2'), fault === 'killed' ? 4_000 : 2_000);
    if (fault === 'killed') return;
    await until(() => first.lost.length === 1);
    expect(signal?.reason.code).toBe('LOCK_LOST');
  });

  // https://github.com/taskforcesh/bullmq/issues/648
  test.each(['process', 'power'] as const)('a worker continues after its leader fails (%s)', async (how) => {
    const { add, run, queue, work, until, sleep, cluster, leader } = await simulatedQueue(3);
    await add(...range(200));
    const confirmed = new Set<unknown>();
    const ran = new Set<unknown>();
    const w = work(
      ({ value }) => {
        expect(confirmed.has(value)).toBe(false);
        ran.add(value);
        return sleep(20);
      },
      { concurrency: 5 },
    );
    w.worker.on('completed', ({ job }) => confirmed.add(job.value));
    await until(() => confirmed.size > 20);
    cluster.kill(await leader(), how);
    await until(() => ran.size === 200, 10_000);
    await run(w.worker.close());
    expect(w.completed.length + w.lost.length).toBe(w.started.length);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0, retrying: 0, workers: 0 });
  });
});

describe('closing', () => {
  // https://github.com/taskforcesh/bullmq/issues/4163
  test('close starts no more jobs, and a second call with a timeout releases the running one', async () => {
    const { add, run, work, until, wait, sleep } = await simulatedQueue();
    await add('hangs', 'fails', 'waits');
    const first = work(
      ({ value }) => (value === 'hangs' ? never() : sleep(100).then(() => Promise.reject(new Error('no')))),
      { concurrency: 2, ...NO_BACKOFF },
    );
    await until(() => first.started.length === 2);
    const closing = first.worker.close();
    await wait(1_000);
    await run(Promise.all([closing, first.client.close({ timeoutMs: 500 })]));
    expect(first).toMatchObject({ lost: ['hangs#1'], failed: ['fails#1'] });
    const second = work();
    await until(() => second.completed.length === 3);
    expect(second.started.sort()).toEqual(['fails#2', 'hangs#1', 'waits#1']);
  });

  test("client.close lets running handlers use the client's producers and queues", async () => {
    const { client, queue, add, run, until, sleep } = await simulatedQueue();
    await add('a');
    const producer = client.producer();
    const next = client.queue('next');
    const steps: unknown[] = [];
    queue.work(async () => {
      steps.push(0);
      await sleep(500);
      steps.push(await next.add(1), await producer.send({ topic: 'next', value: '2' }));
    });
    await until(() => steps.length === 1);
    await run(client.close());
    expect(steps).toHaveLength(3);
    await expect(next.add(3)).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('close waits for a first add that was not awaited, which keeps its value', async () => {
    const { client, queue, run, work, until } = await simulatedQueue();
    const value = ['a'];
    const added = queue.add(value);
    value[0] = 'changed';
    await run(Promise.all([client.close(), added]));
    const w = work();
    await until(() => w.completed.includes('a#1'));
  });

  // https://github.com/taskforcesh/bullmq/issues/2430 and https://github.com/taskforcesh/bullmq/issues/4656
  test('close resolves if the cluster goes down meanwhile, or was never reachable', async () => {
    const { add, work, until, sleep, wait, cluster } = await simulatedQueue();
    await add('a');
    const first = work(() => sleep(500));
    await until(() => first.started.length === 1);
    void first.worker.close();
    cluster.kill(cluster.member(1), 'process');
    const second = work();
    await wait(300);
    void second.worker.close();
    await until(() => second.worker.closed, 1_000);
    // The worker waits for a restart, so that its finished job need not run again.
    await until(() => first.worker.closed, 11_000);
    expect(first.lost).toEqual(['a#1']);
  });

  test('a worker that starts before the cluster reports the outage and then runs', async () => {
    const { add, run, work, until, cluster, start } = await simulatedQueue();
    cluster.kill(cluster.member(1), 'process');
    const w = work();
    await until(() => w.errors.length > 0, 70_000);
    await start();
    await add('a');
    await until(() => w.completed.length === 1);
    await run(w.worker.ready());
  });
});

describe('transactions', () => {
  test('results appear exactly once although attempts fail', async () => {
    const { client, add, run, work, until, wait, follow } = await simulatedQueue(3);
    await run(client.admin().createTopic({ name: 'out', partitions: 1 }));
    await add(...range(30));
    const w = work(
      ({ value, attempt }, { transaction }) =>
        transaction(async (tx) => {
          await tx.send({ topic: 'out', value: `${value}` });
          if (attempt === 1 && Number(value) % 3 === 0) throw new Error('abort');
        }),
      { concurrency: 20, ...NO_BACKOFF },
    );
    const consumer = client.consumer({ value: json(), from: 'earliest', isolationLevel: 'read_committed' });
    await run(consumer.assign('out'));
    const results = follow(consumer);
    await until(() => w.completed.length === 30);
    await wait(500);
    expect(results.sort()).toEqual(range(30).sort());
    expect([w.failed.length, w.lost]).toEqual([10, []]);
  });

  test('a worker that has lost its lock cannot commit the jobs that it added', async () => {
    const { queue, add, work, until, wait } = await simulatedQueue();
    await add('parent');
    const handler: JobHandler = ({ value, attempt }, { transaction }) =>
      transaction(async (tx) => {
        if (value !== 'parent') return;
        await queue.add(`child of ${attempt}`, { transaction: tx });
        if (attempt === 1) await w.block(3_000);
      });
    const w = work(handler, { lockDurationMs: 1_000, ...NO_BACKOFF });
    await until(() => w.started.length === 1);
    const successor = work(handler);
    await until(() => w.completed.length + successor.completed.length === 2);
    await wait(500);
    expect(w.lost).toEqual(['parent#1']);
    expect([...successor.completed, ...w.completed]).toEqual(['parent#2', 'child of 2#1']);
  });

  test('returning does not acknowledge a job whose transaction is still open', async () => {
    const { client, add, run, work, until, wait } = await simulatedQueue();
    await add('a');
    const producer = client.producer({ transactionalId: 'batch' });
    await run(producer.begin());
    const w = work((job) => job.attempt === 1 && producer.acknowledge(job), NO_BACKOFF);
    await until(() => w.started.length === 1);
    await wait(500);
    await run(producer.abort());
    await until(() => w.completed.includes('a#2'));
  });
});

describe('request and reply', () => {
  // https://github.com/taskforcesh/bullmq/pull/383 and https://github.com/OptimalBits/bull/issues/402
  test('concurrent callers get their own results, however fast the worker is', async () => {
    const { queue, program, run, work } = await simulatedQueue(3);
    await run(work(({ value }) => (value === 0 ? undefined : -Number(value))).worker.ready());
    const other = program('other').client.queue('jobs');
    const results = await run(Promise.all(range(100).map((i) => (i % 2 ? queue : other).request(i))));
    expect(results).toEqual(range(100).map((i) => (i === 0 ? undefined : -i)));
  });

  test('an idle caller stops reading replies, and resumes with its next request', async () => {
    const { client, queue, run, work, wait } = await simulatedQueue();
    work(({ value }) => value);
    await run(queue.request(1));
    await wait(61_000);
    const { requests } = client.metrics();
    await wait(2_000);
    expect(client.metrics().requests).toBe(requests);
    expect(await run(queue.request(2))).toBe(2);
  });

  test('only the last attempt fails a request', async () => {
    const { queue, run, work } = await simulatedQueue();
    work(({ value, attempt }) => (attempt === value ? 'ok' : Promise.reject(new Error(`no ${attempt}`))), {
      attempts: 2,
      ...NO_BACKOFF,
    });
    expect(await run(queue.request(2))).toBe('ok');
    await expect(run(queue.request(3))).rejects.toMatchObject({
      code: 'JOB_FAILED',
      message: 'a job of jobs failed: no 2',
    });
  });

  // https://github.com/OptimalBits/bull/issues/1228
  test('a circular result does not fail its job', async () => {
    const { queue, add, run, work, until } = await simulatedQueue();
    const circular: unknown[] = [];
    circular.push(circular);
    const w = work(() => circular);
    await add('a');
    await expect(run(queue.request('b'))).rejects.toThrow('the result could not be sent');
    await until(() => w.completed.join() === 'a#1,b#1');
  });

  // https://github.com/taskforcesh/bullmq/issues/2341
  test('a request without a reply ends by timeout, signal or close', async () => {
    const { queue, run } = await simulatedQueue();
    const codes = [{ timeoutMs: 500 }, { signal: AbortSignal.abort() }, {}].map((options) =>
      queue.request(1, options).catch(({ code }) => code),
    );
    await run(Promise.all(codes.slice(0, 2)));
    await run(queue.close());
    expect(await Promise.all(codes)).toEqual(['TIMED_OUT', 'ABORTED', 'CLOSED']);
  });
});

test('after an outage, the last attempts of many jobs start together', async () => {
  const { queue, add, work, until, run, world } = await simulatedQueue();
  await run(queue.configure({ attempts: 5, ...NO_BACKOFF }));
  await add(...range(2_000));
  const lastAttemptsAtMs = new Set<number>();
  const { completed } = work(
    ({ attempt }) => {
      if (attempt < 5) throw new Error('outage');
      lastAttemptsAtMs.add(world.nowMs);
    },
    { concurrency: 100 },
  );
  await until(() => completed.length === 2_000);
  expect(lastAttemptsAtMs.size).toBeLessThan(100);
});
