import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PrefixTree } from '../../../src/core/platform/text/prefix-tree.ts';

function matches<Value>(tree: PrefixTree<Value>, key: string): Value[] {
  const found: Value[] = [];
  tree.match(key, (value) => found.push(value));
  return found;
}

test('after any insertions and removals, the tree finds what a scan finds, shortest first', async () => {
  const text = fc.stringMatching(/^[ab]{0,6}$/);
  const changes = fc.array(fc.tuple(text, fc.boolean()), { maxLength: 80, size: 'max' });
  await fc.assert(
    fc.property(changes, text, (updates, key) => {
      const tree = new PrefixTree<string>();
      for (const [prefix, isStored] of updates) tree.update(prefix, () => (isStored ? prefix : undefined));
      const stored = [...new Map(updates)].filter(([, isStored]) => isStored).map(([prefix]) => prefix);
      const expected = stored.filter((prefix) => key.startsWith(prefix)).sort();
      expect(matches(tree, key)).toEqual(expected);
      expect(tree.hasPrefixOf(key)).toBe(expected.length > 0);
    }),
    { numRuns: 1000 },
  );
});

test('prefixes can be nested more deeply than the call stack allows', () => {
  const key = 'a'.repeat(20_000);
  const tree = new PrefixTree<number>();
  // Longest first, because each insertion then ends at the first node.
  for (let length = key.length; length > 0; length--) tree.update(key.slice(0, length), () => length);
  tree.update(key, () => undefined);
  expect(matches(tree, key)).toHaveLength(key.length - 1);
});
