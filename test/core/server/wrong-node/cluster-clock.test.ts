import { expect, test } from 'vitest';
import { mayStartDelay } from '../../../../src/core/platform/time/job-time.ts';
import { ClusterClock } from '../../../../src/core/server/time/cluster-clock.ts';
import { DAY_MS } from './scene.ts';

const TRUE_MS = Date.UTC(2027, 0, 1);

/** A node whose clock is `errorMs` ahead. `read` gives it the errors of the other clocks that it can read. */
function node({ errorMs = 0, size = 3, storedMs = undefined as number | undefined } = {}) {
  const machine = { errorMs, nowMs: 0 };
  const clock = new ClusterClock(
    { wallMs: () => TRUE_MS + machine.nowMs + machine.errorMs, monotonicMs: () => machine.nowMs },
    storedMs,
  );
  return {
    machine,
    clock,
    read: (...errorsMs: number[]) =>
      clock.update({ size, includesSelf: true, offsetsMs: errorsMs.map((ms) => TRUE_MS + ms) }),
    view: () => ({ errorMs: clock.wallMs() - TRUE_MS - machine.nowMs, state: clock.state }),
  };
}

test.each([8 * DAY_MS, -TRUE_MS, 6_000])(
  'one clock that is %i ms ahead is outvoted, whoever has it',
  (errorMs) => {
    const wrong = node({ errorMs });
    expect(wrong.clock.isAgreed).toBe(false);
    wrong.read(0, 0);
    expect(wrong.view()).toEqual({ errorMs: 0, state: 'agreed' });
    expect(wrong.clock.skewMs).toBe(errorMs);
    wrong.machine.errorMs = 0;
    expect(wrong.clock.skewMs).toBe(0);

    const right = node();
    right.read(errorMs, 0);
    expect(right.view()).toEqual({ errorMs: 0, state: 'agreed' });
  },
);

test('a node with a wrong clock keeps the error of the readings that set its time', () => {
  const { machine, clock } = node({ errorMs: DAY_MS });
  const read = (errorMs: number, ...offsetsMs: number[]) =>
    clock.update({ size: 3, includesSelf: true, offsetsMs: offsetsMs.map((ms) => TRUE_MS + ms), errorMs });
  read(600, 500, 0);
  expect(clock.readingErrorMs).toBe(600);
  // One precise reading supports the time that is 500 ms ahead, but cannot correct it.
  read(1, 0);
  expect([clock.wallMs() - TRUE_MS, clock.readingErrorMs]).toEqual([500, 600]);
  read(1, 0, 0);
  expect([clock.wallMs() - TRUE_MS, clock.readingErrorMs]).toEqual([0, 1]);
  machine.errorMs = 0;
  expect(clock.readingErrorMs).toBe(0);
});

test('of two clocks that disagree, only the later one makes jobs follow a reading', () => {
  const errorOf = (ownMs: number, otherMs: number) => {
    const { clock } = node({ errorMs: ownMs });
    clock.update({ size: 3, includesSelf: true, offsetsMs: [TRUE_MS + otherMs], errorMs: 600 });
    return clock.readingErrorMs;
  };
  expect([errorOf(DAY_MS, 0), errorOf(0, DAY_MS)]).toEqual([600, 0]);
});

test('a jump of the own clock never shows, even while the other nodes are unreachable', () => {
  const { machine, read, view } = node();
  read(0, 0);
  machine.errorMs = 365 * DAY_MS;
  for (const others of [[0, 0], [0], []]) {
    expect(view()).toEqual({ errorMs: 0, state: 'agreed' });
    machine.nowMs += DAY_MS;
    read(...others);
  }
  expect(view()).toEqual({ errorMs: 0, state: 'agreed' });
});

test('two clocks that are far apart agree on nothing, and jobs follow the earlier one', () => {
  const { clock, read } = node({ errorMs: DAY_MS });
  read(0);
  expect([clock.state, clock.unconfirmedMs]).toEqual(['unknown', DAY_MS]);
  read(0, 0);
  expect([clock.state, clock.unconfirmedMs]).toEqual(['agreed', 0]);
});

