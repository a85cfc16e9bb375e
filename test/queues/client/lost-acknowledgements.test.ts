/** The outcome of a tracked job takes effect even if its worker dies between the report and the acknowledgement. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type JobHandler, UnrecoverableError } from '../../../src/client/index.ts';
import { Delivery } from '../../../src/queues/client/share/delivery.ts';
import { Relay } from '../../../src/queues/jobs/relay.ts';
import { simulatedQueue } from './simulated-queue.ts';

const BACKOFF = { attempts: 3, backoff: { type: 'fixed', delayMs: 120_000, jitter: 0 } } as const;
const retry = () => Promise.reject(new Error('later'));
const giveUp = () => Promise.reject(new UnrecoverableError('no'));

async function afterCrash(handler: JobHandler, options = {}, orderBy: 'none' | 'key' = 'none') {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.configure({ orderBy }));
  await sim.run(sim.queue.add('a', { jobId: 'one', key: 'k', ...options }));
  const acknowledge = vi.spyOn(Delivery.prototype, 'acknowledge').mockImplementationOnce(() => {});
  onTestFinished(() => acknowledge.mockRestore());
  const { machine } = sim.work(handler);
  await sim.until(() => acknowledge.mock.calls.length > 0);
  machine.processCrash();
  return sim;
}

describe.each(['none', 'key'] as const)('with orderBy %s', (orderBy) => {
  test('a job keeps its own backoff, its attempts and its place', async () => {
    const { queue, run, work, wait } = await afterCrash(retry, BACKOFF, orderBy);
    await run(queue.add('b', { key: 'k' }));
    const { started } = work();
    await wait(115_000);
    expect(started).toEqual(orderBy === 'key' ? [] : ['b#1']);
    await wait(10_000);
    expect(started).toEqual(orderBy === 'key' ? ['a#2', 'b#1'] : ['b#1', 'a#2']);
  });

  test('a job stays postponed until it is promoted', async () => {
    const { queue, run, work, wait, until } = await afterCrash(
      (_, { postpone }) => postpone(3_600_000),
      {},
      orderBy,
    );
    const { started } = work();
    await wait(60_000);
    expect(started).toEqual([]);
    expect(await run(queue.promote('one'))).toBe(true);
    await until(() => started.length === 1);
  });

  test('a failed job becomes one dead letter without a worker', async () => {
    const { queue, run, work, wait, deadLetters } = await afterCrash(giveUp, {}, orderBy);
    await wait(60_000);
    expect(await deadLetters()).toMatchObject([
      { value: 'a', error: expect.stringContaining('no'), attempts: 1 },
    ]);
    const { started } = work();
    await wait(10_000);
    expect(await deadLetters()).toHaveLength(1);
    await run(queue.retry('one'));
    await wait(5_000);
    expect(started).toEqual(['a#1']);
  });
});

test('a promotion in key order can be repeated if its request to the share partition is lost', async () => {
  const { queue, run, work, wait, until } = await afterCrash(
    (_, { postpone }) => postpone(3_600_000),
    {},
    'key',
  );
  const { started } = work();
  await wait(60_000);
  const withdraw = vi.spyOn(Relay.prototype, 'withdraw').mockResolvedValueOnce(true);
  onTestFinished(() => withdraw.mockRestore());
  await run(queue.promote('one'));
  await wait(5_000);
  expect([[...started], await run(queue.promote('one'))]).toEqual([[], true]);
  await until(() => started.length === 1);
});

test("a dead letter counts the queue's last attempt, although its lock was lost", async () => {
  const { queue, run, work, wait, until, deadLetters } = await simulatedQueue();
  await run(queue.add('a', { jobId: 'one' }));
  const acknowledge = vi.spyOn(Delivery.prototype, 'acknowledge');
  onTestFinished(() => acknowledge.mockRestore());
  const { machine, started } = work(({ attempt }) => {
    if (attempt === 5) acknowledge.mockImplementationOnce(() => {});
    return retry();
  });
  await until(() => started.length === 5, 60_000);
  await wait(500);
  machine.processCrash();
  await wait(60_000);
  expect(await deadLetters()).toMatchObject([{ attempts: 5 }]);
});

test("a failed job does not affect the job at its ticket's position in a new topic", async () => {
  const { client, queue, run, work, wait, until, deadLetters } = await afterCrash(giveUp);
  await run(client.admin().deleteTopics(['jobs']));
  await run(queue.configure({ orderBy: 'none' }));
  const idle = work();
  await wait(5_000);
  await run(idle.worker.close());
  await run(queue.add('b', { jobId: 'two', key: 'k' }));
  await wait(60_000);
  expect(await deadLetters()).toEqual([]);
  const { completed } = work();
  await until(() => completed.length === 1);
});
