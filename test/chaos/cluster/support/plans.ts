import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { bundleWith } from '../../../../chaos/planted/bundle.ts';
import { runBundle } from '../../../../chaos/sim/run-bundle.ts';

// Bundles are written under node_modules so that their external imports resolve.
const CACHE = resolve('node_modules/.cache/odradek');

/**
 * Runs each plan twice, like `make sim SIM_FLAGS=--twice`.
 * @throws Error with the command that reproduces the failure.
 */
export async function runPlansTwice(base: number, plans: number): Promise<void> {
  await mkdir(CACHE, { recursive: true });
  const bundle = `${CACHE}/plans-${base}.mjs`;
  await bundleWith(undefined, bundle);
  const args = ['--base', `${base}`, '--seeds', `${plans}`, '--twice', '--jobs', '1'];
  const { code, output } = await runBundle(bundle, args);
  if (code !== 0) throw new Error(output);
}
