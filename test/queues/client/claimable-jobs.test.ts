/** Our API with the jobs that BullMQ adds, and the names, logs and events of jobs. */

import { afterEach, describe, expect, test, vi } from 'vitest';
import { type JobEvent, json, UnrecoverableError } from '../../../src/client/index.ts';
import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import { ClaimService } from '../../../src/queues/jobs/claims/claim-service.ts';
import type { NewJob } from '../../../src/queues/protocol/job-calls.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

const codeOf = (promise: Promise<unknown>) => promise.catch((error) => error.code);

/** Adds jobs with the calls of the BullMQ backend. The value of each is its id. */
async function claimableQueue(nodes: 1 | 3 = 1) {
  const sim = await simulatedQueue(nodes);
  const cluster = sim.client.internalCluster();
  const session = ClaimClient.of(cluster).session('jobs', { timeoutMs: 30_000, onError() {} });
  const jobOf = (id: string, fields: Partial<NewJob> = {}): NewJob => ({
    id,
    name: 'send',
    value: JSON.stringify(id),
    addedAt: cluster.runtime.clock.wallMs(),
    ...fields,
  });
  const addAll = (jobs: NewJob[]) => sim.run(session.add({ jobs }));
  return {
    ...sim,
    session,
    jobOf,
    addAll,
    put: (id: string, fields?: Partial<NewJob>) => addAll([jobOf(id, fields)]),
    stateOf: async (id: string) => (await sim.run(sim.queue.getJob(id)))?.state,
  };
}

