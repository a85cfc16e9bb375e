/** Every operation against jobs of every origin. A row runs on one queue that has a job from each. */
import type { Job, JobType } from 'bullmq';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { PlainJobs } from '../../../src/queues/client/admin/plain-jobs.ts';
import { StatusTopic } from '../../../src/queues/client/tracking/status-topic.ts';
import { fill, ORIGINS, type Scene, type State, sceneOn, soon, type Value } from './origins.ts';
import { HOUR_MS, useCluster } from './support.ts';

const bull = useCluster(() => ({ edition: 2027 }));
const ALL = ORIGINS.length;

const typeOf = (state: State) => (state === 'running' ? 'active' : state) satisfies JobType;
const originsOf = (jobs: readonly unknown[]) =>
  (jobs as { value?: Value | Uint8Array; data?: Value }[])
    .map(
      ({ data, value = data }) =>
        (value instanceof Uint8Array ? JSON.parse(`${Buffer.from(value)}`) : value).origin,
    )
    .sort();
const idsIn = async ({ ours }: Scene, state: State) =>
  (await ours.listJobs({ state })).jobs.map(({ id }) => id);

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Pages of one job cross every border between the kinds. */
async function paged(
  read: (page: {
    limit: number;
    from: string | undefined;
  }) => Promise<{ jobs?: readonly unknown[]; letters?: readonly unknown[]; next: string | undefined }>,
) {
  const all: unknown[] = [];
  let from: string | undefined;
  do {
    const page = await read({ limit: 1, from });
    all.push(...(page.jobs ?? page.letters ?? []));
    from = page.next;
  } while (from !== undefined);
  return all;
}

async function metric({ url, name }: Scene, family: string, label = ''): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  const own = lines.filter(
    (line) => line.startsWith(`odradek_share_${family}{group="${name}"`) && line.includes(label),
  );
  return own.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

/** The ids may be looked up or changed in any order, but the CLI shares this process's output. */
const eachId =
  (run: (s: Scene, id: string, state: State) => Promise<unknown>) => async (s: Scene, state: State) => {
    const results: unknown[] = [];
    for (const id of await idsIn(s, state)) results.push(await run(s, id, state));
    return results;
  };
const confirmed = (run: Parameters<typeof eachId>[0]) => async (s: Scene, state: State) =>
  (await eachId(run)(s, state)).filter(Boolean).length;
const eachJob = (run: (job: Job) => Promise<void>) => async (s: Scene, state: State) =>
  (await Promise.all((await s.theirs.getJobs(typeOf(state))).map(run))).length;

const EVERY: State[] = ['waiting', 'delayed', 'running', 'failed'];
const IDLE: State[] = ['waiting', 'delayed', 'failed'];
const QUEUED: State[] = ['waiting', 'running'];
const UNSTARTED: State[] = ['waiting', 'delayed'];
const fieldOf = (state: State) => (state === 'failed' ? 'dead' : state);

/** An operation returns the jobs that it has covered, their number, or nothing. */
type Row = [
  operation: string,
  from: State[],
  to: 'unchanged' | 'gone' | 'waiting',
  run: (s: Scene, state: State) => Promise<unknown>,
];

