import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FilterIndex, groupsIn } from '../../../src/live/subscriptions/filter-index.ts';

test('the index finds the same readers as a comparison with every filter', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', '\xff'), maxLength: 4 });
  const texts = fc.array(text, { maxLength: 2 });
  const reader = fc.record({ keys: texts, prefixes: texts, leaves: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(reader), text, (readers, key) => {
      const index = new FilterIndex<object>();
      for (const each of readers) index.groupOf(each).readers.add(each);
      for (const each of readers) if (each.leaves) index.remove(index.groupOf(each), each);
      const found = new Set<object>();
      index.match(key, (groups) => {
        for (const group of groupsIn(groups)) {
          expect(group.readers.size).toBeGreaterThan(0);
          for (const each of group.readers) found.add(each);
        }
      });
      const matching = readers.filter(
        ({ keys, prefixes, leaves }) =>
          !leaves && (keys.includes(key) || prefixes.some((prefix) => key.startsWith(prefix))),
      );
      expect(found).toEqual(new Set(matching));
    }),
  );
});
