import { expect, test } from 'vitest';
import { runScript } from './support/run-script.ts';

test('a semi-space grows to 8 MiB if collections are frequent, but no further', () => {
  const medianMib = (call: string, collectionMs = 10) => {
    const { stdout } = runScript(`
      import { setImmediate } from 'node:timers/promises';
      import { getHeapSpaceStatistics } from 'node:v8';
      import { limitYoungGeneration } from './src/core/platform/process/v8-flags.ts';
      let nowMs = 0;
      performance.now = () => (nowMs += ${collectionMs});
      ${call};
      const survivors = [];
      const sizes = [];
      for (let turn = 0; turn < 400; turn++) {
        for (let i = 0; i < 1e4; i++) survivors[(turn * 1e4 + i) % 2e5] = [i, i, i, i];
        await setImmediate();
        const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
        sizes.push(young.space_used_size + young.space_available_size);
      }
      console.log(Math.round(sizes.sort((a, b) => a - b)[200] / 2 ** 20));`);
    return Number(stdout);
  };
  expect(medianMib('limitYoungGeneration()')).toBe(8);
  expect(medianMib('limitYoungGeneration()', 100)).toBeLessThanOrEqual(2);
  expect(medianMib('')).toBeGreaterThanOrEqual(15);
});

test('only a long start grows the young generation', () => {
  const { stdout } = runScript(`
    import { getHeapSpaceStatistics } from 'node:v8';
    import { startWithSmallHeap } from './src/core/platform/process/v8-flags.ts';
    let expire;
    globalThis.setTimeout = (callback) => ({ unref: () => (expire = callback) });
    const survivors = [];
    const sizes = [startWithSmallHeap, () => expire?.()].map((step) => {
      step();
      const samples = Array.from({ length: 40 }, () => {
        for (let i = 0; i < 2e5; i++) survivors[i] = [i, i, i, i];
        const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
        return young.space_used_size + young.space_available_size;
      });
      // V8 lets the space exceed its size while it marks for a full collection.
      return Math.min(...samples.slice(10));
    });
    console.log(JSON.stringify(sizes));`);
  const [short, long] = JSON.parse(stdout);
  expect(short).toBeLessThanOrEqual(long / 4);
});