// biome-ignore format: one row per operation
const TABLE: Row[] = [
  ['queue.countJobs', EVERY, 'unchanged', async (s, state) => (await s.ours.countJobs())[state]],
  ['queue.listJobs', EVERY, 'unchanged', (s, state) => paged((page) => s.ours.listJobs({ state, ...page }))],
  ['queue.getJob', EVERY, 'unchanged', eachId((s, id) => s.ours.getJob(id))],
  ['queue.delayed', ['delayed'], 'unchanged', (s) => collect(s.ours.delayed())],
  ['the pages of delayed jobs', ['delayed'], 'unchanged', (s) => paged(async ({ limit, from }) => (await s.ours.delayPages()).jobs(limit, from))],
  ['queue.cancel', UNSTARTED, 'gone', confirmed((s, id) => s.ours.cancel(id))],
  ['queue.drain', UNSTARTED, 'gone', async (s) => (await s.ours.drain({ delayed: true })).count],
  ['queue.clean', IDLE, 'gone', async (s, state) => (await s.ours.clean({ state: state as never })).count],
  ['queue.clean of older jobs', IDLE, 'unchanged', async (s, state) => ALL - (await s.ours.clean({ state: state as never, olderThanMs: HOUR_MS })).count],
  ['queue.retry', ['failed'], 'waiting', confirmed((s, id) => s.ours.retry(id))],
  ['queue.promote', ['delayed'], 'waiting', confirmed((s, id) => s.ours.promote(id))],

  ['admin.listJobs', QUEUED, 'unchanged', (s) => paged((page) => s.admin.listJobs(s.name, page))],
  ['admin.listDeadLetters', ['failed'], 'unchanged', (s) => paged((page) => s.admin.listDeadLetters(s.name, { ...page, errorIncludes: 'broken' }))],
  ['admin.findJob', EVERY, 'unchanged', confirmed(async (s, id, state) => (await s.admin.findJob(s.name, id))?.state === state)],
  ['admin.cancelJob', UNSTARTED, 'gone', confirmed((s, id) => s.admin.cancelJob(s.name, id))],
  ['admin.purgeDeadLetters of another error', ['failed'], 'unchanged', async (s) => ALL - (await s.admin.purgeDeadLetters(s.name, { errorIncludes: 'other' })).count],
  ['admin.redriveDeadLetters', ['failed'], 'waiting', async (s) => (await s.admin.redriveDeadLetters(s.name, (await s.ours.deadLetters.list()).letters)).count],

  ['getJobCounts', EVERY, 'unchanged', (s, state) => s.theirs.getJobCountByTypes(typeOf(state))],
  ['getCountsPerPriority', ['waiting'], 'unchanged', async (s) => (await s.theirs.getCountsPerPriority([0]))[0]],
  ['getJobs', EVERY, 'unchanged', (s, state) => s.theirs.getJobs(typeOf(state))],
  ['getJobs by index', EVERY, 'unchanged', async (s, state) => (await Promise.all([[0, 0], [1, 3], [4, -3], [-2, -1]].map(([start, end]) => s.theirs.getJobs(typeOf(state), start, end, true)))).flat()],
  ['getJob', EVERY, 'unchanged', eachId((s, id) => s.theirs.getJob(id))],
  ['getJobState', EVERY, 'unchanged', confirmed(async (s, id, state) => (await s.theirs.getJobState(id)) === typeOf(state))],
  ['job.remove', IDLE, 'gone', eachJob((job) => job.remove())],
  ['job.remove of a locked job', ['running'], 'unchanged', eachJob((job) => expect(job.remove()).rejects.toThrow('locked'))],
  ['drain', UNSTARTED, 'gone', (s) => s.theirs.drain(true)],
  ['drain without delayed jobs', ['delayed', 'failed'], 'unchanged', (s) => s.theirs.drain()],
  ['clean', IDLE, 'gone', async (s, state) => 2 * Math.min((await s.theirs.clean(0, ALL / 2, typeOf(state))).length, (await s.theirs.clean(0, 0, typeOf(state))).length)],
  ['clean of older jobs', EVERY, 'unchanged', async (s, state) => ALL - (await s.theirs.clean(HOUR_MS, 0, typeOf(state))).length],
  ['obliterate', IDLE, 'gone', (s) => s.theirs.obliterate()],
  ['obliterate with running jobs', ['running'], 'unchanged', (s) => expect(s.theirs.obliterate({ force: true })).rejects.toMatchObject({ code: 'INVALID_STATE' })],
  ['job.retry', ['failed'], 'waiting', eachJob((job) => job.retry())],
  ['job.retry in another state', UNSTARTED, 'unchanged', eachJob((job) => expect(job.retry()).rejects.toMatchObject({ code: -3 }))],
  ['retryJobs', ['failed'], 'waiting', (s) => s.theirs.retryJobs()],
  ['job.promote', ['delayed'], 'waiting', eachJob((job) => job.promote())],
  ['promoteJobs', ['delayed'], 'waiting', (s) => s.theirs.promoteJobs()],

  ['queues describe', EVERY, 'unchanged', async (s, state) => (await s.cli('describe'))[fieldOf(state)]],
  ['queues tracked', EVERY, 'unchanged', async (s, state) => (await s.cli('tracked', '--state', state)).jobs.length],
  ['queues jobs', QUEUED, 'unchanged', async (s) => (await s.cli('jobs')).length],
  ['queues delayed', ['delayed'], 'unchanged', async (s) => (await s.cli('delayed')).length],
  ['queues dead-letters', ['failed'], 'unchanged', async (s) => (await s.cli('dead-letters')).letters.length],
  ['queues clean', ['waiting'], 'gone', async (s, state) => (await s.cli('clean', '--state', state)).count],
  ['queues redrive', ['failed'], 'waiting', async (s) => (await s.cli('redrive', '--all')).count],
  ['queues purge', ['failed'], 'gone', async (s) => (await s.cli('purge', '--all')).count],

  ['the rate of failures', ['failed'], 'unchanged', async (s) => (await s.ours.describe()).failedPerMinute],
  // The gauge of waiting jobs also counts the markers of transactions.
  ['the gauge of jobs', ['running'], 'unchanged', (s) => metric(s, 'records', 'running')],
  ['the counter of dead letters', ['failed'], 'unchanged', (s) => metric(s, 'dead_letters_total')],

  ['pause', ['waiting'], 'gone', (s) => heldBack(s, 0, () => s.theirs.pause(), () => s.ours.resume())],
  ['the rate limit', ['waiting'], 'gone', (s) => heldBack(s, 3, () => s.ours.configure({ rateLimit: { jobs: 3, intervalMs: HOUR_MS } }), () => s.ours.configure({ rateLimit: null }))],
  ['the global concurrency', ['waiting'], 'gone', oneAtATime],
];

