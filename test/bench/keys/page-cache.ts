/**
 * Sets whether a store's files are in the page cache. A benchmark cannot leave that to the kernel, because some virtual
 * machines reclaim pages that have been idle for a minute, even with free memory (Linux's DAMON).
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** Runs `dd` on all files, of which a store may delete some meanwhile. `find` ignores the exit code of `dd`. */
async function ddEach(directory: string, ...operands: string[]): Promise<void> {
  const files = [directory, '-ignore_readdir_race', '-type', 'f'];
  const args = [...files, '-exec', 'dd', 'if={}', 'status=none', ...operands, ';'];
  const { stderr } = await run('find', args, { env: { ...process.env, LC_ALL: 'C' } });
  const failure = stderr.split('\n').find((line) => line !== '' && !line.includes('No such file'));
  if (failure) throw new Error(failure);
}

export const readIntoPageCache = (directory: string): Promise<void> =>
  ddEach(directory, 'of=/dev/null', 'bs=1M');

export async function dropFromPageCache(directory: string): Promise<void> {
  // The kernel keeps dirty pages.
  await run('sync', ['--file-system', directory]);
  await ddEach(directory, 'iflag=nocache', 'count=0');
}
