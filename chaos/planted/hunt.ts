import { mkdir, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { runBundle } from '../sim/run-bundle.ts';
import { bundleWith } from './bundle.ts';
import type { PlantedBug } from './planted-bug.ts';

// Bundles are written under node_modules so that their external imports resolve.
const CACHE = resolve(import.meta.dirname, '../../node_modules/.cache/odradek');

export interface Hunt {
  /** The run that caught the bug, if any. */
  readonly caught: Failure | undefined;
  /** Failures that also occur without the planted bug, or that do not match its `trips`. */
  readonly unrelated: readonly string[];
}

interface Failure {
  readonly seed: number;
  /** The message of the check that failed. */
  readonly message: string;
}

/**
 * Runs seeds with a bug planted until a check catches it: first `knownSeed`, then `seeds` seeds from `base`.
 * Seeds that also fail without the bug are skipped.
 */
export async function hunt(bug: PlantedBug, base: number, seeds: number, knownSeed?: number): Promise<Hunt> {
  const planted = await bundled(bug);
  const unrelated: string[] = [];
  const search = async (first: number, last: number): Promise<Failure | undefined> => {
    for (let next = first; next <= last; ) {
      const failure = await firstFailure(planted, bug, next, last - next + 1);
      if (failure === undefined) break;
      const isTheBugs = bug.trips === undefined || failure.message.includes(bug.trips);
      if (isTheBugs && (await holdsWithout(bug, failure.seed))) return failure;
      unrelated.push(failure.message);
      next = failure.seed + 1;
    }
    return undefined;
  };
  try {
    const known = knownSeed === undefined ? undefined : await search(knownSeed, knownSeed);
    return { caught: known ?? (await search(base, base + seeds - 1)), unrelated };
  } finally {
    await rm(planted);
  }
}

let clean: Promise<string> | undefined;
/**
 * Caches results without a bug, by scenario and seed. Seed 1 catches half of the bugs, so it is needed often.
 */
const held = new Map<string, Promise<boolean>>();

/** Resolves to true if the seed passes with no bug planted. */
function holdsWithout(bug: PlantedBug, seed: number): Promise<boolean> {
  const key = `${bug.scenario} ${seed}`;
  const known = held.get(key);
  if (known) return known;
  clean ??= bundled(undefined);
  const holds = clean.then(async (bundle) => !(await firstFailure(bundle, bug, seed, 1)));
  held.set(key, holds);
  return holds;
}

async function bundled(bug: PlantedBug | undefined): Promise<string> {
  await mkdir(CACHE, { recursive: true });
  const outfile = `${CACHE}/planted-${bug?.name.replaceAll(/\W+/g, '-') ?? 'nothing'}.mjs`;
  await bundleWith(bug, outfile);
  return outfile;
}

async function firstFailure(
  bundle: string,
  { name, scenario }: PlantedBug,
  base: number,
  seeds: number,
): Promise<Failure | undefined> {
  const args = ['--scenario', scenario, '--base', `${base}`, '--seeds', `${seeds}`, '--brief'];
  const { code, output } = await runBundle(bundle, args);
  if (code === 0) return undefined;
  const found = /^(safety|liveness|crash) after (\d+) seeds: (.*)$/m.exec(output);
  if (found === null) throw new Error(`${name}: exit code ${code}: ${output}`);
  return { seed: base + Number(found[2]) - 1, message: `${found[1]}: ${found[3]}` };
}
