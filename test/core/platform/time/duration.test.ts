import { expect, test } from 'vitest';
import { parseDuration } from '../../../../src/core/platform/time/duration.ts';

test.each([
  ['PT1H', 3_600_000],
  ['P1DT2H3M4.5S', 93_784_500],
  ['P2W', 1_209_600_000],
  ['pt0s', 0],
  ['1h30m', 5_400_000],
  ['90s', 90_000],
  ['2d', 172_800_000],
])('%s is %i ms', (text, ms) => expect(parseDuration(text)).toBe(ms));

test.each(['', 'P', 'PT', 'P1M', 'P1Y', '1', '-1h', 'PT-1H', '1H', 'm', '99999999999999d'])(
  '%j is not a duration',
  (text) => expect(parseDuration(text)).toBeUndefined(),
);
