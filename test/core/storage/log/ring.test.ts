import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Ring } from '../../../../src/core/storage/log/reading/ring.ts';

test('a ring behaves like an array, while it grows, wraps and shrinks', async () => {
  const run = fc.tuple(fc.constantFrom('push', 'unshift', 'pop', 'shift'), fc.integer({ min: 1, max: 200 }));
  const property = fc.property(fc.array(run), (runs) => {
    const ring = new Ring<number>();
    const array: number[] = [];
    let next = 0;
    for (const [call, times] of runs) {
      const act = (list: Ring<number> | number[], item: number) =>
        call === 'pop' || call === 'shift' ? list[call]() : void list[call](item);
      const items = Array.from({ length: times }, () => next++);
      expect(items.map((item) => act(ring, item))).toEqual(items.map((item) => act(array, item)));
      const seen = Array.from({ length: ring.length + 2 }, (_, index) => ring.at(index - 1));
      expect(seen).toEqual([undefined, ...array, undefined]);
    }
  });
  await fc.assert(property);
});

test('items removed from a ring can be garbage collected', async () => {
  setFlagsFromString('--expose-gc');
  const ring = new Ring<object>();
  for (let count = 0; count < 3; count++) ring.push({});
  const items = [0, 1, 2].map((index) => new WeakRef(ring.at(index) as object));
  ring.shift();
  ring.pop();
  // A `WeakRef` keeps its target alive until the end of the job that created it.
  await new Promise(setImmediate);
  runInNewContext('gc')();
  expect(items.map((item) => item.deref())).toEqual([undefined, ring.at(0), undefined]);
});
