/**
 * `seeds.json` holds the seed that last caught each planted bug that has no directed test. A hunt tries that seed
 * first, which usually saves the runs before it. A code change can alter the run, so the seed is only a hint.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { PLANTED_BUGS } from './bugs/index.ts';

// Relative to the working directory, which is the project root even when this file is bundled.
const FILE = 'chaos/planted/seeds.json';

export function knownSeeds(): Record<string, number> {
  return JSON.parse(readFileSync(FILE, 'utf8')) as Record<string, number>;
}

/** Stores the seed that caught a bug, and drops the seeds of bugs that no longer exist or have a test. */
export function recordSeed(name: string, seed: number): void {
  const known = { ...knownSeeds(), [name]: seed };
  const entries = PLANTED_BUGS.filter(({ test }) => !test).map(({ name }) => [name, known[name]]);
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`);
}
