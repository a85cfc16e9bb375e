import { expect, test } from 'vitest';
import { CollectionRate } from '../../src/platform/process/heap-growth.ts';
import { runScript } from './support/run-script.ts';

const LIGHT = { youngEveryMs: 250, fullEveryMs: 20_000 };
const BULK = { youngEveryMs: 250, fullEveryMs: 500 };

/** Runs each load for a minute, and returns the last decision. */
function after(...loads: (typeof LIGHT)[]) {
  const rate = new CollectionRate(0);
  const decisions = [];
  for (const [minute, { youngEveryMs, fullEveryMs }] of loads.entries())
    for (let ms = youngEveryMs; ms <= 60_000; ms += youngEveryMs)
      decisions.push(rate.add(ms % fullEveryMs === 0 ? 'full' : 'young', minute * 60_000 + ms));
  return decisions.findLast(Boolean);
}

test('a light load does not grow the heap, even after a heavy one', () => {
  expect(after(LIGHT)).toEqual({ young: false, old: false });
  expect(after({ ...BULK, youngEveryMs: 10 }, LIGHT)).toEqual({ young: false, old: false });
});

test('only the generation that is collected often may grow', () => {
  expect(after(BULK)).toEqual({ young: false, old: true });
  expect(after({ ...LIGHT, youngEveryMs: 20 })).toEqual({ young: true, old: false });
});

test('the rarer collections of a grown heap keep it large, but do not grow a small one', () => {
  const rarer = { ...BULK, fullEveryMs: 5000 };
  expect(after(BULK, rarer)?.old).toBe(true);
  expect(after(rarer)?.old).toBe(false);
});

test('a short burst of full collections, as during warm-up, does not grow the heap', () => {
  const rate = new CollectionRate(0);
  const decisions = [500, 2000, 5000].map((ms) => rate.add('full', ms)?.old);
  expect(decisions).toEqual([undefined, false, false]);
});

test('the young generation does not grow while the heap is limited', () => {
  const { stdout } = runScript(`
    import { getHeapSpaceStatistics } from 'node:v8';
    import { limitHeapGrowth } from './src/platform/process/v8-flags.ts';
    const survivors = [];
    const sizes = [true, false].map((isLimited) => {
      limitHeapGrowth(isLimited);
      for (let i = 0; i < 2e6; i++) survivors[i % 2e5] = [i, i, i, i];
      return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space').space_size;
    });
    console.log(JSON.stringify(sizes));`);
  const [limited, free] = JSON.parse(stdout);
  expect(limited).toBeLessThanOrEqual(free / 4);
});

test('from Node.js 22 on, only a long start grows the young generation', () => {
  const { stdout } = runScript(`
    import { getHeapSpaceStatistics } from 'node:v8';
    import { startWithSmallHeap } from './src/platform/process/v8-flags.ts';
    let expire;
    globalThis.setTimeout = (callback) => ({ unref: () => (expire = callback) });
    const survivors = [];
    const sizes = [startWithSmallHeap, () => expire?.()].map((step) => {
      step();
      for (let i = 0; i < 2e6; i++) survivors[i % 2e5] = [i, i, i, i];
      return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space').space_size;
    });
    console.log(JSON.stringify(sizes));`);
  const [short, long] = JSON.parse(stdout);
  expect(short <= long / 4).toBe(Number.parseInt(process.versions.node, 10) >= 22);
});
