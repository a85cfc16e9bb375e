/**
 * Notices changes of a file and of those that it imports. It polls by path, which also works with atomic saves and on
 * shared volumes. esbuild, the compiler of tsx, finds the imports. Its own watch mode can outlive a killed parent.
 */

import { readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type * as Esbuild from 'esbuild';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { ENV_FILE } from './environment.ts';
import { fileAbove } from './load.ts';
import { configsFrom } from './tsconfig.ts';

const POLL_MS = 200;
/** Only another scan notices that a missing file or package has appeared. */
const POLLS_PER_SCAN = 5;

interface Imports {
  /** The stamp of each file before it was read. */
  readonly stamps: ReadonlyMap<string, string>;
  readonly hasErrors: boolean;
}

/** Calls `onChange` at the start and after each change, until the process exits. */
export async function watchImports(
  esbuild: typeof Esbuild,
  path: string,
  onChange: () => void,
): Promise<never> {
  let last: string | undefined;
  for (;;) {
    const { stamps, hasErrors } = await scan(esbuild, path);
    const current = [...stamps].sort().join();
    if (current !== last) onChange();
    last = current;
    for (let polls = 0; !hasErrors || polls < POLLS_PER_SCAN; polls++) {
      await sleep(nodeTimers, POLL_MS);
      if ([...stamps].some(([file, stamp]) => stampOf(file) !== stamp)) break;
    }
  }
}

async function scan(esbuild: typeof Esbuild, path: string): Promise<Imports> {
  const [manifest, tsconfig] = ['package.json', 'tsconfig.json'].map((name) =>
    fileAbove(dirname(path), name),
  );
  const configs = [resolve(ENV_FILE), manifest ?? [], tsconfig ? configsFrom(tsconfig) : []].flat();
  const stamps = new Map([path, ...configs].map((file) => [file, stampOf(file)]));
  const onLoad = ({ path: file }: Esbuild.OnLoadArgs): Esbuild.OnLoadResult => {
    stamps.set(file, stampOf(file));
    const real = realpathSync(file);
    // The real path of a workspace's package is outside node_modules, so its imports are followed.
    return /[\\/]node_modules[\\/]|\.node$/.test(real)
      ? { contents: '', loader: 'js' }
      : { contents: readFileSync(real), loader: 'default', resolveDir: dirname(real) };
  };
  try {
    await esbuild.build({
      entryPoints: [path],
      bundle: true,
      write: false,
      platform: 'node',
      format: 'esm',
      external: ['odradek'],
      // Unlike a bundler, Node.js ignores the condition `module`.
      conditions: [],
      // A stamp of the link's own path also changes when the link gets another target.
      preserveSymlinks: true,
      logLevel: 'silent',
      plugins: [
        { name: 'stamps', setup: (build) => build.onLoad({ filter: /^/, namespace: 'file' }, onLoad) },
      ],
    });
    return { stamps, hasErrors: false };
  } catch (error) {
    // The application's process reports these errors. An emptied package also lacks its exports, which is no mistake.
    const { errors } = error as Partial<Esbuild.BuildFailure>;
    return { stamps, hasErrors: errors?.some(({ text }) => !text.startsWith('No matching export')) ?? true };
  } finally {
    await esbuild.stop();
  }
}

function stampOf(file: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(file);
    return `${ino} ${size} ${mtimeMs}`;
  } catch {
    return 'missing';
  }
}
