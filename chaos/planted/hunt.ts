/** Searches for a seed with which the simulator catches a planted bug. */
import type { PlantedBug, Verdict } from './planted-bug.ts';

export interface Failure {
  readonly seed: number;
  /** The message of the check that failed. */
  readonly message: string;
}

/** Runs the scenario of one bug. */
export interface Simulator {
  /** Runs the seeds from `first` to `last` with the bug, and stops at the first failure. */
  withBug(first: number, last: number): Promise<Failure | undefined>;
  withoutBug(seed: number): Promise<Failure | undefined>;
}

export interface Search {
  /** A seed to try before the others. */
  readonly knownSeed: number | undefined;
  readonly first: number;
  readonly count: number;
}

export interface Hunt extends Verdict {
  /** The run that caught the bug, if any. */
  readonly caught?: Failure;
}

/**
 * Runs seeds until one fails with the bug and passes without it. A seed that also fails without the bug has
 * found a real defect, and ends the search.
 */
export async function hunt(bug: PlantedBug, search: Search, simulator: Simulator): Promise<Hunt> {
  const { knownSeed, count } = search;
  const ranges = [[search.first, search.first + count - 1]];
  if (knownSeed !== undefined) ranges.unshift([knownSeed, knownSeed]);
  // The known seed is usually the first of the range, and need not run twice.
  if (knownSeed === search.first) ranges[1][0] += 1;
  const others: string[] = [];
  for (const [first, last] of ranges) {
    for (let next = first; next <= last;) {
      const failure = await simulator.withBug(next, last);
      if (failure === undefined) break;
      const { seed, message } = failure;
      const real = await simulator.withoutBug(seed);
      if (real !== undefined) {
        const command = `make sim SEED=${seed} SCENARIO=${bug.scenario}`;
        const text = `seed ${seed} FAILS WITHOUT THE BUG: ${real.message}\n  reproduce it with: ${command}`;
        return { isCaught: false, text };
      }
      if (message.includes(bug.trips ?? ''))
        return { isCaught: true, text: `caught by seed ${seed}; ${message}`, caught: failure };
      others.push(`\n  another check failed: ${message}`);
      next = seed + 1;
    }
  }
  const command = `make planted RECORD=1 ONLY="${bug.name}"`;
  return { isCaught: false, text: `NOT CAUGHT in ${count} seeds; search with: ${command}${others.join('')}` };
}