/** Starts a worker of each API, and returns the jobs that they have started. */
async function work(s: Scene, run = async () => {}) {
  const jobs: unknown[] = [];
  const handler = async (job: unknown) => void (jobs.push(job) && (await run()));
  await bull.worker(s.name, handler, { concurrency: 4, maximumRateLimitDelay: 50 }).waitUntilReady();
  await s.ours.work(handler, { concurrency: 4 }).ready();
  return jobs;
}

async function heldBack(s: Scene, allowed: number, limit: () => Promise<void>, lift: () => Promise<void>) {
  await limit();
  const jobs = await work(s);
  await soon(() => s.ours.describe()).toMatchObject({ workers: 3, running: 0, waiting: ALL - allowed });
  expect(jobs).toHaveLength(allowed);
  await lift();
  await soon(() => jobs.length).toBe(ALL);
  return jobs;
}

async function oneAtATime(s: Scene) {
  const peaks: number[] = [];
  let running = 0;
  await s.theirs.setGlobalConcurrency(1);
  const jobs = await work(s, async () => {
    running++;
    await s.ours.describe();
    peaks.push(running--);
  });
  await soon(() => peaks).toEqual(ORIGINS.map(() => 1));
  return jobs;
}

async function check(s: Scene, state: State, [operation, , to, run]: Row) {
  const result = await run(s, state);
  if (Array.isArray(result)) expect.soft(originsOf(result), operation).toEqual(ORIGINS);
  else if (typeof result === 'number') expect.soft(result, operation).toBe(ALL);
  const left = to === 'gone' ? {} : { [fieldOf(to === 'waiting' ? to : state)]: ALL };
  await soon(async () => ({ operation, ...(await s.ours.describe()) })).toMatchObject({
    operation,
    waiting: 0,
    delayed: 0,
    running: 0,
    dead: 0,
    ...left,
  });
}

