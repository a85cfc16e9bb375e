/** The cases in which an operation on a mixed queue could miss a job or a limit, or reach a job that it must leave. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/node.ts';
import { PlainJobs } from '../../../src/queues/client/admin/plain-jobs.ts';
import { LetterRetries } from '../../../src/queues/client/dead-letters/letter-retries.ts';
import { StatusTopic } from '../../../src/queues/client/tracking/status-topic.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { fill, type Scene, sceneOn, soon } from './origins.ts';
import { bullMqOn, HOUR_MS, useCluster } from './support.ts';

const bull = useCluster(() => ({ edition: 2027 }));
const value = { origin: 'any' };
const fail = () => Promise.reject(new UnrecoverableError('broken'));
const workerOf = ({ client }: Scene) => bullMqOn(() => client as never).worker;

function warningsOf({ client }: Scene, text: string) {
  const spy = vi.spyOn(client.internalCluster().runtime.warnings, 'warn');
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.filter(([, message]) => message?.includes(text)).length;
}

describe.each([
  {
    api: 'BullMQ',
    set: ({ ours }: Scene) =>
      ours.configure({ globalConcurrency: 1, rateLimit: { jobs: 1, intervalMs: HOUR_MS } }),
    remove: ({ theirs }: Scene) =>
      Promise.all([theirs.removeGlobalConcurrency(), theirs.removeGlobalRateLimit()]),
  },
  {
    api: 'our API',
    set: ({ theirs }: Scene) =>
      Promise.all([theirs.setGlobalConcurrency(1), theirs.setGlobalRateLimit(1, HOUR_MS)]),
    remove: ({ ours }: Scene) => ours.configure({ globalConcurrency: null, rateLimit: null }),
  },
])('removing limits through $api', ({ set, remove }) => {
  test('lifts those of the other API', async () => {
    const s = sceneOn(bull.cluster());
    await set(s);
    await remove(s);
    expect([await s.theirs.getGlobalConcurrency(), await s.theirs.getGlobalRateLimit()]).toEqual([
      null,
      null,
    ]);
    await fill(s, 'running', ['plain', 'tracked', 'bullmq']);
  });

  test('only warns of them without the edition', async () => {
    const s = sceneOn(bull.cluster(), {});
    const warnings = warningsOf(s, 'keeps the');
    await remove(s);
    expect(warnings()).toBe(0);
    await set(s);
    await remove(s);
    expect([warnings(), await s.theirs.getGlobalConcurrency()]).toEqual([2, 1]);
  });
});

test('the start of a worker without limits keeps those of BullMQ', async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  await theirs.setGlobalConcurrency(1);
  await ours.work(() => {}, { globalConcurrency: null }).ready();
  expect(await theirs.getGlobalConcurrency()).toBe(1);
});

test('below feature level 23, a call covers every job or fails', async () => {
  const cluster = await startCluster({ nodes: 1, config: { catalogueVersion: 22 } });
  onTestFinished(() => cluster.stop());
  const s = sceneOn(cluster);
  await fill(s, 'failed', ['plain', 'tracked', 'bullmq']);
  expect(await s.theirs.getFailedCount()).toBe(3);
  await expect(s.theirs.remove('t')).rejects.toThrow('feature level 23');
  await s.theirs.retryJobs();
  await soon(() => s.theirs.getWaiting()).toHaveLength(3);
  await s.theirs.upsertJobScheduler('hourly', { every: HOUR_MS });
  expect(await s.ours.unschedule('hourly')).toBe(true);
});

const GROUPED: object = { group: { id: 'tenant' } };
test.each<[string, (s: Scene) => unknown]>([
  ['job', (s) => s.theirs.add('job', {}, GROUPED)],
  ['scheduler', (s) => s.theirs.upsertJobScheduler('s', { every: HOUR_MS }, { opts: GROUPED })],
  ['worker', (s) => workerOf(s)(s.name, fail, GROUPED).waitUntilReady()],
])('the option group of a %s causes one warning', async (_, use) => {
  const s = sceneOn(bull.cluster());
  const warnings = warningsOf(s, 'fairness');
  await use(s);
  await use(s);
  expect(warnings()).toBe(1);
});

test('a search that stops early warns', async () => {
  const s = sceneOn(bull.cluster());
  const warnings = warningsOf(s, 'admin.findJob');
  await s.ours.add(value);
  expect([await s.ours.getJob('none'), warnings()]).toEqual([undefined, 0]);
  await s.ours.addMany(Array.from({ length: 1_001 }, () => ({ value })));
  const { id } = await s.ours.add(value, { priority: 'low', deduplication: { id: 'last' } });
  await soon(() => s.admin.findJob(s.name, id)).toMatchObject({ state: 'waiting' });
  expect([await s.ours.getJob(id), warnings()]).toEqual([undefined, 1]);
});

describe.each([
  ['failed', 'completed'],
  ['failed', 'failed'],
  ['completed', 'completed'],
] as const)('a %s job that is retried and has %s since it was listed', (before, after) => {
  test.each(['retryJobs', 'clean'])('is left by %s', async (call) => {
    const { ours, theirs } = sceneOn(bull.cluster());
    let runs = 0;
    const worker = ours.work(async () => (runs++ === 0 ? before : after) === 'failed' && fail());
    const reach = (state: string) =>
      soon(async () => [(await ours.getJob('t'))?.state, (await ours.describe()).dead]).toEqual([
        state,
        Number(state === 'failed'),
      ]);
    await ours.add(value, { jobId: 't' });
    await reach(before);
    const spy = vi.spyOn(StatusTopic.prototype, 'list').mockImplementationOnce(async function (
      this: StatusTopic,
      request,
    ) {
      const page = await this.list(request);
      await ours.retry('t');
      await reach(after);
      await worker.close();
      return page;
    });
    onTestFinished(() => spy.mockRestore());
    if (call === 'clean') expect(await theirs.clean(0, 0, before)).toEqual([]);
    else await theirs.retryJobs({ state: before });
    expect((await ours.getJob('t'))?.state).toBe(after);
    await reach(after);
    expect(runs).toBe(2);
  });
});

test('the owner rejects a retry that another one has overtaken', async () => {
  const { ours } = sceneOn(bull.cluster());
  ours.work(async () => {});
  await ours.add(value, { jobId: 't' });
  await ours.waitForJob('t');
  const spy = vi.spyOn(StatusTopic.prototype, 'requireRecords').mockImplementationOnce(async () => {
    await ours.retry('t');
    await ours.waitForJob('t');
  });
  onTestFinished(() => spy.mockRestore());
  expect(await ours.retry('t')).toBe(false);
});

test('an overtaken retry leaves the dead letter of the later failure', async () => {
  const { ours } = sceneOn(bull.cluster());
  const handler = vi.fn(fail);
  const untilDead = (runs: number) =>
    soon(async () => [handler.mock.calls.length, (await ours.describe()).dead]).toEqual([runs, 1]);
  ours.work(handler);
  await ours.add(value, { jobId: 't' });
  await untilDead(1);
  const spy = vi.spyOn(LetterRetries.prototype, 'retry').mockImplementationOnce(async function (
    this: LetterRetries,
    ...args
  ) {
    await ours.retry('t');
    await untilDead(2);
    return await this.retry(...args);
  });
  onTestFinished(() => spy.mockRestore());
  expect(await ours.retry('t')).toBe(false);
  await untilDead(2);
});

test('clean replaces a dead letter that is redriven meanwhile with the next one', async () => {
  const s = sceneOn(bull.cluster());
  await fill(s, 'failed', ['plain', 'plain', 'plain']);
  const [first = '', ...rest] = (await s.ours.deadLetters.list()).letters.map(({ id }) => id);
  const spy = vi.spyOn(PlainJobs.prototype, 'remove').mockImplementationOnce(async function (
    this: PlainJobs,
    ...args
  ) {
    await s.ours.retry(first);
    return await this.remove(...args);
  });
  onTestFinished(() => spy.mockRestore());
  expect(await s.theirs.clean(0, 2, 'failed')).toEqual(rest);
});

test.each<[string, (s: Scene) => Promise<number>]>([
  ['remove', async (s) => (await s.theirs.remove('child')) + (await s.theirs.remove('t'))],
  ['clean with a limit', async (s) => (await s.theirs.clean(0, 1, 'failed')).length],
  ['queue.clean', async (s) => (await s.ours.clean({ state: 'failed' })).count],
])('%s leaves the dead letter of a child that its parent needs', async (_, remove) => {
  const s = sceneOn(bull.cluster());
  const dead = async () => (await s.ours.deadLetters.list()).letters.map(({ id }) => id);
  s.ours.work(fail);
  await s.ours.addFlow({
    value,
    onChildFailure: 'ignore',
    children: [
      { value, jobId: 'child' },
      { value, delayMs: HOUR_MS },
    ],
  });
  await soon(dead).toHaveLength(1);
  await s.ours.add(value, { jobId: 't' });
  await soon(dead).toHaveLength(2);
  expect([await remove(s), await dead()]).toEqual([1, ['child']]);
});

test('one clean removes every level of a failed flow', async () => {
  const { ours, theirs } = sceneOn(bull.cluster());
  ours.work(fail);
  await ours.addFlow({ value, children: [{ value, children: [{ value }] }] });
  await soon(() => ours.describe()).toMatchObject({ dead: 3 });
  expect(await theirs.clean(0, 0, 'failed')).toHaveLength(3);
  expect(await ours.describe()).toMatchObject({ dead: 0 });
});

test.each([
  ['plain', 'completed', 0],
  ['tracked', 'completed', 1],
  ['plain', 'failed', 1],
] as const)(
  'a worker that should remove a %s job that has %s gives %i warnings',
  async (origin, state, count) => {
    const s = sceneOn(bull.cluster());
    const warnings = warningsOf(s, 'removeOnFail');
    await fill(s, 'waiting', [origin]);
    const options = { removeOnComplete: { count: 0 }, removeOnFail: { count: 0 } };
    const worker = workerOf(s)(s.name, async () => state === 'failed' && fail(), options);
    await new Promise((resolve) => worker.once(state, resolve));
    expect(warnings()).toBe(count);
  },
);

test.each([{}, { orderBy: 'key' }, { fairness: 'key' }] as const)(
  'transaction markers are not waiting jobs after a cancel, with %o',
  async (settings) => {
    const s = sceneOn(bull.cluster());
    await s.ours.configure(settings);
    await fill(s, 'waiting', Array(8).fill('outbox'));
    const { jobs } = await s.admin.listJobs(s.name);
    for (const at of [7, 3]) expect(await s.ours.cancel(jobs[at]?.id ?? '')).toBe(true);
    expect(await s.theirs.getWaitingCount()).toBe(6);
  },
);
