/**
 * Planted bugs prove that the checks can fail. Each reintroduces a known bug by replacing one source snippet
 * while the source is loaded, so the production code needs no hooks. `hunt.ts` runs the simulator with the bug,
 * and `directed.ts` runs the bug's test.
 */
import type { ScenarioName } from '../plans/scenarios.ts';

const COMMON_SEEDS_MAX = 60;

export interface Replacement {
  readonly name: string;
  readonly file: string;
  /** The source text to replace. It must occur exactly once in `file`. */
  readonly replace: string;
  readonly by: string;
}

export interface PlantedBug extends Replacement {
  /** The bug's origin: its usual name and reference, or how it was found in this project. */
  readonly row: string;
  /** `scripted` if no generated plan has the fault that exposes the bug, so that only `test` can catch it. */
  readonly scenario: ScenarioName | 'scripted';
  /** The number of seeds within which the bug must be caught. */
  readonly seedsMax: number;
  /** Text that the simulator's failure message must contain. By default, any failure that the bug causes counts. */
  readonly trips?: string;
  /** The test that catches the bug in a quick run, instead of the simulator. Required for a rare bug. */
  readonly test?: DirectedTest;
}

/** A scripted test that passes on the real source and fails with the bug. */
export interface DirectedTest {
  readonly file: string;
  /** The test's title or a part of it. For a Raft scenario, the name of its file. */
  readonly title: string;
  /** Text that the test's error must contain. By default, the error must be a failed expectation. */
  readonly trips?: string;
}

export interface Verdict {
  readonly isCaught: boolean;
  /** The check that caught the bug, or what went wrong and the command to run next. */
  readonly text: string;
}

/** A search for a rare bug can take longer than a whole CI run. */
export function isRare({ seedsMax }: PlantedBug): boolean {
  return seedsMax > COMMON_SEEDS_MAX;
}

/** Returns `source` with the bug. Throws unless the text to replace occurs exactly once. */
export function plant(source: string, { name, file, replace, by }: Replacement): string {
  const count = source.split(replace).length - 1;
  if (count !== 1) throw new Error(`${name}: found ${count} times in ${file}, not once: ${replace}`);
  return source.replace(replace, () => by);
}
