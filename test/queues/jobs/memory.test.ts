/** Memory pressure on the owner of tracked and claimable jobs: what it deletes, and which queue it rejects. */

import { expect, test } from 'vitest';
import { simulatedQueue } from '../../client/queue/simulated-queue.ts';
import { claimableQueue, idsOf } from './support.ts';

const BYTES_MAX = 2 ** 20;
/** About 1% of the limit. */
const TEXT = 'x'.repeat(10_000);
const FULL = { code: 'POLICY_VIOLATION' };
const all = (state: string | null, length: number) => Array(length).fill(state);

async function setUp(trackedJobsBytesMax = BYTES_MAX) {
  const t = await simulatedQueue(1, {}, { limits: { trackedJobsBytesMax } });
  const restart = async (bytesMax: number) => {
    const member = t.cluster.member(1);
    t.cluster.kill(member, 'process');
    member.config = { ...member.config, limits: { trackedJobsBytesMax: bytesMax } };
    await t.start();
  };
  return { ...t, restart, open: (name: string) => claimableQueue(t, name) };
}

/** Repeats a step until the node rejects it, and returns the number of accepted steps and the error. */
async function untilRejected(step: (id: string) => Promise<unknown>) {
  for (let count = 0; count < 300; count++) {
    try {
      await step(`fill${count}`);
    } catch (error) {
      expect(error).toMatchObject(FULL);
      return { count, message: (error as Error).message };
    }
  }
  throw new Error('the node has accepted three times its limit');
}

test.each([
  ['a few jobs', ''],
  ['a third of the memory', TEXT],
])('a backlog deletes nothing of a neighbour with %s, which keeps working', async (_, text) => {
  const { open, run, world } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  for (const id of idsOf('failed', 15)) await mail.runJob(id, 'failed', text);
  for (const id of idsOf('done', 15)) await mail.runJob(id, 'completed', text);
  await run(mail.session.change('log', { id: 'done0', line: 'sent' }));
  const events = () => run(mail.session.query('events', { after: 0 }));
  const before = await events();

  const { message } = await untilRejected((id) => video.add([id], TEXT));
  expect(message).toMatch(/limits\.trackedJobsBytesMax.*the largest queue is video/);
  expect(JSON.stringify(world.log)).toContain('the largest queue is video');
  expect(await events()).toEqual(before);
  await mail.add(['done0']);
  expect(await mail.claim()).toBeUndefined();
  for (const id of idsOf('new', 10)) await mail.runJob(id, 'completed');
  expect(await mail.statesOf(idsOf('failed', 15))).toEqual(all('failed', 15));
  expect(await mail.statesOf(idsOf('done', 15))).toEqual(all('completed', 15));
});

test('a busy neighbour of a backlog is rejected before it loses a completed job', async () => {
  const { open } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  await untilRejected((id) => video.add([id], TEXT));
  const { count, message } = await untilRejected((id) => mail.runJob(id, 'completed', TEXT));
  expect(count).toBeGreaterThan(5);
  expect(message).toContain('the largest queue is video');
  expect(await mail.statesOf(idsOf('fill', count))).toEqual(all('completed', count));
  await open('quiet').add(['job']);
});

test('queues that keep their completed jobs go on beside a small backlog, even if it is the largest queue', async () => {
  const { open } = await setUp();
  await open('video').add(idsOf('job', 20), TEXT);
  const queues = idsOf('queue', 5).map(open);
  for (const id of idsOf('done', 25)) for (const queue of queues) await queue.runJob(id, 'completed', TEXT);
  expect(await queues[0]?.statesOf(['done0', 'done24'])).toEqual([null, 'completed']);
});

test('a backlog does not delete the completed jobs of a larger queue', async () => {
  const { open } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  for (const id of idsOf('done', 55)) await mail.runJob(id, 'completed', TEXT);
  await untilRejected((id) => video.add([id], TEXT));
  await mail.runJob('new', 'completed');
  expect(await mail.statesOf(idsOf('done', 55))).toEqual(all('completed', 55));
});

test('a backlog leaves the results and the adds of a tracked neighbour alone', async () => {
  const { open, queue, run, work } = await setUp();
  work(() => 7);
  for (const jobId of idsOf('done', 20)) await run(queue.request(1, { jobId }));
  const video = open('video');
  await untilRejected((id) => video.add([id], TEXT));
  expect(await run(queue.request(1, { jobId: 'new' }))).toBe(7);
  expect(await run(queue.countJobs())).toMatchObject({ completed: 21 });
});

test('in a pipeline, every accepted job ends up completed, waiting or failed', async () => {
  const { open } = await setUp();
  const [first, second] = [open('first'), open('second')];
  await first.add(idsOf('job', 80), TEXT);
  const [failed, waiting]: [string[], string[]] = [[], []];
  for (let id = await first.claim(); id; id = await first.claim()) {
    const next = idsOf(`${id}-`, 2);
    const isAdded = await second.add(next, TEXT).catch(() => false);
    if (isAdded) waiting.push(...next);
    else failed.push(id);
    await first.finish(id, isAdded ? 'completed' : 'failed');
  }
  expect(failed.length).toBeGreaterThan(10);
  expect(failed.length + waiting.length / 2).toBe(80);
  expect(await first.statesOf(failed)).toEqual(all('failed', failed.length));
  expect(await second.statesOf(waiting)).toEqual(all('waiting', waiting.length));
});

