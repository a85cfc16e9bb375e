/** What a fuzzer provides to the runner in `main.ts`. */
import type { Bounds } from './cost.ts';
import type { Draw } from './draw.ts';
import type { Setup, Target } from './target.ts';

export interface Fuzzer {
  /** The kinds of case, such as one for each API. Consecutive seeds take them in turn. */
  readonly kinds: readonly Kind[];
  /** The size of a case in each class, in the fuzzer's own unit. */
  readonly sizes: Readonly<Record<'quick' | 'large', readonly [larger: number, smaller: number]>>;
}

export type Kind = (draw: Draw, size: number, seed: number) => Case;

export interface Case {
  readonly name: string;
  readonly setup: Setup;
  /** The runner measures each step. What happens between the steps is not measured. */
  steps(target: Target): AsyncIterable<Step> | Iterable<Step>;
}

export interface Step {
  readonly name: string;
  readonly requestBytes: number;
  /** @param created the number of objects that the step added to the cluster's metadata */
  bounds(created: number): Bounds;
  run(): Promise<Outcome>;
}

interface Outcome {
  /** A short result, such as an HTTP status. The summary of a run counts the steps by it. */
  readonly result: string;
  readonly responseBytes: number;
  /** The start of a response that rejects the request. */
  readonly rejection?: string | undefined;
  /** A response that is wrong on any machine. */
  readonly fault?: string | undefined;
  /** A response that a stalled machine could also cause, such as a timeout. */
  readonly suspicion?: string | undefined;
}
