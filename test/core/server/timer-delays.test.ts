import { expect, test } from 'vitest';
import { TimerDelays } from '../../../src/core/server/health/timer-delays.ts';

/** Fires a one-second timer with each delay in turn. */
function after(...delaysMs: number[]) {
  let nowMs = 0;
  const delays = new TimerDelays({ monotonicMs: () => nowMs });
  for (const delayMs of delaysMs) {
    delays.onSet(1000);
    nowMs += 1000 + delayMs;
    delays.onFired();
  }
  delays.onSet(1000);
  const { isStarved, isContended } = delays;
  return { isStarved, isContended };
}

const punctual = (count: number) => Array(count).fill(1);

test('one short delay says nothing, but two within ten seconds show contention', () => {
  expect(after(1, 80, 1)).toEqual({ isStarved: false, isContended: false });
  expect(after(30, ...punctual(7), 30)).toEqual({ isStarved: false, isContended: true });
  expect(after(30, ...punctual(10), 30)).toEqual({ isStarved: false, isContended: false });
});

test('one long delay counts for five seconds', () => {
  expect(after(400, ...punctual(4))).toEqual({ isStarved: true, isContended: true });
  expect(after(400, ...punctual(5))).toEqual({ isStarved: false, isContended: false });
});
