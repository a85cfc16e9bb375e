import { expect, test } from 'vitest';
import { joined } from '../../../src/sinks/files/blocks.ts';

test('parts are joined into blocks of a megabyte at most, however many files ask at once', async () => {
  const lengths = [300_000, 49_525, 1, 3_000_000, 0, 2];
  const files = await Promise.all(
    Array.from({ length: 6 }, async (_, file) => {
      const written: Buffer[] = [];
      await joined(
        lengths.map((length) => String.fromCharCode(0x20ac + file).repeat(length)),
        async (block) => {
          await Promise.resolve();
          written.push(Buffer.from(block));
        },
      );
      expect(written.map(({ length }) => length)).toEqual([1_048_575, 3, 9_000_000, 6]);
      return written.every((block) =>
        block.equals(Buffer.alloc(block.length, String.fromCharCode(0x20ac + file))),
      );
    }),
  );
  expect(files).toEqual(files.map(() => true));
});
