import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  countOffsets,
  gapsOf,
  pastGaps,
  resumeOffsetAfter,
  shifted,
} from '../../../src/core/protocol/recovery/offset-gaps.ts';

test('a gap grows with the time that was lost, within bounds', () => {
  expect(resumeOffsetAfter(0, -5_000)).toBe(1e9);
  expect(resumeOffsetAfter(1234, 2_000)).toBe(2e9);
  expect(resumeOffsetAfter(2e9 + 5, 86_400_000)).toBe(12e9);
  expect(resumeOffsetAfter(0, Number.POSITIVE_INFINITY)).toBe(1e11);
});

test('counting and shifting agree with a list of the offsets that were not skipped', async () => {
  const offset = fc.integer({ min: 0, max: 30 });
  const origin = fc.record({
    endOffsets: fc.tuple(offset),
    resumeOffsets: fc.array(offset, { maxLength: 1 }),
  });
  await fc.assert(
    fc.property(fc.array(origin, { maxLength: 4 }), offset, offset, (origins, from, to) => {
      const gaps = gapsOf(origins, 0);
      const kept = [...Array(100).keys()].filter((each) =>
        origins.every(({ endOffsets: [end], resumeOffsets: [resume = 0] }) => each < end || each >= resume),
      );
      const at = kept.findIndex((each) => each >= from);
      expect(countOffsets(gaps, from, to)).toBe(kept.filter((each) => each >= from && each < to).length);
      expect(pastGaps(gaps, from)).toBe(kept[at]);
      expect(shifted(gaps, from, to)).toBe(kept[at + to]);
      expect(shifted(gaps, from, -to)).toBe(kept[at - to] ?? at - to);
    }),
  );
});
