import { expect, test } from 'vitest';
import { COPIES_MAX, CopyThrottle } from '../../../../src/core/storage/replication/copy-throttle.ts';

test('the next fetch is delayed until the copied bytes are within the rate limit', () => {
  const throttle = new CopyThrottle(() => 1000);
  expect(throttle.waitMs(0)).toBe(0);
  throttle.copied(500, 0);
  throttle.copied(500, 0);
  expect(throttle.waitMs(900)).toBe(100);
  expect(throttle.waitMs(1000)).toBe(0);
});

test('quota accumulates during a fetch, but not throughout a long pause', () => {
  const throttle = new CopyThrottle(() => 1000);
  let nowMs = 0;
  for (let copy = 0; copy < 10; copy++) {
    nowMs += throttle.waitMs(nowMs) + 100;
    throttle.copied(500, nowMs);
  }
  // Ten copies of half a second each, plus the latency of the first one.
  expect(nowMs + throttle.waitMs(nowMs)).toBeCloseTo(5000, -2);
  throttle.copied(1000, 60_000);
  expect(throttle.waitMs(60_000)).toBe(500);
});

test('a new rate limit applies immediately', () => {
  let rate = 1;
  const throttle = new CopyThrottle(() => rate);
  throttle.copied(1_000_000, 0);
  expect(throttle.waitMs(0)).toBe(1_000_000_000);
  rate = 1_000_000;
  expect(throttle.waitMs(0)).toBe(1000);
  rate = Number.POSITIVE_INFINITY;
  expect(throttle.waitMs(0)).toBe(0);
});

test('concurrent copies are limited, and a finished copy frees its slot', () => {
  const throttle = new CopyThrottle(() => Number.POSITIVE_INFINITY);
  const partitions = Array.from({ length: COPIES_MAX + 1 }, (_, partition) => ({ partition }));
  for (const each of partitions) if (throttle.hasSlot(each)) throttle.begin(each);
  const begun = () => partitions.filter((each) => throttle.hasSlot(each)).length;
  expect([throttle.count, begun()]).toEqual([COPIES_MAX, COPIES_MAX]);
  throttle.end(partitions[3] ?? expect.fail());
  expect(throttle.hasSlot(partitions[COPIES_MAX] ?? expect.fail())).toBe(true);
});
