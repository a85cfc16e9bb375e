import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { BLOCK_BYTES, isPadding } from '../../../../src/core/platform/disk/blocks.ts';
import { hasSafeDirectWrites } from '../../../../src/core/platform/disk/direct-appends.ts';
import { nodeDisk } from '../../../../src/core/platform/disk/node-disk.ts';

const directory = await mkdtemp(join(tmpdir(), 'odradek-disk-'));
afterAll(() => rm(directory, { recursive: true }));

test.each([
  ['linux', '6.7.0', true],
  ['linux', '6.12.38+deb13-amd64', true],
  ['linux', '7.0-rc1', true],
  ['linux', '6.6.87.2-microsoft-standard-WSL2', false],
  ['linux', '5.15.0-91-generic', false],
  ['darwin', '24.1.0', false],
])('direct writes on %s %s: %s', (system, version, isSafe) => {
  expect(hasSafeDirectWrites(system, version)).toBe(isSafe);
});

test('direct appends mixed with other operations leave the written data, followed at most by padding', async () => {
  const bytes = fc.oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(BLOCK_BYTES, 100, 100));
  const kind = fc.constantFrom('direct', 'direct', 'direct', 'synced', 'unsynced', 'truncate', 'reopen');
  const path = `${directory}/many`;
  await fc.assert(
    fc.property(fc.array(fc.tuple(kind, bytes), { minLength: 10, maxLength: 20 }), async (steps) => {
      await nodeDisk.remove(path);
      let file = await nodeDisk.open(path, { create: true, durable: true });
      let written = Buffer.alloc(0);
      for (const [index, [kind, length]] of steps.entries()) {
        const part = Buffer.alloc(length, index + 1);
        if (kind === 'reopen') file = await file.close().then(() => nodeDisk.open(path));
        else if (kind === 'direct') {
          await file.writeDurably(written.length, [part], 'direct');
          written = Buffer.concat([written, part]);
        } else {
          // Rewriting the tail can leave the file with the same length but different content.
          written = written.subarray(0, Math.max(0, written.length - length));
          await file.truncate(written.length);
          if (kind === 'synced') await file.writeDurably(written.length, [part]);
          if (kind === 'unsynced') await file.write(written.length, [part]);
          if (kind !== 'truncate') written = Buffer.concat([written, part]);
        }
        const found = await file.read(0, written.length + 2 * BLOCK_BYTES);
        const rest = found.subarray(written.length);
        expect(written.equals(found.subarray(0, written.length))).toBe(true);
        expect(rest.length === 0 || isPadding(rest, written.length)).toBe(true);
      }
      await file.close();
    }),
    { numRuns: 40 },
  );
});
