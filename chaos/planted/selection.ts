import { createHash } from 'node:crypto';
import type { PlantedBug } from './planted-bug.ts';

/** The estimated CPU time of a quick run for one bug. */
const TEST_SECONDS = 3;
const SIMULATOR_SECONDS = 15;
/** The CPU time for the bugs that changed files add to a shard. A large change touches nearly all bugs. */
const ADDED_SECONDS_MAX = 180;

/** One of `count` equal parts. `number` starts at 1. */
export interface Shard {
  readonly number: number;
  readonly count: number;
}

/**
 * Selects the shard's share of the bugs, and those in the changed source files. If the latter cost more than
 * `ADDED_SECONDS_MAX`, `seed` chooses among them.
 */
export function selectBugs(
  bugs: readonly PlantedBug[],
  shard: Shard,
  changed: readonly string[],
  seed = 1,
): PlantedBug[] {
  const selected = new Set(bugs.filter((_, index) => index % shard.count === shard.number - 1));
  const candidates = bugs
    .filter((bug) => changed.includes(bug.file) && !selected.has(bug))
    .map((bug) => ({ bug, rank: createHash('sha256').update(`${seed} ${bug.name}`).digest().readUInt32BE() }))
    .sort((a, b) => a.rank - b.rank);
  let secondsLeft = ADDED_SECONDS_MAX;
  for (const { bug } of candidates) {
    const seconds = bug.test ? TEST_SECONDS : SIMULATOR_SECONDS;
    if (seconds > secondsLeft) continue;
    secondsLeft -= seconds;
    selected.add(bug);
  }
  return bugs.filter((bug) => selected.has(bug));
}
