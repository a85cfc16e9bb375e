/** Divides the work of building a table into slices, so that a node keeps its session while it loads many jobs. */

/** Yields after each step, with about the number of bytes that the step has processed besides `STEP_COST`. */
export type LoadSteps = Generator<number, void, undefined>;

const STEP_COST = 256;
/** At most 1,000 steps, which take a few milliseconds. */
const SLICE_COST = 1_000 * STEP_COST;

/** Runs the steps of one turn of the event loop, and returns true if none is left. */
export function runSlice(steps: LoadSteps): boolean {
  for (let cost = 0; cost < SLICE_COST; ) {
    const { done, value } = steps.next();
    if (done) return true;
    cost += STEP_COST + value;
  }
  return false;
}
