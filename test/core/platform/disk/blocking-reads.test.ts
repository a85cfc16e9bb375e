import { expect, test } from 'vitest';
import { BlockingReads } from '../../../../src/core/platform/disk/blocking-reads.ts';

const HIT_MS = 0.002;
/** The time between two reads. */
const WORK_MS = 0.01;

/** Makes reads whose duration `msOf` decides, and returns the number that blocked and the share of time that they took. */
function simulate(count: number, msOf: (index: number) => number, countsBlocks = true) {
  const state = { nowMs: 0, blocks: 0, blockedMs: 0, reads: 0 };
  const reads = new BlockingReads({
    nowMs: () => state.nowMs,
    diskBlocks: () => state.blocks,
    read(_, buffer, index) {
      const ms = msOf(index);
      state.nowMs += ms;
      state.blockedMs += ms;
      if (ms > HIT_MS && countsBlocks) state.blocks += 8;
      return buffer.length;
    },
  });
  const buffer = new Uint8Array(100);
  for (let index = 0; index < count; index++, state.nowMs += WORK_MS)
    if (reads.tryRead(0, buffer, index) > 0) state.reads++;
  return { reads: state.reads, blockedShare: state.blockedMs / state.nowMs };
}

test('occasional cache misses send no read to the thread pool', () => {
  expect(simulate(10_000, (index) => (index % 200 === 0 ? 0.3 : HIT_MS)).reads).toBe(10_000);
});

test('reads stay synchronous while their misses cost less than the thread pool would', () => {
  expect(simulate(10_000, (index) => (index % 5 === 0 ? 0.1 : HIT_MS)).reads).toBe(10_000);
});

test('preemption does not count as a cache miss', () => {
  expect(simulate(10_000, (index) => (index % 200 === 0 ? 8 : HIT_MS), false).reads).toBe(10_000);
});

test.each([
  [0.2, true],
  [10, true],
  [10, false],
])(
  'misses of %d ms block for at most a quarter of the time (the kernel counts them: %s)',
  (missMs, countsBlocks) => {
    expect(simulate(100_000, () => missMs, countsBlocks).blockedShare).toBeLessThan(0.25);
    expect(simulate(100, () => missMs, countsBlocks).reads).toBeLessThanOrEqual(Math.max(2, 2 / missMs));
  },
);

test('reads block again once the data is cached', () => {
  expect(simulate(10_000, (index) => (index < 1000 ? 0.2 : HIT_MS)).reads).toBeGreaterThan(8900);
});