describe('a worker', () => {
  test('releases its running job when its page is left, and claims again on return', async () => {
    const { run, work, put, until } = await claimableQueue();
    const tab = work(({ value }) => value === 'slow' && never());
    await put('slow');
    await until(() => tab.started.length === 1);
    const other = work();
    await run(other.worker.ready());
    await tab.page.leave();
    await until(() => other.completed.length === 1, 3_000);
    expect(other.started).toEqual(['slow#1']);
    await run(other.worker.close());
    tab.page.show();
    await put('later');
    await until(() => tab.completed.length === 1, 3_000);
  });

  test('that was running before the first claimable job runs it, with progress, log and result', async () => {
    const { queue, run, work, put, until } = await claimableQueue();
    const w = work(async ({ name }, { progress, log, transaction }) => {
      void progress(50);
      void log('one');
      void log('two');
      return [name, await codeOf(transaction(() => {}))];
    });
    await run(w.worker.ready());
    await put('a');
    expect(await run(queue.waitForJob('a'))).toEqual(['send', 'INVALID_STATE']);
    expect(await run(queue.getJob('a'))).toMatchObject({ name: 'send', value: 'a', progress: 50 });
    expect(await run(queue.getJobLogs('a'))).toEqual(['one', 'two']);
    await put('b', { delayMs: 3_000, options: { keepCompleted: { count: 0 } } });
    await until(() => w.completed.join() === 'a#1,b#1', 3_500);
    expect(await run(queue.getJob('b'))).toBeUndefined();
    expect(w.errors).toEqual([]);
  });

  test('of an idle queue stays listed, and resumes its checks when another worker has a job', async () => {
    const { run, wait, work, put, until, session, jobOf } = await claimableQueue();
    await put('a');
    const w = work();
    await wait(55_000);
    expect(await run(session.query('clients', {}))).toMatchObject([{ name: 'odradek' }]);
    await wait(10_000);
    // The calls share a request, so the worker never sees the job waiting.
    const claim = { lock: 'lost', lockMs: 1_000 };
    const [, { job }] = await run(
      Promise.all([session.add({ jobs: [jobOf('b')] }), session.change('claim', claim)]),
    );
    expect(job?.id).toBe('b');
    await until(() => w.completed.length === 2, 21_000);
    await run(w.worker.close());
    expect(await run(session.query('clients', {}))).toEqual([]);
  });

  test("applies the job's attempts and backoff, and stores the stacks", async () => {
    const { run, work, put, until, session, world, deadLetters } = await claimableQueue();
    await put('once');
    await put('thrice', { options: { attempts: 3, backoff: { type: 'exponential', delayMs: 1_000 } } });
    await put('fatal', { options: { attempts: 3 } });
    const times: number[] = [];
    const w = work(({ id }) => {
      if (id === 'thrice') times.push(world.nowMs);
      throw id === 'fatal' ? new UnrecoverableError('no') : new Error('down');
    });
    await until(() => w.failed.length === 5);
    expect(w.failed).toEqual(['once#1', 'thrice#1', 'fatal#1', 'thrice#2', 'thrice#3']);
    expect(times.slice(1).map((ms, at) => Math.round((ms - (times[at] ?? 0)) / 1_000))).toEqual([1, 2]);
    const job = await run(session.query('job', { id: 'thrice' }));
    expect(job).toMatchObject({ state: 'failed', error: 'down', attempts: 3 });
    expect(JSON.parse(new Map(job?.headers).get('bullmq.stacktrace') ?? '')).toEqual(
      range(3).map(() => expect.stringMatching(/^Error: down\n/)),
    );
    expect(await deadLetters()).toEqual([]);
  });

  test.each([1, 1_000])('shares its slots between both kinds of jobs of %i ms', async (ms) => {
    const { add, addAll, jobOf, work, until, sleep } = await claimableQueue();
    await addAll(range(60).map((n) => jobOf(`c${n}`)));
    const load = { now: 0, most: 0 };
    const w = work(
      async () => {
        load.most = Math.max(load.most, ++load.now);
        await sleep(ms);
        load.now--;
      },
      { concurrency: 2 },
    );
    await until(() => w.started.length > 0);
    await add(...range(60).map((n) => `t${n}`));
    await until(() => w.completed.length === 120, 100_000);
    for (const kind of 'ct')
      expect(w.started.slice(0, 60).filter((job) => job.startsWith(kind)).length).toBeGreaterThan(15);
    expect(load.most).toBe(2);
  });

  test('postpones, updates, times out and keeps the lock of a long job', async () => {
    const { queue, run, work, put, until, sleep } = await claimableQueue();
    await put('a');
    await put('slow');
    const w = work(
      async ({ value }, { update, postpone }) => {
        if (value === 'a') await update('b').then(() => postpone(100));
        await (value === 'slow' ? never() : sleep(45_000));
      },
      { concurrency: 2, timeoutMs: 50_000 },
    );
    await until(() => w.failed.length === 1, 70_000);
    expect(w).toMatchObject({ started: ['a#1', 'slow#1', 'b#1'], completed: ['b#1'], lost: [] });
    expect((await run(queue.getJob('slow')))?.error).toContain('timeoutMs');
  });

  test('honours pauses, cancellation and a forced close', async () => {
    const { queue, run, work, put, until, wait, stateOf, session } = await claimableQueue();
    await put('a');
    await run(queue.pause());
    const reasons: string[] = [];
    const w = work(
      (_, { signal }) =>
        new Promise((resolve) =>
          signal.addEventListener('abort', () => resolve(reasons.push(signal.reason.code))),
        ),
    );
    await wait(8_000);
    w.worker.pause();
    await run(queue.resume());
    await wait(2_000);
    expect(w.started).toEqual([]);
    w.worker.resume();
    await until(() => w.started.length === 1, 1_000);
    expect(await run(queue.cancel('a'))).toBe(true);
    await until(() => w.failed.length === 1, 1_000);
    await put('b');
    await until(() => w.started.length === 2, 1_000);
    await run(w.worker.close({ timeoutMs: 100 }));
    expect(reasons).toEqual(['JOB_CANCELLED', 'CLOSED']);
    expect(await stateOf('b')).toBe('waiting');
    expect(await run(session.query('job', { id: 'b' }))).toMatchObject({ attempts: 0 });
  });

  test('that is busy leaves a new job to an idle one at once', async () => {
    const { add, work, put, until, wait, session, run } = await claimableQueue();
    await run(session.query('counts', {}));
    const busy = work(never);
    await add('ticket');
    await until(() => busy.started.length === 1);
    const idle = work();
    await wait(6_000);
    await put('a');
    await until(() => idle.completed.length === 1, 500);
  });

  test('recovers a stalled job, and fails one that has stalled twice', async () => {
    const { queue, run, work, put, until, session, wait } = await claimableQueue();
    const claim = () => run(session.change('claim', { lock: 'gone', lockMs: 10 }));
    await put('twice');
    await claim();
    for (const _ of range(2))
      await wait(100).then(() => run(session.change('recoverStalled', { stallsMax: 1, intervalMs: 1 })));
    await claim();
    await put('once');
    await claim();
    const w = work();
    await until(() => w.completed.length + w.failed.length === 2, 40_000);
    expect(w).toMatchObject({ started: ['once#1'], failed: ['twice#1'] });
    expect((await run(queue.getJob('twice')))?.error).toContain('lost its worker');
  });

  test('lets a job wait for its children, and gives it their results', async () => {
    const { queue, run, work, put } = await claimableQueue();
    await put('parent');
    await put('child', { parent: { queue: 'jobs', id: 'parent' } });
    const w = work(async ({ id }, { waitForChildren, children }) => {
      await waitForChildren();
      return id === 'child' ? 7 : (await children()).map(({ id, result }) => [id, result]);
    });
    expect(await run(queue.waitForJob('parent'))).toEqual([['child', 7]]);
    expect(w.started).toEqual(['parent#1', 'child#1', 'parent#1']);
  });

  test('keeps its job through a failover of the owner', async () => {
    const { client, cluster, run, work, put, until, sleep } = await claimableQueue(3);
    await put('a');
    const w = work(() => sleep(2_000));
    await until(() => w.started.length === 1);
    const [status] = await run(client.admin().describeTopics(['jobs.status']));
    cluster.kill(cluster.member(status?.partitions[0]?.leader ?? -1), 'process');
    await put('b');
    await until(() => w.completed.length === 2, 40_000);
    expect(w).toMatchObject({ started: ['a#1', 'b#1'], lost: [] });
  });

  test('does not call the owner without a status topic, and does not restore a deleted one', async () => {
    const { client, run, work, put, until, wait } = await claimableQueue();
    const topics = async () => (await run(client.admin().listTopics())).map(({ name }) => name);
    const lanes = vi.spyOn(ClaimClient.prototype, 'session');
    const w = work();
    await wait(20_000);
    expect(lanes).not.toHaveBeenCalled();
    await put('a');
    await until(() => w.completed.length === 1);
    const changes = vi.spyOn(ClaimService.prototype, 'change');
    await wait(40_000);
    expect(changes).not.toHaveBeenCalled();
    await run(client.admin().deleteTopics(['jobs.status']));
    await wait(40_000);
    expect(await topics()).not.toContain('jobs.status');
    expect(w.errors).toEqual([]);
  });
});

