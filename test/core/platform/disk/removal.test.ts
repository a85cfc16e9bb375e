import { link, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { trackCall } from '../../../../src/core/platform/disk/disk-calls.ts';
import { nodeDisk } from '../../../../src/core/platform/disk/node-disk.ts';
import { PATIENCE } from '../../../patience.ts';

const MEBIBYTE = 2 ** 20;
const SIZE = 3 * MEBIBYTE + 5;
let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'odradek-removal-'));
});

afterEach(() => rm(directory, { recursive: true }));

/** Creates a large file and returns an open handle, as a reader would hold. */
async function largeFile(path: string) {
  const file = await nodeDisk.open(path, { create: true });
  await file.truncate(SIZE);
  return file;
}

const untilFreed = (file: { size(): Promise<number> }) =>
  vi.waitFor(async () => expect(await file.size()).toBeLessThanOrEqual(MEBIBYTE), {
    ...PATIENCE,
    interval: 1,
  });

test('a large file, alone or in a directory, is unlinked immediately and truncated later', async () => {
  await nodeDisk.mkdir(`${directory}/log/inner`);
  const files = [await largeFile(`${directory}/x`), await largeFile(`${directory}/log/inner/y`)];
  await nodeDisk.remove(`${directory}/x`);
  await nodeDisk.remove(`${directory}/log`);
  expect(await nodeDisk.readDir(directory)).toEqual([]);
  for (const file of files) {
    await untilFreed(file);
    await file.close();
  }
});

test('a hard-linked file is not truncated', async () => {
  const kept = await largeFile(`${directory}/x`);
  await link(`${directory}/x`, `${directory}/backup`);
  const freed = await largeFile(`${directory}/y`);
  await nodeDisk.remove(`${directory}/x`);
  await nodeDisk.remove(`${directory}/y`);
  // Files are freed in order, so the linked file has been processed once this one is freed.
  await untilFreed(freed);
  expect(await kept.size()).toBe(SIZE);
  await kept.close();
  await freed.close();
});

test('truncation waits for earlier reads but not for later ones', async () => {
  const path = `${directory}/x`;
  const file = await largeFile(path);
  let end = () => {};
  const read = trackCall(path, new Promise<void>((resolve) => (end = resolve)));
  await nodeDisk.remove(path);
  for (let i = 0; i < 200; i++) expect(await file.size()).toBe(SIZE);
  trackCall(path, new Promise(() => {}));
  end();
  await read;
  await untilFreed(file);
  await file.close();
});
