import { readFile } from 'node:fs/promises';
import { basename, relative, resolve } from 'node:path';
import { build } from 'esbuild';
import { type PlantedBug, plant } from './planted-bug.ts';

const ROOT = resolve(import.meta.dirname, '../..');

/**
 * Bundles the simulator with one bug planted. Fails unless the text to replace occurs exactly once. `replaced` has the
 * text of whole files by their paths.
 */
export async function bundleWith(
  bug: PlantedBug | undefined,
  outfile: string,
  replaced: ReadonlyMap<string, string> = new Map(),
): Promise<void> {
  let isPlanted = false;
  await build({
    entryPoints: [resolve(ROOT, 'chaos/sim/main.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'silent',
    plugins: [
      {
        name: 'replace',
        setup: ({ onLoad }) => {
          for (const [file, contents] of replaced)
            onLoad({ filter: new RegExp(`${basename(file)}$`) }, ({ path }) =>
              path === file ? { contents, loader: 'ts' } : undefined,
            );
        },
      },
      {
        name: 'plant',
        setup: ({ onLoad }) => {
          if (bug === undefined) return;
          onLoad({ filter: new RegExp(`${basename(bug.file)}$`) }, async ({ path }) => {
            if (relative(ROOT, path) !== bug.file) return undefined;
            isPlanted = true;
            return { contents: plant(await readFile(path, 'utf8'), bug), loader: 'ts' };
          });
        },
      },
    ],
  });
  if (bug !== undefined && !isPlanted)
    throw new Error(`${bug.name}: ${bug.file} is not part of the simulator`);
}
