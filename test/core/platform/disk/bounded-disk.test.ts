import { expect, test } from 'vitest';
import { boundedDisk } from '../../../../src/core/platform/disk/bounded-disk.ts';
import type { Disk } from '../../../../src/core/platform/ports.ts';

test('limits in-flight calls, queues the rest in order, and frees a slot on failure', async () => {
  const begun: string[] = [];
  const ends = new Map<string, (error?: Error) => void>();
  const exists = (path: string) =>
    new Promise<boolean>((resolve, reject) => {
      begun.push(path);
      ends.set(path, (error) => (error ? reject(error) : resolve(true)));
    });
  const disk = boundedDisk({ exists } as Partial<Disk> as Disk, 2);
  const turn = () => new Promise((resolve) => setImmediate(resolve));
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((path) => disk.exists(path));
  await turn();
  expect(begun).toEqual(['a', 'b']);
  ends.get('b')?.(new Error('no room'));
  await expect(b).rejects.toThrow('no room');
  await turn();
  expect(begun).toEqual(['a', 'b', 'c']);
  for (const path of ['a', 'c']) ends.get(path)?.();
  await turn();
  ends.get('d')?.();
  expect(await Promise.all([a, c, d])).toEqual([true, true, true]);
});
