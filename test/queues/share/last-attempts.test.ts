import { expect, test } from 'vitest';
import { TURN_WAIT_MS_MAX, TurnWait } from '../../../src/queues/share/last-attempts.ts';

test('last attempts stop waiting while the retries of other leaders do not end', () => {
  const wait = new TurnWait();
  const at = (bounds: number, isPreceded = true) => wait.mustWait(isPreceded, bounds * TURN_WAIT_MS_MAX);
  expect([at(0), at(0.9), at(1), at(1.9)]).toEqual([true, true, false, false]);
  // The bound starts again after a turn, and after a time without last attempts.
  expect([at(2, false), at(2.1), at(3), at(3.2), at(5)]).toEqual([false, true, true, false, true]);
});
