import { expect, test } from 'vitest';
import { lagOf, trendOf } from '../../src/console/groups/lag.ts';

const samples = (...lags: number[]) => lags.map((lag, at) => ({ atMs: at * 10_000, lag }));

test('the trend is that of the last minute', () => {
  expect(trendOf(samples(1000, 800))).toEqual({ perSecond: -20, leftMs: 40_000 });
  expect(trendOf(samples(0, 100))).toEqual({ perSecond: 10, leftMs: undefined });
  expect(trendOf(samples(5, 5))).toEqual({ perSecond: 0, leftMs: undefined });
  expect(trendOf(samples(9_999, 60, 50, 40, 30, 20, 10, 0))).toEqual({ perSecond: -1, leftMs: 0 });
});

test('a single sample has no trend', () => {
  expect(trendOf([])).toBeUndefined();
  expect(trendOf(samples(5))).toBeUndefined();
});

test('lag is the number of uncommitted records', () => {
  const committed = (topic: string, partition: number, offset: number) => ({
    topic,
    partition,
    offset,
    leaderEpoch: 0,
    metadata: null,
  });
  const log = (endOffset: number) => ({ startOffset: 0, sizeBytes: 0, endOffset });
  const ends = { atMs: 0, topics: new Map([['a', [log(10), log(5)]]]) };
  // The group committed after the end offsets were sampled, and one topic was deleted.
  expect(lagOf([committed('a', 0, 4), committed('a', 1, 7), committed('b', 0, 1)], ends)).toBe(6);
});
