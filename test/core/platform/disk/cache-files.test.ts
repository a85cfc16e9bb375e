import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openCacheFiles } from '../../../../src/core/platform/disk/cache-files.ts';

/** As on virtiofs, where the preferred I/O size is 256 times the size of a block. */
const VIRTIOFS = vi.hoisted(() => ({ type: 0, blocks: 100, bavail: 10, bsize: 1_048_576, frsize: 4096 }));
vi.mock('node:fs/promises', async (original) => ({
  ...(await original<object>()),
  statfs: async () => VIRTIOFS,
}));

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-cache-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

test.each(['before', 'after'])(
  'an instance that writes %s the next one has started shares no files with it, if the directory was deleted',
  async (when) => {
    const directory = temporaryDirectory();
    const first = await openCacheFiles(directory, 'app');
    rmSync(directory, { recursive: true });
    if (when === 'before') first.replace('1.table', Uint8Array.of(1));
    const second = await openCacheFiles(directory, 'app');
    second.replace('1.table', Uint8Array.of(2));
    second.replace('2.run', Uint8Array.of(2));
    if (when === 'after') first.replace('1.table', Uint8Array.of(1));
    first.remove('2.run');
    expect([...first.readAll('1.table'), ...second.readAll('1.table')]).toEqual([1, 2]);
    expect(second.list()).toEqual(['1.table', '2.run']);
    first.release();
    second.release();
    expect(readdirSync(join(directory, 'app'))).toEqual(['odradek-state-0']);
  },
);

test('the free space is counted in blocks of the file system', async () => {
  const files = await openCacheFiles(temporaryDirectory(), 'app');
  onTestFinished(files.release);
  expect(await files.freeBytes()).toBe(40_960);
});
