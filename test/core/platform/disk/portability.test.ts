import { mkdtempSync, readdirSync, rmSync, statfsSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { blockingDisk } from '../../../../src/core/platform/disk/blocking-disk.ts';
import { lockDirectory } from '../../../../src/core/platform/disk/directory-lock.ts';
import { spaceFrom } from '../../../../src/core/platform/disk/disk-space.ts';
import { nodeDisk } from '../../../../src/core/platform/disk/node-disk.ts';
import { DiskError } from '../../../../src/core/platform/ports.ts';
import { nodeTimers } from '../../../../src/core/platform/time/timers.ts';
import { DirectoryStore } from '../../../../src/core/storage/object-store/directory-store.ts';

function temporaryDirectory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-disk-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

test('other users have no access to the directories and files that a node creates', async () => {
  const dir = temporaryDirectory();
  await nodeDisk.mkdir(join(dir, 'data/log'));
  await lockDirectory(join(dir, 'data'));
  await (await nodeDisk.open(join(dir, 'data/node.json'), { create: true })).close();
  await (await blockingDisk.open(join(dir, 'data/log/compacted'), { create: true })).close();
  const names = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  expect(names.length).toBeGreaterThanOrEqual(4);
  expect(names.filter((name) => (statSync(join(dir, name)).mode & 0o007) !== 0)).toEqual([]);
});

/** The `statfs` result of a Docker Desktop bind mount. */
const VIRTIOFS = { type: 0x65735546, bsize: 2 ** 20, blocks: 1000, bavail: 250 };

test('free space is counted in frsize, which Node.js reports', () => {
  expect(statfsSync(tmpdir())).toMatchObject({ frsize: expect.any(Number) });
  expect(spaceFrom({ ...VIRTIOFS, frsize: 512 })).toEqual({ totalBytes: 512_000, usableBytes: 128_000 });
});

test('a directory is not synced on Windows, where that always fails', async () => {
  const dir = temporaryDirectory();
  const handle = await open(dir);
  await handle.close();
  vi.spyOn(Object.getPrototypeOf(handle), 'sync').mockRejectedValue(
    Object.assign(new Error('fsync'), { code: 'EPERM' }),
  );
  onTestFinished(() => void vi.restoreAllMocks());
  await expect(nodeDisk.syncDir(dir)).rejects.toMatchObject({ code: 'EPERM' });
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  await expect(nodeDisk.syncDir(dir)).resolves.toBeUndefined();
});

test("files are synced under Yarn's Plug'n'Play, whose file handles cannot do that", async () => {
  const dir = temporaryDirectory();
  const handle = await open(dir);
  await handle.close();
  for (const method of ['sync', 'datasync'])
    vi.spyOn(Object.getPrototypeOf(handle), method).mockRejectedValue(new Error('Method not implemented.'));
  process.versions.pnp = '3';
  onTestFinished(() => {
    delete process.versions.pnp;
    vi.restoreAllMocks();
  });
  await nodeDisk.syncDir(dir);
  await new DirectoryStore(dir, nodeTimers).put('object', new Uint8Array(1));
  const file = await nodeDisk.open(join(dir, 'file'), { create: true });
  const order: string[] = [];
  await Promise.all([
    file.sync().then(() => order.push('sync')),
    file.close().then(() => order.push('close')),
  ]);
  expect(order).toEqual(['sync', 'close']);
  await expect(file.sync()).rejects.toBeInstanceOf(DiskError);
});
