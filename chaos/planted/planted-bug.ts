/**
 * Planted bugs prove that the checks can fail. Each reintroduces a known bug by replacing one source snippet
 * at bundle time, so the production code needs no hooks. `bundle.ts` applies the change, and `hunt.ts` runs
 * seeds until a check fails.
 */
import type { ScenarioName } from '../plans/scenarios.ts';

export interface PlantedBug {
  readonly name: string;
  /** The bug's origin: its usual name and reference, or how it was found in this project. */
  readonly row: string;
  readonly file: string;
  /** The source text to replace. It must occur exactly once in `file`. */
  readonly replace: string;
  readonly by: string;
  readonly scenario: ScenarioName;
  /** The number of seeds within which the bug must be caught. */
  readonly seedsMax: number;
  /** Text that the failure message must contain. By default, any failure that the bug causes counts. */
  readonly trips?: string;
}
