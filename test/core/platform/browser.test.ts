import { expect, test } from 'vitest';
import { browserClock, browserRandom, browserTimers } from '../../../src/core/platform/browser.ts';

test('soon() callbacks run asynchronously and in order, and a cleared timer never runs', async () => {
  const seen: string[] = [];
  const done = new Promise<void>((resolve) => browserTimers.set(20, resolve));
  const cleared = browserTimers.set(1, () => seen.push('cleared'));
  browserTimers.clear(cleared);
  browserTimers.soon(() => seen.push('first'));
  const third = new Promise((resolve) =>
    browserTimers.soon(() => {
      seen.push('second');
      browserTimers.soon(() => resolve(seen.push('third')));
    }),
  );
  expect(seen).toEqual([]);
  await Promise.all([done, third]);
  expect(seen).toEqual(['first', 'second', 'third']);
});

test('the clocks advance and random values differ', () => {
  const before = browserClock.monotonicMs();
  expect(browserClock.wallMs()).toBeGreaterThan(1.6e12);
  expect(browserClock.monotonicMs()).toBeGreaterThanOrEqual(before);
  expect(browserRandom.bytes(16)).not.toEqual(browserRandom.bytes(16));
  expect(browserRandom.float()).not.toBe(browserRandom.float());
});
