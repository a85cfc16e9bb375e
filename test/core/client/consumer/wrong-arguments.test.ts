/** JavaScript has no compiler to reject a callback or a single object in place of a list. */

import { expect, test, vi } from 'vitest';
import { IN, scene } from './scene.ts';

async function polled() {
  const sim = await scene(3);
  const app = sim.app('app', { autoCommit: false });
  app.consumer.subscribe('in');
  expect(await sim.run(app.consumer.poll(10_000))).toHaveLength(3);
  const untyped = app.consumer as unknown as Record<string, (...args: unknown[]) => unknown>;
  const call = async (method: string, ...args: unknown[]) => await untyped[method]?.(...args);
  return { ...sim, ...app, call };
}

test('commitAsync(callback) commits the positions, and calls back', async () => {
  const { call, wait, committed, messages } = await polled();
  const callback = vi.fn();
  await call('commitAsync', callback);
  await wait(1_000);
  expect([await committed(), callback.mock.calls, messages()]).toEqual([3, [[undefined]], []]);
});

test('a method that expects a list of partitions or offsets rejects anything else', async () => {
  const { call, run, committed } = await polled();
  const seeks = ['seekToBeginning', 'seekToEnd', 'seekToCommitted'];
  for (const wrong of [() => {}, { ...IN, offset: 1 }, { timeoutMs: 100 }, 5, 'in']) {
    const calls: [string, ...unknown[]][] = [
      ...[...seeks, 'commitSync', 'committed', 'offsetsForTimes'].map((name): [string, unknown] => [
        name,
        wrong,
      ]),
      ['seekToTimestamp', 0, wrong],
      ['commitAsync', wrong, () => {}],
    ];
    if (typeof wrong !== 'string') calls.push(['assign', wrong]);
    for (const [method, ...args] of calls)
      await expect(run(call(method, ...args)), method).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
        message: expect.stringMatching(`^${method}: expected an array`),
      });
  }
  await expect(call('commitAsync', undefined, { timeoutMs: 1 })).rejects.toThrow(
    /callback must be a function/,
  );
  expect(await committed()).toBeUndefined();
});

test('a seek still accepts a Set, and null for all partitions', async () => {
  const { call, run, consumer } = await polled();
  await call('seekToBeginning', new Set([IN]));
  expect(await run(consumer.position(IN))).toBe(0);
  await call('seekToEnd', null);
  expect(await run(consumer.position(IN))).toBe(3);
});

test.each([['commitSync', undefined], ['committed', [IN]], ['unsubscribe'], ['close']])(
  '%s warns that it never calls a callback',
  async (method, ...args) => {
    const { call, run, messages } = await polled();
    await run(call(method, ...args, () => {}));
    expect(messages()).toEqual([expect.stringContaining('callback is never called')]);
  },
);
