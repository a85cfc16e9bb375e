import { expect, test } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { range, simulatedQueue } from './simulated-queue.ts';

const MINUTE_MS = 60_000;
const VALUE = 'x'.repeat(50_000);

async function measuredQueue() {
  const sim = await simulatedQueue();
  const node = sim.cluster.member(1).node;
  const logOf = (topic: string) => node?.logs.get(node.store.image.topicIds.get(topic) ?? '', 0);
  const compactions = () => sim.world.log.filter(({ message }) => message === 'Compacted a log').length;
  return { ...sim, compactions, bytesOf: (topic: string) => logOf(topic)?.sizeBytes };
}

test('the values of jobs that were delayed past a compaction leave the delay topic', async () => {
  const { queue, run, wait, bytesOf } = await measuredQueue();
  await run(queue.addMany(range(20).map(() => ({ value: VALUE, delayMs: 4 * MINUTE_MS }))));
  await wait(4 * MINUTE_MS);
  expect(bytesOf('jobs.delayed')).toBeGreaterThan(1_000_000);
  await wait(4 * MINUTE_MS);
  expect(bytesOf('jobs.delayed')).toBeLessThan(10_000);
});

test('a few large values leave a delay topic that keeps many small ones', async () => {
  const { queue, run, wait, bytesOf } = await measuredQueue();
  await run(queue.addMany(range(200).map((value) => ({ value, delayMs: 100 * MINUTE_MS }))));
  await run(queue.addMany(range(20).map(() => ({ value: VALUE, delayMs: 4 * MINUTE_MS }))));
  await wait(8 * MINUTE_MS);
  expect(bytesOf('jobs.delayed')).toBeLessThan(50_000);
});

test('the values of tracked jobs leave the status topic after their status has expired', async () => {
  const { queue, work, run, wait, until, bytesOf } = await measuredQueue();
  await run(queue.addMany(range(20).map((n) => ({ value: VALUE, jobId: `${n}` }))));
  const { worker, completed } = work(undefined, { statusRetentionMs: 4 * MINUTE_MS });
  await until(() => completed.length === 20);
  await run(worker.close());
  expect(bytesOf('jobs.status')).toBeGreaterThan(1_000_000);
  await wait(8 * MINUTE_MS);
  expect(bytesOf('jobs.status')).toBeLessThan(20_000);
});

test('a small status topic and an unchanged delay topic are not compacted again', async () => {
  const { queue, run, wait, compactions } = await measuredQueue();
  await run(queue.add(1, { jobId: 'a' }));
  await run(queue.addMany(range(20).map(() => ({ value: VALUE, delayMs: 100 * MINUTE_MS }))));
  await wait(8 * MINUTE_MS);
  expect(compactions()).toBe(1);
});

test('dead letters expire one by one, and those that remain are counted, listed and redriven', async () => {
  const { queue, client, world, add, work, run, wait, deadLetters, bytesOf } = await measuredQueue();
  const values = async () => (await deadLetters()).map(({ value }) => value);
  const { worker } = work(() => Promise.reject(new UnrecoverableError('no')), {
    deadLetterRetentionMs: 3 * MINUTE_MS,
  });
  await add('a', 'b', 'c');
  await wait(2 * MINUTE_MS);
  await add('d', 'e', 'f');
  await run(
    queue.deadLetters.purge((await deadLetters()).filter(({ value }) => value === 'b' || value === 'e')),
  );
  await run(worker.close());
  await wait(2.2 * MINUTE_MS);
  expect(await values()).toEqual(['d', 'f']);
  expect(await run(queue.describe())).toMatchObject({ dead: 2, problems: [] });
  expect(await run(queue.deadLetters.redrive((await deadLetters()).slice(1)))).toEqual({
    count: 1,
    skipped: 0,
  });
  expect(await run(queue.describe())).toMatchObject({ dead: 1, waiting: 1 });
  await wait(3 * MINUTE_MS);
  expect([await values(), bytesOf('dlq.jobs')]).toEqual([[], 0]);
  expect(await run(queue.describe())).toMatchObject({ dead: 0 });
  expect(world.log.filter(({ message }) => message.startsWith('Retention will'))).toEqual([]);
  const retention = async () =>
    (await run(client.admin().describeConfigs({ topic: 'dlq.jobs' }))).find(
      ({ name }) => name === 'retention.ms',
    )?.value;
  await run(queue.configure());
  expect(await retention()).toBe('180000');
  await run(queue.configure({ deadLetterRetentionMs: null }));
  expect(await retention()).toBe('-1');
});

test('dead letters are selected by their age', async () => {
  const { queue, add, work, run, wait, deadLetters } = await measuredQueue();
  const { worker } = work(() => Promise.reject(new UnrecoverableError('no')));
  for (const value of ['a', 'b', 'c']) {
    await add(value);
    await wait(10_000);
  }
  await run(worker.close());
  const { letters } = await run(queue.deadLetters.list({ olderThanMs: 15_000 }));
  expect(letters.map(({ value }) => value)).toEqual(['a', 'b']);
  expect(await run(queue.deadLetters.purge({ olderThanMs: 25_000 }))).toMatchObject({ count: 1 });
  expect(await run(queue.deadLetters.redrive({ olderThanMs: 15_000 }))).toMatchObject({ count: 1 });
  for (const olderThanMs of [-1, Number.NaN, null, '1'])
    await expect(run(queue.deadLetters.purge({ olderThanMs } as never))).rejects.toThrow(
      'olderThanMs must be',
    );
  expect((await deadLetters()).map(({ value }) => value)).toEqual(['c']);
});
