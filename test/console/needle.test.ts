import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Needle } from '../../src/console/records/needle.ts';

const utf8 = (text: string) => new TextEncoder().encode(text);
/** A small alphabet makes matches likely. */
const text = (size: number) =>
  fc
    .array(fc.constantFrom('a', 'A', 'b', 'B', 'ä', 'Ä', '1', ' '), { maxLength: size })
    .map((letters) => letters.join(''));

test('searching bytes agrees with searching text', async () => {
  await fc.assert(
    fc.property(text(4), text(12), (wanted, found) => {
      const isThere =
        wanted === wanted.toLowerCase() ? found.toLowerCase().includes(wanted) : found.includes(wanted);
      expect(new Needle(wanted).isIn(found)).toBe(isThere);
      expect(new Needle(wanted).isInBytes(utf8(found))).toBe(isThere);
    }),
    { numRuns: 2_000 },
  );
});