describe.each(EVERY)('%s jobs', (state) => {
  const rows = TABLE.filter(([, from]) => from.includes(state));
  const groups: [string, Row[]][] = [
    ['the operations that change no job', rows.filter(([, , to]) => to === 'unchanged')],
    ...rows.filter(([, , to]) => to !== 'unchanged').map((row): [string, Row[]] => [row[0], [row]]),
  ];
  test.each(groups)('%s', async (_, group) => {
    const s = sceneOn(bull.cluster());
    await fill(s, state);
    for (const row of group) await check(s, state, row);
  });
});

test.each(ORIGINS)(
  'a lone job from %s is seen by BullMQ, and by the metric of OdradekQueueStalled',
  async (origin) => {
    const s = sceneOn(bull.cluster());
    await fill(s, 'waiting', [origin]);
    expect(await s.theirs.getWaitingCount()).toBe(1);
    expect((await s.ours.describe()).oldestAgeMs).not.toBeNull();
    await soon(() => metric(s, 'oldest_record_age_seconds')).toBeGreaterThan(0);
  },
);

test('the age of a job starts when it is due, whatever its priority', async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  const hours = async () => Math.round(((await ours.describe()).oldestAgeMs ?? -HOUR_MS) / HOUR_MS);
  const add = (age: number, options: object) =>
    theirs.add('job', {}, { timestamp: Date.now() - age * HOUR_MS, ...options });
  const late = await add(9, { delay: 10 * HOUR_MS });
  expect(await hours()).toBe(-1);
  await late.promote();
  expect(await hours()).toBe(0);
  await add(2, { priority: 5, lifo: true });
  await add(1, { priority: 5, lifo: true });
  await add(1, { priority: 7 });
  expect(await hours()).toBe(2);
  await add(4, { delay: HOUR_MS });
  expect(await hours()).toBe(3);
});

test('schedules of both APIs are counted, listed and removed', async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  await ours.schedule('ours', { origin: 'plain' }, { everyMs: 9 * HOUR_MS });
  await theirs.upsertJobScheduler('theirs', { every: HOUR_MS }, { data: { origin: 'bullmq' } });
  expect((await ours.describe()).schedules).toBe(2);
  expect(originsOf(await collect(ours.schedules()))).toEqual(['bullmq', 'plain']);
  expect(await ours.unschedule('theirs')).toBe(true);
  expect(await theirs.getJobSchedulersCount()).toBe(0);
  await theirs.obliterate();
  expect(await collect(ours.schedules())).toEqual([]);
});

test('BullMQ changes a tracked job and reads its result, but fails on a plain job', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'delayed', ['tracked', 'plain']);
  const [tracked, plain] = (await s.theirs.getDelayed()) as [Job, Job];
  for (const change of [
    (job: Job) => job.updateData(7),
    (job: Job) => job.changePriority({ priority: 2 }),
    (job: Job) => job.changeDelay(0),
  ]) {
    await change(tracked);
    await expect(change(plain)).rejects.toMatchObject({ code: 'INVALID_STATE' });
  }
  bull.worker(s.name, async ({ data }) => data + 1, { metrics: { maxDataPoints: 5 } });
  await soon(() => s.theirs.getCompleted()).toMatchObject([{ id: 't', returnvalue: 8 }]);
  await soon(() => s.theirs.getMetrics('completed')).toMatchObject({ meta: { count: 1 } });
  expect(await s.theirs.clean(0, 0)).toEqual(['t']);
  expect(await s.ours.getJob('t')).toBeUndefined();
});

test('a job in a backoff is delayed for BullMQ, and promoteJobs fails if one must stay', async () => {
  const s = sceneOn(bull.cluster());
  const { ours, theirs } = s;
  await fill(s, 'waiting', ['plain', 'tracked']);
  // With key order, a backoff of any length stays in its partition.
  const worker = ours.work(() => Promise.reject(new Error('later')), {
    orderBy: 'key',
    backoff: { type: 'fixed', delayMs: HOUR_MS },
  });
  await soon(() => ours.countJobs()).toMatchObject({ retrying: 2 });
  await worker.close();
  await theirs.drain();
  expect(originsOf(await theirs.getDelayed())).toEqual(['plain', 'tracked']);
  await expect(theirs.promoteJobs()).rejects.toThrow('has left 1 of the jobs');
  await theirs.drain(true);
  await soon(() => ours.describe()).toMatchObject({ waiting: 0, retrying: 0 });
});

