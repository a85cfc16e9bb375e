import { getEventListeners } from 'node:events';
import { expect, test, vi } from 'vitest';
import { InvariantError } from '../../../../src/core/platform/assert.ts';
import { atMost, backoffMs, retry, sleep } from '../../../../src/core/platform/time/retry.ts';
import { FakeTime } from '../../cluster/coordinator/support/fakes.ts';

test('sleep resolves after the delay, and leaves no listener on its signal', async () => {
  const time = new FakeTime();
  const { signal } = new AbortController();
  const woke = vi.fn();
  void sleep(time, 100, signal).then(woke);
  await time.pass(99);
  expect(woke).not.toHaveBeenCalled();
  await time.pass(1);
  expect(woke).toHaveBeenCalled();
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

test('an abort ends a sleep and clears its timer, and a later sleep sets none', async () => {
  const time = new FakeTime();
  const [set, clear] = [vi.spyOn(time, 'set'), vi.spyOn(time, 'clear')];
  const stopping = new AbortController();
  const sleeping = sleep(time, 100, stopping.signal);
  stopping.abort();
  await sleeping;
  await sleep(time, 100, stopping.signal);
  expect(set).toHaveBeenCalledOnce();
  expect(clear).toHaveBeenCalledExactlyOnceWith(set.mock.results[0]?.value);
});

test('atMost resolves at the timeout, or settles earlier with the work and clears its timer', async () => {
  const time = new FakeTime();
  const clear = vi.spyOn(time, 'clear');
  await expect(atMost(time, 100, Promise.reject(new Error('failed')))).rejects.toThrow('failed');
  expect(clear).toHaveBeenCalledOnce();
  const endedAtMs = atMost(time, 100, new Promise(() => {})).then(() => time.nowMs);
  await time.pass(500);
  expect(await endedAtMs).toBe(1100);
});

test('the backoff doubles from the minimum to the maximum', () => {
  const delays = [0, 1, 2, 3, 4, 5, 5000].map((failures) => backoffMs(failures, 100, 1000));
  expect(delays).toEqual([100, 100, 200, 400, 800, 1000, 1000]);
  expect(backoffMs(1, 5000, 1000)).toBe(1000);
  expect(backoffMs(5000, 0, 1000)).toBe(0);
});

test('retry waits for the returned delay after each failure, and returns the first result', async () => {
  const time = new FakeTime();
  const startedAtMs: number[] = [];
  const result = retry(
    time,
    async (failures) => {
      startedAtMs.push(time.nowMs);
      if (failures < 3) throw new Error('unavailable');
      return 'done';
    },
    (_, failures) => backoffMs(failures, 10, 1000),
  );
  await time.pass(1000);
  expect(await result).toBe('done');
  expect(startedAtMs).toEqual([1000, 1010, 1030, 1070]);
});

test('retry gives up with the error that the callback throws, also after an abort', async () => {
  const stopping = new AbortController();
  const result = retry(
    new FakeTime(),
    (failures) => Promise.reject(new Error(`attempt ${failures}`)),
    (error, failures) => {
      if (failures === 2) throw error;
      return 60_000;
    },
    stopping.signal,
  );
  stopping.abort();
  await expect(result).rejects.toThrow('attempt 1');
});

test('retry never repeats an attempt that violated an invariant', async () => {
  const error = new InvariantError('invariant violated');
  const onFailure = vi.fn(() => 0);
  await expect(retry(new FakeTime(), () => Promise.reject(error), onFailure)).rejects.toBe(error);
  expect(onFailure).not.toHaveBeenCalled();
});
