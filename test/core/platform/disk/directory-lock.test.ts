import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, test } from 'vitest';
import { lockDirectory } from '../../../../src/core/platform/disk/directory-lock.ts';

const canUnshare = spawnSync('unshare', ['-rn', 'true']).status === 0;

/** Starts a process that locks the directory from its own network namespace, as another container would. */
async function lockedElsewhere(dir: string): Promise<ChildProcess> {
  const contents = `import { lockDirectory } from './disk/directory-lock.ts';
    await lockDirectory('${dir}');
    console.log('locked');
    setInterval(() => {}, 1000);`;
  const stdin = { contents, resolveDir: resolve(import.meta.dirname, '../../../../src/core/platform') };
  const [script] = buildSync({
    stdin,
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  }).outputFiles;
  const args = ['-rn', process.execPath, '--input-type=module', '-e', script?.text ?? ''];
  const child = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(child.stdout, 'data');
  return child;
}

test.runIf(canUnshare)(
  'a directory shared by two containers stays locked until its holder is killed',
  async () => {
    const dir = await mkdtemp(join(tmpdir(), 'odradek-'));
    const other = await lockedElsewhere(dir);
    await expect(lockDirectory(dir)).rejects.toMatchObject({ code: 'EBUSY' });
    other.kill('SIGKILL');
    await once(other, 'exit');
    await lockDirectory(dir);
    await expect(lockDirectory(dir)).rejects.toMatchObject({ code: 'EBUSY' });
    await rm(dir, { recursive: true });
  },
);

test('many locks share one exit listener', async () => {
  const before = process.listenerCount('exit');
  const directories = await Promise.all([1, 2, 3].map(() => mkdtemp(join(tmpdir(), 'odradek-'))));
  const releases = await Promise.all(directories.map(lockDirectory));
  expect(process.listenerCount('exit')).toBeLessThanOrEqual(before + 1);
  for (const release of releases) release();
  expect(process.listenerCount('exit')).toBe(before);
  for (const directory of directories) await rm(directory, { recursive: true });
});