test('a queue is rejected before it loses a failed claimable job', async () => {
  const mail = (await setUp()).open('mail');
  const { count } = await untilRejected((id) => mail.runJob(id, 'failed', TEXT));
  expect(await mail.statesOf(idsOf('fill', count))).toEqual(all('failed', count));
});

test.each(['with', 'without'])('a failed tracked job %s a dead letter is kept', async (kind) => {
  const { queue, client, run, work, wait } = await setUp(20_000);
  work(({ value }) => (value === 'bad' ? Promise.reject(new Error('no')) : 1), { attempts: 1 });
  for (const jobId of idsOf('bad', 10)) await run(queue.request('bad', { jobId }).catch(() => {}));
  await wait(1_000);
  if (kind === 'without') await run(client.admin().deleteTopics(['dlq.jobs']));
  await wait(2_000);
  for (const jobId of idsOf('good', 60)) await run(queue.request('good', { jobId }));
  expect(await run(queue.getJob('good0'))).toBeUndefined();
  expect(await run(queue.countJobs())).toMatchObject({ failed: 10 });
});

test('a queue is rejected before it loses a failed tracked job', async () => {
  const { queue, run, work, wait } = await setUp(20_000);
  work(() => Promise.reject(new Error('no')), { attempts: 1 });
  const { count } = await untilRejected((jobId) => run(queue.add(1, { jobId })).then(() => wait(200)));
  expect(await run(queue.countJobs())).toMatchObject({ failed: count });
});

test('an owner that loads more than its limit deletes nothing, and workers go on', async () => {
  const { open, restart, wait } = await setUp();
  const [mail, video] = [open('mail'), open('video')];
  for (const id of idsOf('done', 10)) await mail.runJob(id, 'completed', TEXT);
  for (const id of idsOf('failed', 10)) await video.runJob(id, 'failed', TEXT);
  await video.add(idsOf('job', 60), TEXT);
  await restart(BYTES_MAX / 4);
  await expect(video.add(['x'])).rejects.toMatchObject(FULL);
  await expect(mail.add(['x'])).rejects.toMatchObject(FULL);
  await video.finish((await video.claim()) as string, 'failed');
  await wait(3_000);
  expect(await mail.statesOf(idsOf('done', 10))).toEqual(all('completed', 10));
  expect(await video.statesOf([...idsOf('failed', 10), 'job0'])).toEqual(all('failed', 11));
});

test('a queue that never removes completed jobs keeps working, also beside an idle one and after restarts', async () => {
  const { open, restart } = await setUp();
  const [idle, busy] = [open('idle'), open('busy')];
  for (const id of idsOf('done', 150)) await idle.runJob(id, 'completed', TEXT);
  for (const id of idsOf('failed', 40)) await idle.runJob(id, 'failed', TEXT);
  const before = await idle.statesOf(idsOf('done', 150));
  expect([before[0], before[149]]).toEqual([null, 'completed']);
  for (const prefix of ['a', 'b', 'c', 'd']) {
    for (const id of idsOf(prefix, 60)) await busy.runJob(id, 'completed', TEXT);
    await restart(BYTES_MAX);
  }
  expect(await idle.statesOf(idsOf('done', 150))).toEqual(before);
});

test('a queue keeps working beside an idle one after a failover, although each had filled a node', async () => {
  const { open, restart } = await setUp(4 * BYTES_MAX);
  const [idle, busy] = [open('idle'), open('busy')];
  for (const id of idsOf('done', 16)) await idle.runJob(id, 'completed', TEXT.repeat(5));
  for (const id of idsOf('done', 15)) await busy.runJob(id, 'completed', TEXT.repeat(5));
  await restart(BYTES_MAX);
  for (const id of idsOf('new', 15)) await busy.runJob(id, 'completed', TEXT.repeat(5));
  expect(await idle.statesOf(idsOf('done', 16))).toEqual(all('completed', 16));
});

test('the total has a bound, however many small queues add', async () => {
  const { open } = await setUp();
  let accepted = 0;
  for (const name of idsOf('queue', 6)) {
    const queue = open(name);
    accepted += (await untilRejected((id) => queue.add([id], TEXT))).count;
  }
  expect(accepted * TEXT.length).toBeLessThan(1.15 * BYTES_MAX);
});

test('a text with a character above U+00FF is charged two bytes per character', async () => {
  const mail = (await setUp()).open('mail');
  const { count } = await untilRejected((id) => mail.add([id], `’${TEXT}`));
  expect(count).toBeLessThan(BYTES_MAX / (2 * TEXT.length));
});
