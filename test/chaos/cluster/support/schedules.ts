import * as fc from 'fast-check';
import { RunFailure, runPlan } from '../../../../chaos/cluster/run.ts';
import type { Plan } from '../../../../chaos/plans/plan.ts';

/** The time limit for shrinking a failing plan. */
const SHRINK_TIME_MAX_MS = 120_000;
/** Generous, so that the tests pass on a busy machine. */
export const TIMEOUT_MS = 900_000;

/** Runs `numRuns` plans from a fixed seed and shrinks the first failure. */
export async function checkSchedules(
  plans: fc.Arbitrary<Plan>,
  seed: number,
  numRuns: number,
): Promise<void> {
  let shrinkUntilMs = Number.POSITIVE_INFINITY;
  const check = async (plan: Plan) => {
    // After the deadline every candidate passes, which stops the shrinking.
    if (performance.now() > shrinkUntilMs) return;
    try {
      await runPlan(plan);
    } catch (error) {
      if (!(error instanceof RunFailure)) throw error;
      shrinkUntilMs = Math.min(shrinkUntilMs, performance.now() + SHRINK_TIME_MAX_MS);
      const message = `${error.verdict}: ${error.message}\nmake sim PLAN='${JSON.stringify(plan)}'`;
      throw new Error(message, { cause: error.cause });
    }
  };
  await fc.assert(fc.asyncProperty(plans, check), { seed, numRuns });
}
