import { expect, test } from 'vitest';
import { joined } from '../../../../src/connectors/sinks/files/blocks.ts';

test('lines are joined into blocks of at most 1 MiB, with many concurrent files', async () => {
  const lengths = [300_000, 49_524, 1, 3_000_000, 0, 2];
  const files = await Promise.all(
    Array.from({ length: 6 }, async (_, file) => {
      const written: Buffer[] = [];
      const lines = lengths.map((length) => String.fromCharCode(0x20ac + file).repeat(length));
      await joined(lines, async (block) => {
        await Promise.resolve();
        written.push(Buffer.from(block));
      });
      expect(written.map(({ length }) => length)).toEqual([1_048_574, 4, 9_000_001, 8]);
      return Buffer.concat(written).toString() === `${lines.join('\n')}\n`;
    }),
  );
  expect(files).toEqual(files.map(() => true));
});
