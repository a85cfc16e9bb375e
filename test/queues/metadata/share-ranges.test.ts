import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  advance,
  areAscending,
  finishedRange,
  isFinished,
  lagOf,
  RANGE_STATE,
  type ShareProgress,
  type ShareRange,
} from '../../../src/queues/metadata/share-ranges.ts';

const END = 40;
const UNTOUCHED = '0 0 0';

const change = fc
  .record({
    startOffset: fc.nat(6),
    steps: fc.array(
      fc.record({
        gap: fc.nat(3),
        extra: fc.nat(4),
        state: fc.constantFrom(0, 2, 3),
        deliveryCount: fc.nat(1),
        retryAtMs: fc.nat(1),
      }),
      { maxLength: 5 },
    ),
  })
  .map(({ startOffset, steps }): ShareProgress => {
    let next = 0;
    const ranges = steps.map(({ gap, extra, ...fields }) => {
      const firstOffset = next + gap;
      next = firstOffset + extra + 1;
      return { ...fields, firstOffset, lastOffset: next - 1 };
    });
    return { startOffset, ranges };
  });

const labelOf = ({ state, deliveryCount, retryAtMs }: ShareRange) =>
  state === RANGE_STATE.finished ? 'finished' : `${state} ${deliveryCount} ${retryAtMs}`;

function labelAt({ startOffset, ranges }: ShareProgress, offset: number): string | undefined {
  if (offset < startOffset) return 'finished';
  const range = ranges.find(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset);
  return range && labelOf(range);
}

test('ranges agree with a model that stores each offset, and are as few as possible', async () => {
  await fc.assert(
    fc.property(fc.array(change), fc.nat(END), fc.nat(END), (changes, from, to) => {
      let stored: ShareProgress = { startOffset: 0, ranges: [] };
      let model = new Array<string>(END + 1).fill(UNTOUCHED);
      for (const each of changes) {
        stored = advance(stored, each);
        model = model.map((label, offset) =>
          label === 'finished' ? label : (labelAt(each, offset) ?? label),
        );
      }
      expect(model.map((_, offset) => labelAt(stored, offset) ?? UNTOUCHED)).toEqual(model);
      expect(model.map((_, offset) => isFinished(stored, offset))).toEqual(
        model.map((label) => label === 'finished'),
      );
      expect(stored.startOffset).toBe(model.findIndex((label) => label !== 'finished'));
      expect(areAscending(stored.ranges)).toBe(true);
      const runs = model.filter(
        (label, i) => i >= stored.startOffset && label !== UNTOUCHED && label !== model[i - 1],
      );
      expect(stored.ranges).toHaveLength(runs.length);
      expect(lagOf(stored, from, to)).toBe(
        model.slice(from, to).filter((label) => label !== 'finished').length,
      );
    }),
    { numRuns: 300 },
  );
});

test('one unfinished record needs one range, however many records finish after it', () => {
  let stored: ShareProgress = { startOffset: 0, ranges: [] };
  for (let firstOffset = 1; firstOffset < 1e6; firstOffset += 1000)
    stored = advance(stored, {
      startOffset: 0,
      ranges: [finishedRange({ firstOffset, lastOffset: firstOffset + 999 })],
    });
  expect(stored).toMatchObject({ startOffset: 0, ranges: [{ firstOffset: 1, lastOffset: 1e6 }] });
});
