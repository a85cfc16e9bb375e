import type { PlantedBug } from './planted-bug.ts';

/** One of `count` equal parts. `number` starts at 1. */
export interface Shard {
  readonly number: number;
  readonly count: number;
}

/** Selects the bugs in the changed source files, and the shard's share of the others. */
export function selectBugs(
  bugs: readonly PlantedBug[],
  shard: Shard,
  changed: readonly string[],
): PlantedBug[] {
  return bugs.filter(({ file }, index) => changed.includes(file) || index % shard.count === shard.number - 1);
}
