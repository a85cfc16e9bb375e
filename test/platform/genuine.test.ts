import { afterEach, expect, test, vi } from 'vitest';
import { genuine } from '../../src/platform/time/genuine.ts';

afterEach(() => {
  vi.useRealTimers();
});

test('fakes that were there first are seen through', async () => {
  const real = { setTimeout, Date };
  expect(genuine('setTimeout', setTimeout)).toBe(real.setTimeout);
  vi.useFakeTimers();
  expect(setTimeout).not.toBe(real.setTimeout);
  expect(genuine('setTimeout', setTimeout)).toBe(real.setTimeout);
  expect(genuine('Date', Date)).toBe(real.Date);
});
