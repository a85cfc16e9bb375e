import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Timer } from '../../../../src/core/platform/ports.ts';
import { SharedTimers } from '../../../../src/core/platform/time/shared-timers.ts';

/** Exact virtual time, which counts the underlying timers. */
function start() {
  const pending = new Set<{ readonly atMs: number; readonly fn: () => void; readonly timer: null }>();
  const state = { nowMs: 0, timersSet: 0 };
  const shared = new SharedTimers(
    { monotonicMs: () => state.nowMs, wallMs: () => state.nowMs },
    {
      set(delayMs, fn) {
        const timer = { atMs: state.nowMs + delayMs, fn, timer: null };
        state.timersSet++;
        pending.add(timer);
        return timer;
      },
      clear: (timer) => void pending.delete(timer as never),
      soon: (fn) => fn(),
    },
  );
  const advance = (durationMs: number) => {
    for (let step = 0; step < durationMs; step++) {
      state.nowMs++;
      for (const timer of pending) if (timer.atMs <= state.nowMs && pending.delete(timer)) timer.fn();
    }
  };
  return { shared, state, pending, advance };
}

test('each timer fires once and on time, unless it was cleared', async () => {
  const step = fc.tuple(fc.integer({ min: 1, max: 60 }), fc.option(fc.nat(), { freq: 2 }), fc.nat(2));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
      const { shared, state, advance } = start();
      const all: { readonly timer: Timer; readonly fired: number[]; expected: number[] }[] = [];
      for (const [delayMs, cleared, pauseMs] of steps) {
        const fired: number[] = [];
        const timer = shared.set(delayMs, () => fired.push(state.nowMs));
        all.push({ timer, fired, expected: [state.nowMs + delayMs] });
        const victim = cleared === null ? undefined : all[cleared % all.length];
        if (victim) {
          shared.clear(victim.timer);
          victim.expected = victim.expected.filter((atMs) => atMs <= state.nowMs);
        }
        advance(pauseMs);
      }
      advance(60);
      expect(all.map(({ fired }) => fired)).toEqual(all.map(({ expected }) => expected));
    }),
  );
});

test('polls that end early share one timer', () => {
  const { shared, state, advance } = start();
  for (let poll = 0; poll < 400; poll++) {
    const timer = shared.set(500, () => expect.unreachable());
    advance(1);
    shared.clear(timer);
  }
  expect(state.timersSet).toBe(1);
});

test('a callback can clear another timer that is due', () => {
  const { shared, advance } = start();
  let fired = 0;
  const timers: Timer[] = [0, 1].map((own) =>
    shared.set(5, () => {
      fired++;
      shared.clear(timers[1 - own] as Timer);
    }),
  );
  advance(5);
  expect(fired).toBe(1);
});

test('after closing, no underlying timer outlives the last pending one', () => {
  const { shared, pending } = start();
  shared.clear(shared.set(500, () => {}));
  shared.close();
  expect(pending.size).toBe(0);
  const late = shared.set(500, () => {});
  expect(pending.size).toBe(1);
  shared.clear(late);
  expect(pending.size).toBe(0);
});
