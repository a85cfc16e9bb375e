import { afterEach, expect, test, vi } from 'vitest';
import { unfaked } from '../../../../src/core/platform/time/unfaked.ts';

afterEach(() => {
  vi.useRealTimers();
});

test('returns the originals of fake timers that were installed earlier', async () => {
  const real = { setTimeout, Date };
  expect(unfaked('setTimeout', setTimeout)).toBe(real.setTimeout);
  vi.useFakeTimers();
  expect(setTimeout).not.toBe(real.setTimeout);
  expect(unfaked('setTimeout', setTimeout)).toBe(real.setTimeout);
  expect(unfaked('Date', Date)).toBe(real.Date);
});
