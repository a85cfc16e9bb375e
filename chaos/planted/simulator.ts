/** Runs bundles of the simulator, with and without a planted bug, in child processes. */
import { mkdir, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { runBundle } from '../sim/run-bundle.ts';
import { bundleWith } from './bundle.ts';
import type { Failure, Simulator } from './hunt.ts';
import type { PlantedBug } from './planted-bug.ts';

// Bundles are written under node_modules so that their external imports resolve.
const CACHE = resolve(import.meta.dirname, '../../node_modules/.cache/odradek');

let realBundle: Promise<string> | undefined;
/** The results without a bug, by scenario and seed. Most bugs share both with another bug. */
const realRuns = new Map<string, Promise<Failure | undefined>>();

/** Bundles the simulator with `bug`, and deletes the bundle once `use` has finished. */
export async function withSimulator<T>(
  bug: PlantedBug,
  use: (simulator: Simulator) => Promise<T>,
): Promise<T> {
  const bundle = await bundled(bug);
  try {
    return await use({
      withBug: (first, last) => runPlanted(bundle, bug.scenario, first, last),
      withoutBug: (seed) => {
        const key = `${bug.scenario} ${seed}`;
        const run = realRuns.get(key) ?? runReal(bug.scenario, seed);
        realRuns.set(key, run);
        return run;
      },
    });
  } finally {
    await rm(bundle);
  }
}

async function bundled(bug: PlantedBug | undefined): Promise<string> {
  await mkdir(CACHE, { recursive: true });
  const outfile = `${CACHE}/planted-${bug?.name.replaceAll(/\W+/g, '-') ?? 'nothing'}.mjs`;
  await bundleWith(bug, outfile);
  return outfile;
}

async function runPlanted(
  bundle: string,
  scenario: string,
  first: number,
  last: number,
): Promise<Failure | undefined> {
  const args = ['--scenario', scenario, '--base', `${first}`, '--seeds', `${last - first + 1}`, '--brief'];
  const { code, output } = await runBundle(bundle, args);
  if (code === 0) return undefined;
  const found = /^(safety|liveness|crash) after (\d+) seeds: (.*)$/m.exec(output);
  if (found === null) throw new Error(`the simulator exited with code ${code}: ${output}`);
  return { seed: first + Number(found[2]) - 1, message: `${found[1]}: ${found[3]}` };
}

/** Runs without `--brief`, so that the simulator adds a failing plan to the kept plans and prints its entry. */
async function runReal(scenario: string, seed: number): Promise<Failure | undefined> {
  realBundle ??= bundled(undefined);
  const args = ['--scenario', scenario, '--base', `${seed}`, '--seeds', '1', '--jobs', '1', '--all'];
  const { code, output } = await runBundle(await realBundle, args);
  if (code === 0) return undefined;
  // The run has its own summary and command. CI would mistake the simulator's summary for it.
  return { seed, message: output.replace(/^(1 plans, |reproduce it with: ).*\n/gm, '').trim() };
}
