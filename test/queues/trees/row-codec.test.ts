import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { test } from 'vitest';
import { packRow, unpackRow } from '../../../src/queues/trees/row-codec.ts';

test('a row is read back exactly', async () => {
  const text = fc
    .tuple(
      fc.string({ unit: fc.constantFrom('\ufeff', '\ud800', '\udc00', 'a', 'é', '€', '\0'), maxLength: 3 }),
      fc.constantFrom(1, 1, 32, 65, 50_000),
    )
    .map(([unit, count]) => unit.repeat(count));
  const values = [
    text,
    fc.double(),
    fc.nat(300),
    fc.maxSafeInteger(),
    fc.uint8Array(),
    fc.constantFrom(undefined, null, true, false),
  ];
  const rows = fc.array(fc.anything({ values, maxDepth: 2, maxKeys: 3 }));
  await fc.assert(
    fc.property(rows, (row) => isDeepStrictEqual(unpackRow(packRow(row).slice()), row)),
    { seed: 1, numRuns: 300 },
  );
});