test('three clocks that have drifted apart agree on their median', () => {
  const { read, view } = node();
  read(120_000, 500_000);
  expect(view()).toEqual({ errorMs: 120_000, state: 'agreed' });
});

test.each([8 * DAY_MS, -8 * DAY_MS])(
  'a single node ignores a jump of %i ms that is corrected in time',
  (jumpMs) => {
    const { machine, read, view } = node({ size: 1 });
    read();
    machine.nowMs += DAY_MS;
    machine.errorMs = jumpMs;
    expect(view()).toEqual({ errorMs: Math.max(0, jumpMs), state: 'jumped' });
    machine.nowMs += jumpMs > 0 ? 599_000 : 89_000;
    expect(view().state).toBe('jumped');
    machine.errorMs = 0;
    expect(view()).toEqual({ errorMs: 0, state: 'agreed' });
  },
);

test.each([
  [60_000, 10_000],
  [DAY_MS, 86_400],
  [365 * DAY_MS, 600_000],
])('a single node accepts a jump of %i ms after %i ms', (jumpMs, afterMs) => {
  const { machine, clock, read, view } = node({ size: 1 });
  read();
  machine.errorMs = jumpMs;
  expect(clock.unconfirmedMs).toBe(jumpMs);
  machine.nowMs += afterMs - 1;
  expect(clock.isAgreed).toBe(false);
  machine.nowMs += 1;
  expect(view()).toEqual({ errorMs: jumpMs, state: 'agreed' });
});

test('a single node that has started with a wrong clock follows the correction soon', () => {
  const { machine, read, view } = node({ size: 1, errorMs: 365 * DAY_MS });
  read();
  machine.nowMs += 20_000;
  machine.errorMs = 0;
  expect(view().state).toBe('jumped');
  machine.nowMs += 20_000;
  expect(view()).toEqual({ errorMs: 0, state: 'agreed' });
});

test('a single node that was off for a week runs its jobs at once, and expires data after ten minutes', () => {
  const { machine, clock, read, view } = node({ size: 1, storedMs: TRUE_MS - 7 * DAY_MS });
  read();
  expect([view(), clock.unconfirmedMs]).toEqual([{ errorMs: 0, state: 'jumped' }, 0]);
  machine.nowMs += 600_000;
  expect(view()).toEqual({ errorMs: 0, state: 'agreed' });
});

test('a single node that boots in 1970 continues from its stored time', () => {
  const { read, view } = node({ size: 1, errorMs: -TRUE_MS, storedMs: TRUE_MS - 1_000 });
  read();
  expect(view()).toEqual({ errorMs: -1_000, state: 'jumped' });
});

test('jobs wait for a jump for at most 90 seconds, as after the sleep of a laptop', () => {
  const { machine, clock, read } = node({ size: 1 });
  read();
  machine.errorMs = 3 * DAY_MS;
  expect(clock.unconfirmedMs).toBe(3 * DAY_MS);
  machine.nowMs += 90_000;
  expect([clock.unconfirmedMs, clock.isAgreed]).toEqual([0, false]);
});

test('jobs do not follow a stored time that is ahead of the clock', () => {
  const { clock, read } = node({ size: 1, storedMs: TRUE_MS + 8 * DAY_MS });
  read();
  expect(clock.wallMs() - clock.unconfirmedMs).toBe(TRUE_MS);
});

test('of two clocks that are far apart, the slow one dates nothing and starts no delay', () => {
  const { machine, clock, read, view } = node({ errorMs: -30 * DAY_MS });
  read(0);
  machine.nowMs += 60_000;
  expect(view()).toEqual({ errorMs: 0, state: 'unknown' });
  expect(mayStartDelay(clock)).toBe(false);
  read();
  expect(clock.isGuessed).toBe(true);
});

test('two clocks that are far apart delay requests for only ten seconds', () => {
  const { machine, clock, read } = node();
  read(DAY_MS);
  expect(clock.isGuessed).toBe(true);
  machine.nowMs += 10_000;
  expect([clock.isGuessed, clock.isAgreed]).toEqual([false, false]);
});
