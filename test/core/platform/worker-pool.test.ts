import { expect, test } from 'vitest';
import { sleep } from '../../../src/core/platform/time/retry.ts';
import { forEachConcurrently } from '../../../src/core/platform/worker-pool.ts';
import { FakeTime } from '../cluster/coordinator/support/fakes.ts';

test('an item starts as soon as a worker is free', async () => {
  const time = new FakeTime();
  const startedAtMs: number[] = [];
  const endedAtMs = forEachConcurrently([30, 10, 10, 50], 2, (delayMs) => {
    startedAtMs.push(time.nowMs);
    return sleep(time, delayMs);
  }).then(() => time.nowMs);
  await time.pass(100);
  expect(startedAtMs).toEqual([1000, 1000, 1010, 1020]);
  expect(await endedAtMs).toBe(1070);
});

test('after a failure no item starts, and the first error is thrown once the running items have ended', async () => {
  const time = new FakeTime();
  const started: number[] = [];
  const outcome = forEachConcurrently([30, 10, 20, 40], 3, async (delayMs) => {
    started.push(delayMs);
    await sleep(time, delayMs);
    if (delayMs !== 20) throw new Error(`item ${delayMs}`);
  }).catch((error: Error) => `${error.message} at ${time.nowMs}`);
  await time.pass(100);
  expect(started).toEqual([30, 10, 20]);
  expect(await outcome).toBe('item 10 at 1030');
});

test('onFailure can interrupt the running items, whose errors do not hide the first', async () => {
  const stopping = new AbortController();
  const work = async (item: string) => {
    if (item === 'slow') await sleep(new FakeTime(), 1000, stopping.signal);
    throw new Error(item);
  };
  await expect(forEachConcurrently(['slow', 'bad'], 2, work, () => stopping.abort())).rejects.toThrow('bad');
});
