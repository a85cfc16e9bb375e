/** A node that lacks memory or disk space for its jobs: it deletes nothing, and rejects only the largest queue. */

import { expect, test } from 'vitest';
import { mustGiveWay } from '../../../src/queues/jobs/memory-budget.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';
import { claimableQueue, idsOf, storeOf } from './support.ts';

const BYTES_MAX = 2 ** 17;
const TEXT = '’'.padEnd(10_000, 'x');
const all = (state: string | null, length: number) => Array(length).fill(state);

async function setUp() {
  const t = await simulatedQueue(1, {}, { limits: { trackedJobsBytesMax: BYTES_MAX } });
  const restart = () => {
    t.cluster.kill(t.cluster.member(1), 'power');
    return t.start();
  };
  const problemsOf = async (name: string) => (await t.run(t.client.admin().describeQueue(name))).problems;
  return { ...t, restart, problemsOf, open: (name: string) => claimableQueue(t, name) };
}

test('claimable jobs of many times the limit stay in every state, with their logs and events', async () => {
  const t = await setUp();
  const mail = t.open('mail');
  for (const state of ['failed', 'completed'] as const)
    for (const id of idsOf(state, 30)) await mail.runJob(id, state, TEXT);
  await t.run(mail.session.change('log', { id: 'failed0', line: 'sent' }));
  for (const id of idsOf('waiting', 100)) await mail.add([id], TEXT);
  const { residentBytes, trees } = storeOf(t, 1, 'mail');
  expect(residentBytes + trees.unwrittenBytes).toBeLessThan(trees.usedBytes / 4);
  await t.restart();
  for (const state of ['failed', 'completed', 'waiting'])
    expect(await mail.statesOf(idsOf(state, 30))).toEqual(all(state, 30));
  expect(await t.run(mail.session.query('job', { id: 'waiting99' }))).toMatchObject({ value: `"${TEXT}"` });
  expect(await t.run(mail.session.query('log', { id: 'failed0', start: 0, end: -1 }))).toMatchObject({
    items: ['sent'],
  });
  expect((await t.run(mail.session.query('events', { after: 0 })))?.events[0]?.[1]).toContain('failed0');
});

test('tracked jobs of many times the limit run once, in order, and keep their results', async () => {
  const { queue, run, work, until, restart } = await setUp();
  const ids = idsOf('job', 600);
  await run(queue.addMany(ids.map((jobId) => ({ jobId, value: jobId, key: 'k' }))));
  await restart();
  const w = work(({ value }) => value);
  await until(() => w.completed.length === ids.length);
  expect(w.started).toEqual(ids.map((id) => `${id}#1`));
  expect(await run(queue.countJobs())).toMatchObject({ completed: ids.length });
  expect(await run(queue.waitForJob('job0'))).toBe('job0');
});

test('a queue whose running jobs fill the memory is rejected and named, while its neighbour works', async () => {
  const { open, problemsOf } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  await video.add(idsOf('v', 300));
  const running: string[] = [];
  for (let id = await video.claim(); id; id = await video.claim()) running.push(id);
  expect(running.length).toBeLessThan(200);
  const reason = /limits\.trackedJobsBytesMax.*the queue video/;
  await expect(video.add(['more'])).rejects.toThrow(reason);
  await mail.runJob('m', 'completed');
  expect([await problemsOf('video'), await problemsOf('mail')]).toEqual([
    [expect.stringMatching(reason)],
    [],
  ]);
  for (const id of running) await video.finish(id, 'completed');
  expect([await video.add(['more']), await problemsOf('video')]).toEqual([['more'], []]);
});

test('a queue that fills the disk is rejected first, and can still be drained', async () => {
  const { open, world, wait, problemsOf } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  await mail.runJob('before', 'completed');
  await video.add(idsOf('v', 300), TEXT);
  const { disk } = world.node('n1');
  disk.capacityBytes = disk.usedBytes + 3 * 2 ** 20;
  await wait(6_000);
  await expect(video.add(['more'])).rejects.toThrow(/limits\.diskFreeBytesMin.*the queue video/);
  expect(await problemsOf('video')).toHaveLength(1);
  await mail.runJob('after', 'completed');
  await video.finish((await video.claim()) as string, 'completed');
});

test('without the edition, no queue exceeds the limit on delayed jobs', async () => {
  const { client, queue, run } = await simulatedQueue(1, {}, { limits: { delayedRecordsMax: 100 } });
  const job = { value: 1, delayMs: 3_600_000 };
  await run(queue.addMany(Array(100).fill(job)));
  await expect(run(client.queue('mail').addMany([job]))).rejects.toThrow('limits.delayedRecordsMax');
});

test('delayed jobs that fill the node leave room for a small queue', async () => {
  const { client, queue, run } = await simulatedQueue(
    1,
    {},
    { edition: 2027, limits: { delayedRecordsMax: 100 } },
  );
  const job = { value: 1, delayMs: 3_600_000 };
  await run(queue.addMany(Array(100).fill(job)));
  await expect(run(queue.addMany([job]))).rejects.toThrow(/limits\.delayedRecordsMax.*jobs\.delayed/);
  await run(client.queue('mail').addMany(Array(10).fill(job)));
  await expect(run(client.queue('mail').addMany([job]))).rejects.toThrow(
    /limits\.delayedRecordsMax.*jobs\.delayed/,
  );
});

test.each([
  [[90, 9], []],
  [[90, 10], [90]],
  [
    [100, 100, 5],
    [100, 100],
  ],
  [Array(100).fill(1), Array(100).fill(1)],
])('of the sizes %j, these give way at a limit of 100: %j', (sizes, expected) => {
  expect(sizes.filter((size) => mustGiveWay(size, sizes, 100))).toEqual(expected);
});

test('a flow is cancelled even if its statuses exceed one batch', async () => {
  const { client, queue, run } = await setUp();
  await run(queue.addFlow({ jobId: 'root', value: 0, children: Array(1_000).fill({ value: 1 }) }));
  await run(client.admin().alterConfigs({ topic: 'jobs.status' }, { 'max.message.bytes': '300000' }));
  expect(await run(queue.cancel('root'))).toBe(true);
  expect(await run(queue.countJobs())).toMatchObject({ cancelled: 1_001 });
});