test('plain, delayed, tracked and flow jobs have their names, and tracked ones a log', async () => {
  const { client, queue, run, work, until } = await simulatedQueue();
  expect(await run(queue.getJobLogs('unknown'))).toEqual([]);
  const names: unknown[] = [];
  const w = work(({ name, value }, { log }) => {
    names[value as number] = name;
    void log(`line ${value}`);
  });
  await run(queue.add(0));
  await run(queue.add(1, { name: 'plain' }));
  await run(queue.add(2, { name: 'delayed', delayMs: 10 }));
  await run(queue.add(3, { name: 'tracked', jobId: 't' }));
  await run(queue.addFlow({ value: 4, name: 'flow' }));
  await run(client.queue('jobs', { value: json() }).add('5', { name: 'text' }));
  await until(() => w.completed.length === 6);
  expect(names).toEqual([undefined, 'plain', 'delayed', 'tracked', 'flow', 'text']);
  expect(await run(queue.getJob('t'))).toMatchObject({ name: 'tracked' });
  expect(await run(queue.getJobLogs('t'))).toEqual(['line 3']);
  await expect(run(queue.add('welcome', { name: 'Ada' }))).rejects.toThrow("BullMQ's add(name, data");
});

test('events yields from an id, and ends when the queue is closed', async () => {
  const { queue, run, work, put, until } = await claimableQueue();
  await put('a');
  const events: JobEvent[] = [];
  const reading = (async () => {
    for await (const event of queue.events({ after: 0 })) events.push(event);
  })();
  work(() => 7);
  await until(() => events.length === 5);
  expect(events.map(({ type }) => type)).toEqual(['added', 'waiting', 'active', 'completed', 'drained']);
  expect(events[3]).toMatchObject({ jobId: 'a', fields: { returnvalue: '7' } });
  await run(queue.close());
  await run(reading);
});

test('the operations of a queue reach claimable jobs', async () => {
  const { client, queue, run, put, session, stateOf } = await claimableQueue();
  const admin = client.admin();
  for (const id of ['failed', 'old', 'running', 'waiting']) await put(id);
  for (const id of ['delayed', 'promoted']) await put(id, { delayMs: 600_000 });
  for (const _ of range(3)) await run(session.change('claim', { lock: 'l', lockMs: 600_000 }));
  for (const id of ['failed', 'old'])
    await run(session.change('finish', { id, lock: 'l', state: 'failed', error: 'no' }));
  await run(session.query('attend', { client: 'w', name: 'w', isWorker: true }));
  const counts = { waiting: 1, running: 1, delayed: 2, workers: 1 };
  expect(await run(queue.describe())).toMatchObject({
    ...counts,
    dead: 0,
    claimable: { ...counts, failed: 2 },
    problems: [],
  });
  expect(await run(codeOf(admin.deleteQueue('jobs')))).toBe('NON_EMPTY_GROUP');
  await run(session.query('attend', { client: 'w' }));
  for (const state of ['failed', 'running', 'waiting', 'delayed'] as const) {
    expect(await run(admin.findJob('jobs', state))).toMatchObject({ state, status: { name: 'send' } });
    expect((await run(queue.listJobs({ state }))).jobs[0]).toMatchObject({ id: state, value: state });
  }
  expect(await run(codeOf(queue.waitForJob('failed')))).toBe('JOB_FAILED');
  expect(await run(queue.updateJob('waiting', { value: 1, priority: 5 }))).toBe(true);
  expect(await run(queue.getJob('waiting'))).toMatchObject({ value: 1, options: { priority: 5 } });
  expect([await run(queue.promote('promoted')), await run(queue.retry('failed'))]).toEqual([true, true]);
  expect(await run(queue.clean({ state: 'failed' }))).toEqual({ count: 1 });
  expect(await run(queue.drain())).toEqual({ count: 3 });
  expect(await stateOf('delayed')).toBe('delayed');
  expect(await run(queue.drain({ delayed: true }))).toEqual({ count: 1 });
  expect(await run(admin.cancelJob('jobs', 'running'))).toBe(true);
  expect(Object.values(await run(queue.countJobs())).filter(Boolean)).toEqual([]);
  expect(await run(admin.deleteQueue('jobs'))).toEqual(['jobs.status', 'jobs']);
});