test('obliterate removes a flow, and stops a tracked job only with force', async () => {
  const s = sceneOn(bull.cluster());
  const { ours, theirs } = s;
  await fill(s, 'running', ['tracked']);
  await ours.pause();
  await ours.addFlow({ value: { origin: 'parent' }, children: [{ value: { origin: 'child' } }] });
  expect(await theirs.getJobCounts()).toMatchObject({ active: 1, waiting: 1, 'waiting-children': 1 });
  await expect(theirs.obliterate()).rejects.toThrow('active jobs');
  await theirs.obliterate({ force: true });
  expect(new Set(Object.values(await ours.countJobs()))).toEqual(new Set([0]));
});

test('the records of an unrelated topic are not jobs', async () => {
  const { client, admin, theirs, name } = sceneOn(bull.cluster());
  await admin.createTopic({ name, partitions: 1 });
  await client.producer().send({ topic: name, value: '1' });
  expect(await theirs.getWaitingCount()).toBe(0);
  await theirs.add('job', {});
  expect(await theirs.getWaitingCount()).toBe(1);
});

test.each(['NAME.high', 'NAME.delayed', 'dlq.NAME'])('an unrelated topic %s has no jobs', async (pattern) => {
  const { client, admin, ours, theirs, name } = sceneOn(bull.cluster());
  const topic = pattern.replace('NAME', name);
  await admin.createTopic({ name: topic, partitions: 1 });
  await client.producer().send({ topic, value: '1' });
  await ours.add({ origin: 'plain' });
  const jobs = await theirs.getJobs();
  expect(originsOf(jobs)).toEqual(['plain']);
  expect(await theirs.getJob('none')).toBeUndefined();
  expect(await ours.clean({ state: 'failed' })).toEqual({ count: 0 });
  expect(await ours.clean({ state: 'waiting' })).toEqual({ count: 1 });
});

test("drain and clean leave a flow's children in other queues", async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  const other = sceneOn(bull.cluster());
  const value = { origin: 'tracked' };
  await ours.addFlow({ value, children: [{ value, queue: other.name }] });
  await theirs.drain(true);
  expect(await theirs.clean(0, 0, 'wait')).toEqual([]);
  expect(await ours.countJobs()).toMatchObject({ waiting: 1, cancelled: 0 });
  await theirs.obliterate();
  await soon(() => other.ours.describe()).toMatchObject({ waiting: 0 });
});

test('the first call of a client removes only one of two jobs with an id', async () => {
  const { ours, theirs, name } = sceneOn(bull.cluster());
  const { id } = await ours.add({ origin: 'plain' });
  await theirs.add('job', { origin: 'bullmq' }, { jobId: id });
  const fresh = sceneOn(bull.cluster(), { edition: 2027 }, name).theirs;
  expect(await fresh.remove(id, { removeChildren: false })).toBe(1);
  expect(originsOf(await theirs.getWaiting())).toEqual(['plain']);
});

test('remove follows a dead letter that is redriven meanwhile', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'failed', ['plain']);
  const spy = vi.spyOn(PlainJobs.prototype, 'remove').mockImplementationOnce(async function (
    this: PlainJobs,
    ...args
  ) {
    await s.ours.deadLetters.redrive('all');
    await soon(() => idsIn(s, 'waiting')).toHaveLength(1);
    return await this.remove(...args);
  });
  onTestFinished(() => spy.mockRestore());
  expect(await eachJob((job) => job.remove())(s, 'failed')).toBe(1);
  expect(await s.theirs.getJobs()).toEqual([]);
});

test('a job that another call has just removed is not reported as locked', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'waiting', ['plain', 'tracked']);
  for (const id of await idsIn(s, 'waiting'))
    expect(await Promise.all([s.theirs.remove(id), s.theirs.remove(id)])).toEqual([1, 1]);
});

