import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryDisk } from '../../../../src/core/platform/disk/memory-disk.ts';
import { WindowsDisk } from '../../../../src/core/platform/disk/windows-disk.ts';
import {
  type Disk,
  DiskError,
  type DiskFile,
  type OpenOptions,
} from '../../../../src/core/platform/ports.ts';
import { nodeTimers } from '../../../../src/core/platform/time/timers.ts';

/** Stricter than Windows: it rejects every rename and removal that affects an open file. */
class StrictDisk extends MemoryDisk {
  readonly openFiles = new Map<DiskFile, string>();
  rejections = 0;

  override async open(path: string, options?: OpenOptions): Promise<DiskFile> {
    const file = await super.open(path, options);
    const close = file.close.bind(file);
    file.close = () => close().finally(() => this.openFiles.delete(file));
    this.openFiles.set(file, path);
    return file;
  }

  override async rename(from: string, to: string): Promise<void> {
    for (const path of [from, to]) this.#check(path);
    return super.rename(from, to);
  }

  override async remove(path: string): Promise<void> {
    this.#check(path);
    return super.remove(path);
  }

  #check(path: string): void {
    if (![...this.openFiles.values()].some((each) => `${each}/`.startsWith(`${path}/`))) return;
    this.rejections += 1;
    throw new DiskError('EPERM', path, `${path} is in use`);
  }
}

async function setUp() {
  const strict = new StrictDisk();
  const disk = new WindowsDisk(strict, { ...nodeTimers, set: (_, act) => nodeTimers.set(0, act) });
  await disk.mkdir('/log');
  const file = await disk.open('/log/a', { create: true });
  await file.write(0, [Uint8Array.of(1)]);
  return { strict, disk, file };
}

/** Starts the steps of each batch at once, in order. Each step is a number that selects the call and its file. */
async function play(disk: Disk, batches: readonly number[][]): Promise<unknown[]> {
  const files: DiskFile[] = [];
  const results: unknown[] = [];
  let directory = '/log';
  let moves = 0;
  const run = async (step: number): Promise<unknown> => {
    const choice = Math.floor(step / 8);
    const path = `${directory}/${choice % 2}`;
    const at = choice % Math.max(files.length, 1);
    const file: DiskFile | undefined = files[at];
    const from = directory;
    switch (step % 8) {
      case 0:
      case 1:
        return disk.open(path, { create: true });
      case 2:
        return file?.write(choice % 5, [Uint8Array.of(choice)]);
      case 3:
        return file?.read(0, 5);
      case 4:
        return files.splice(at, 1)[0]?.close();
      case 5:
        return disk.remove(path);
      case 6:
        return disk.rename(path, `${directory}/moved-${moves++}`).catch(({ code }) => code);
      default:
        directory = `/log-${moves++}`;
        return disk.rename(from, directory);
    }
  };
  await disk.mkdir(directory);
  for (const batch of batches) {
    const outcomes = await Promise.all(batch.map(run));
    for (const [index, outcome] of outcomes.entries())
      if (batch[index] % 8 < 2) files.push(outcome as DiskFile);
      else results.push(outcome);
    results.push(await disk.readDir(directory));
  }
  for (const file of files) results.push(await file.read(0, 5), await file.close());
  return [directory, results];
}

test('open files behave as on POSIX during concurrent renames and removals, and none is touched while open', async () => {
  const batches = fc.array(fc.array(fc.nat(799), { maxLength: 5 }), { maxLength: 20, size: 'max' });
  await fc.assert(
    fc.property(batches, async (steps) => {
      const [strict, posix] = [new StrictDisk(), new MemoryDisk()];
      const expected = await play(posix, steps);
      expect(await play(new WindowsDisk(strict, nodeTimers), steps)).toEqual(expected);
      expect([strict.rejections, strict.openFiles.size]).toEqual([0, 0]);
      expect(await strict.readDir(`${expected[0]}`)).toEqual(await posix.readDir(`${expected[0]}`));
    }),
    { numRuns: 200 },
  );
});

test('a call that must reopen its file is not overtaken by a later call on another handle', async () => {
  const { disk, file } = await setUp();
  await disk.rename('/log/a', '/log/b');
  const reader = await disk.open('/log/b');
  const [, size] = await Promise.all([file.write(1, [Uint8Array.of(2)]), reader.size()]);
  expect(size).toBe(2);
});

test('a file is replaced once its reader has closed it', async () => {
  const { disk, file } = await setUp();
  await (await disk.open('/log/a.tmp', { create: true })).close();
  const replaced = disk.rename('/log/a.tmp', '/log/a');
  expect([await file.size(), await disk.readDir('/log')]).toEqual([1, ['a', 'a.tmp']]);
  await file.close();
  await replaced;
  expect(await disk.readDir('/log')).toEqual(['a']);
});

test('a change waits for another program that has a file open, but not forever', async () => {
  const { strict, disk } = await setUp();
  const scanner = await strict.open('/log/a');
  await expect(disk.rename('/log', '/trash')).rejects.toMatchObject({ code: 'EPERM' });
  const moved = disk.rename('/log', '/trash');
  await disk.exists('/log');
  await scanner.close();
  await moved;
  expect(await disk.readDir('/')).toEqual(['trash']);
});

test('a file of a removed directory never reaches a new file of the same name', async () => {
  const { disk, file } = await setUp();
  await disk.remove('/log');
  await disk.mkdir('/log');
  await disk.open('/log/a', { create: true });
  await expect(file.write(0, [Uint8Array.of(2)])).rejects.toMatchObject({ code: 'ENOENT' });
  await file.close();
});

test('a removed file that a crash left behind is never listed, and is deleted', async () => {
  const { strict, disk } = await setUp();
  await disk.remove('/log/a');
  expect(await strict.readDir('/log')).toHaveLength(1);
  expect(await new WindowsDisk(strict, nodeTimers).readDir('/log')).toEqual([]);
  expect(await strict.readDir('/log')).toEqual([]);
});
