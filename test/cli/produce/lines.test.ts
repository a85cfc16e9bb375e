import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { linesOf } from '../../../src/cli/produce/lines.ts';

async function* chunks(bytes: Uint8Array, cuts: readonly number[]): AsyncGenerator<Uint8Array> {
  const ends = [...new Set(cuts.map((cut) => cut % (bytes.length + 1)))].sort((a, b) => a - b);
  let from = 0;
  for (const end of [...ends, bytes.length]) {
    yield bytes.subarray(from, end);
    from = end;
  }
}

async function split(
  text: string,
  cuts: readonly number[] = [],
  lineBytesMax = 1000,
  delimiter?: string,
): Promise<string[]> {
  const lines: string[] = [];
  for await (const some of linesOf(
    chunks(Buffer.from(text), cuts),
    lineBytesMax,
    delimiter === undefined ? undefined : Buffer.from(delimiter),
  )) {
    lines.push(...some.map((line) => Buffer.from(line).toString()));
  }
  return lines;
}

test('lines do not depend on chunk boundaries', async () => {
  const line = fc.string({ unit: fc.constantFrom('a', 'é', ' ', '\t') });
  await fc.assert(
    fc.property(
      fc.array(line),
      fc.constantFrom('\n', '\r\n'),
      fc.array(fc.nat()),
      async (lines, end, cuts) => {
        expect(await split(lines.map((each) => each + end).join(''), cuts)).toEqual(lines);
      },
    ),
  );
});

test('the final newline is optional, empty lines are kept, and empty input has no lines', async () => {
  expect(await split('a\n\nb')).toEqual(['a', '', 'b']);
  expect(await split('')).toEqual([]);
  expect(await split('\n')).toEqual(['']);
});

test('an overlong line is rejected with its line number', async () => {
  await expect(split(`a\n${'x'.repeat(30)}`, [], 20)).rejects.toThrow('line 2 is longer than 20 bytes');
});

test('a delimiter of any length is found across chunk boundaries', async () => {
  const piece = fc.string({ unit: fc.constantFrom('a', '=', '\n', '\r') });
  await fc.assert(
    fc.property(
      fc.array(piece),
      fc.constantFrom('\0', '==>', '\0\0'),
      fc.array(fc.nat()),
      async (pieces, delimiter, cuts) => {
        const text = pieces.map((each) => each + delimiter).join('');
        expect(await split(text, cuts, 1000, delimiter)).toEqual(text.split(delimiter).slice(0, -1));
      },
    ),
  );
  expect(await split('a==>b', [], 1000, '==>')).toEqual(['a', 'b']);
});
