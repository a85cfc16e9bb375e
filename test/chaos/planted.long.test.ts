import { describe, expect, test } from 'vitest';
import { PLANTED_BUGS } from '../../chaos/planted/bugs/index.ts';
import { hunt } from '../../chaos/planted/hunt.ts';

const TIMEOUT_MS = 900_000;
/** Bugs that may need more seeds are run only by `make planted`. */
const SEEDS_MAX = 50;
/** CI runs a fixed sample, such as every third bug. */
const EVERY = Number(process.env.PLANTED_EVERY ?? 1);
const quick = PLANTED_BUGS.filter(({ seedsMax }) => seedsMax <= SEEDS_MAX).filter(
  (_, at) => at % EVERY === 0,
);

/** The simulator processes run one at a time, so that concurrent tests on real clusters meet their deadlines. */
describe('planted bugs are caught', () => {
  test.each(quick)('$name ($row)', { timeout: TIMEOUT_MS }, async (bug) => {
    const { isCaught, seeds, message } = await hunt(bug);
    console.log(`${bug.name}: caught after ${seeds} of at most ${bug.seedsMax} seeds: ${message}`);
    expect(isCaught, `${bug.name} survived ${seeds} seeds of '${bug.scenario}'`).toBe(true);
  });
});
