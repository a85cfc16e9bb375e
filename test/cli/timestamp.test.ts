import { expect, test } from 'vitest';
import { parseTimestamp } from '../../src/cli/timestamp.ts';

test('a day that the month does not have is rejected', () => {
  for (const text of ['2026-02-29', '2026-04-31T09:00:00Z', '2026-13-01'])
    expect(parseTimestamp(text)).toBeUndefined();
  expect(parseTimestamp('2028-02-29')).toBe(Date.UTC(2028, 1, 29));
  expect(parseTimestamp('2026-03-01T00:30+02:00')).toBe(Date.UTC(2026, 1, 28, 22, 30));
});
