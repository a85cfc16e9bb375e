import { expect, test } from 'vitest';
import { inStableOrder } from '../../../../src/core/cluster/metadata/in-order.ts';
import { persistentMap } from '../../../../src/core/cluster/metadata/persistent-map.ts';

test.each([3, 2_000])(
  'equal maps with %i sets of colliding keys have the same order, regardless of insertion order',
  (count) => {
    // "Aa", "BB" and "C#" have the same hash, so each number yields three colliding keys.
    const keys = Array.from({ length: count }, (_, n) =>
      ['Aa', 'BB', 'C#'].map((end) => `${n}${end}`),
    ).flat();
    const mapOf = (all: readonly string[]) => persistentMap(all.map((key) => [key, 0] as const));
    const others = keys.map((key) => `other ${key}`);
    const shrunk = others.reduce((map, key) => map.delete(key), mapOf([...others, ...keys.toReversed()]));
    const ordered = [...inStableOrder(mapOf(keys))];
    expect(ordered).toHaveLength(keys.length);
    expect([...inStableOrder(shrunk)]).toEqual(ordered);
  },
);
