import { constants, existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { platform, release, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { isPadding } from '../../../../src/core/platform/disk/blocks.ts';
import { hasSafeDirectWrites } from '../../../../src/core/platform/disk/direct-appends.ts';
import { nodeDisk } from '../../../../src/core/platform/disk/node-disk.ts';

const system = vi.hoisted(() => ({ refuses: 'nothing', directWrites: 0 }));
const invalid = () => Object.assign(new Error('invalid argument'), { code: 'EINVAL' });

function isDirect(fd: number): boolean {
  const [, flags = ''] = /flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1')) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_DIRECT) !== 0;
}

vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const open = (path: string, flags: number) =>
    system.refuses === 'the flag' && flags & fs.constants.O_DIRECT
      ? Promise.reject(invalid())
      : fs.open(path, flags);
  return { ...fs, open };
});
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const writev = (
    fd: number,
    parts: Uint8Array[],
    at: number,
    done: (error: Error | null, bytes?: number) => void,
  ) => {
    if (!isDirect(fd)) fs.writev(fd, parts, at, done);
    else if (system.refuses === 'the writes') setImmediate(done, invalid());
    else
      fs.writev(fd, parts, at, (error, bytes) => {
        if (!error) system.directWrites += 1;
        done(error, bytes);
      });
  };
  return { ...fs, writev };
});

test.skipIf(!hasSafeDirectWrites(platform(), release())).each([
  ['nothing', 2],
  ['the flag', 0],
  ['the writes', 0],
])('if the system rejects %s, appends produce the same file', async (refuses, directWrites) => {
  const directory = await mkdtemp(join(tmpdir(), 'odradek-disk-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  Object.assign(system, { refuses, directWrites: 0 });
  const file = await nodeDisk.open(`${directory}/x`, { create: true });
  await file.writeDurably(0, [Uint8Array.of(1, 2)], 'direct');
  await file.writeDurably(2, [Uint8Array.of(3)], 'direct');
  await file.close();
  const bytes = readFileSync(`${directory}/x`);
  expect([[...bytes.subarray(0, 3)], isPadding(bytes.subarray(3), 3)]).toEqual([[1, 2, 3], true]);
  expect(system.directWrites).toBe(directWrites);
});

test.skipIf(!hasSafeDirectWrites(platform(), release()))(
  'truncating the padding closes the O_DIRECT descriptor',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'odradek-disk-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    system.refuses = 'nothing';
    const descriptors = () =>
      readdirSync('/proc/self/fd').filter((fd) => existsSync(`/proc/self/fd/${fd}`) && isDirect(Number(fd)));
    const file = await nodeDisk.open(`${directory}/x`, { create: true });
    await file.writeDurably(0, [Uint8Array.of(1)], 'direct');
    expect(descriptors()).toHaveLength(1);
    await file.truncate(1);
    expect(descriptors()).toEqual([]);
    await file.close();
  },
);
