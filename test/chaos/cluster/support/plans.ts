import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { bundleWith } from '../../../../chaos/planted/bundle.ts';
import { runBundle } from '../../../../chaos/sim/run-bundle.ts';

// Bundles are written under node_modules so that their external imports resolve.
export const CACHE = resolve('node_modules/.cache/odradek');

/**
 * Runs the simulator's command line in one process, and returns its output.
 * @throws Error with the command that reproduces the failure.
 */
export async function simulate(name: string, args: readonly string[]): Promise<string> {
  await mkdir(CACHE, { recursive: true });
  const bundle = `${CACHE}/plans-${name}.mjs`;
  await bundleWith(undefined, bundle);
  const { code, output } = await runBundle(bundle, [...args, '--jobs', '1']);
  if (code !== 0) throw new Error(output);
  return output;
}

/** Returns the situations that no run reached. The coverage table lists expected situations even if their count is 0. */
export function unreached(situations: readonly string[], ...outputs: readonly string[]): string[] {
  const rows = outputs.join('\n').matchAll(/^situation: (.+?) +[1-9]\d* +[\d.]+ %$/gm);
  const reached = new Set(Array.from(rows, ([, name]) => name));
  return situations.filter((name) => !reached.has(name));
}