test('updateData stores null in a tracked job', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'waiting', ['tracked']);
  await (await s.theirs.getJob('t'))?.updateData(null);
  expect((await s.ours.getJob('t'))?.value).toBeNull();
});

test('a redrive leaves the jobs that fail again while it runs', async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  const failed = () => expect.poll(() => theirs.getFailedCount(), { timeout: 20_000 });
  await theirs.addBulk(Array.from({ length: 1_002 }, () => ({ name: 'job', data: {} })));
  ours.work(() => Promise.reject(new Error('broken')), { concurrency: 200 });
  await failed().toBe(1_002);
  const [last] = await theirs.getFailed(0, 0);
  const spy = vi.spyOn(StatusTopic.prototype, 'changeClaimable').mockImplementationOnce(async function (
    this: StatusTopic,
    ...args
  ) {
    await last?.remove();
    const results = await this.changeClaimable(...args);
    await failed().toBeGreaterThan(1);
    return results;
  });
  onTestFinished(() => spy.mockRestore());
  expect(await ours.deadLetters.redrive('all')).toMatchObject({ count: 1_001 });
});

test('a listed failure of BullMQ is redriven only once', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'failed', ['bullmq']);
  const { deadLetters } = s.ours;
  const { letters } = await deadLetters.list();
  const results = await Promise.all([deadLetters.redrive(letters), deadLetters.redrive(letters)]);
  expect(results.map(({ count }) => count).sort()).toEqual([0, 1]);
  s.ours.work(() => Promise.reject(new Error('again')));
  await soon(() => s.theirs.getFailedCount()).toBe(1);
  expect(await deadLetters.purge(letters)).toMatchObject({ count: 0 });
});

test('a long backlog is counted and drained, with the jobs that wait for their priority', async () => {
  const { ours, theirs, admin, name } = sceneOn(bull.cluster());
  const value = { origin: 'plain' };
  await ours.addMany(
    Array.from({ length: 1_300 }, (_, at) => (at < 200 ? { value, priority: 1 + at } : { value })),
  );
  await soon(() => theirs.getWaitingCount()).toBe(1_300);
  expect(await paged(({ from }) => admin.listJobs(name, { from, limit: 600 }))).toHaveLength(1_300);
  await theirs.drain();
  await soon(() => ours.describe()).toMatchObject({ waiting: 0 });
});

test('without the edition, no call removes the jobs that it used to leave', async () => {
  const s = sceneOn(bull.cluster(), {});
  await fill(s, 'failed', ['bullmq', 'plain']);
  expect(await s.ours.deadLetters.redrive('all')).toMatchObject({ count: 1 });
  expect(await s.ours.clean({ state: 'waiting' })).toEqual({ count: 0 });
  expect(await s.theirs.getJobCounts()).toMatchObject({ waiting: 0, failed: 1 });
  await s.theirs.obliterate();
  expect(await s.ours.describe()).toMatchObject({ waiting: 1 });
});

test("a queue with only BullMQ's jobs costs no further request", async () => {
  const requestsOf = async (allJobs: boolean) => {
    const s = sceneOn(bull.cluster(), { allJobs });
    const { theirs } = s;
    await fill(s, 'failed', ['bullmq']);
    // A new queue of the same name skips offsets, which are not jobs.
    await s.admin.deleteQueue(s.name);
    await theirs.add('job', {});
    const send = vi.spyOn(s.client.internalCluster(), 'send');
    await Promise.all([
      theirs.getJobCounts(),
      theirs.getJobs(),
      theirs.getJob('none'),
      theirs.getJobState('none'),
    ]);
    for (const method of ['retryJobs', 'promoteJobs', 'drain'] as const) await theirs[method]();
    await theirs.remove('none');
    await theirs.clean(0, 0);
    return send.mock.calls.map(([, { name }]) => name).filter((name) => name !== 'Metadata');
  };
  const requests = await requestsOf(true);
  expect(requests).toEqual(await requestsOf(false));
  expect(new Set(requests)).toEqual(new Set(['QueryJobs', 'RunJobCalls']));
});
