import { expect, test, vi } from 'vitest';
import { changedKeys, persistentMap } from '../../../../src/core/cluster/metadata/persistent-map.ts';

test.each([5, 40, 300])(
  'agrees with a full comparison while a map of up to %i keys grows and shrinks',
  (size) => {
    // "Aa" and "BB" have the same hash.
    const keys = Array.from({ length: size }, (_, n) => `${n % 2 ? 'Aa' : 'BB'}${n >> 1}`);
    let seed = size;
    const draw = (bound: number) => {
      seed = (seed * 48_271) % 0x7fff_ffff;
      return seed % bound;
    };
    let map = persistentMap<string, number>();
    for (let step = 0; step < 400; step++) {
      const before = map;
      map = before.withMutations((next) => {
        for (let left = draw(size / 5 + 2); left > 0; left--) {
          const key = keys[draw(size)] as string;
          if (step % 200 < 60 && draw(5) > 0) next.set(key, draw(3));
          else next.delete(key);
        }
      });
      expect(changedKeys(before, map).sort()).toEqual(
        keys.filter((key) => before.get(key) !== map.get(key)).sort(),
      );
    }
  },
);

test('visits only the neighbours of a change', () => {
  const before = persistentMap(Array.from({ length: 10_000 }, (_, n) => [`topic-${n}`, n] as const));
  const after = before.set('topic-10000', 0);
  const get = vi.spyOn(after, 'get');
  expect(changedKeys(before, after)).toEqual(['topic-10000']);
  expect(get.mock.calls.length).toBeLessThan(50);
});
