import * as fc from 'fast-check';
import { RunFailure, runPlan } from '../cluster/run.ts';
import type { Plan } from './plan.ts';
import { runDetails } from './run-details.ts';
import { planOf, SCENARIOS, type ScenarioName } from './scenarios.ts';

/** Resolves to true if a plan still fails, so that shrinking can continue. */
export type Fails = (plan: Plan) => Promise<boolean>;

/** Matches failures by verdict only, because the message may change as the plan shrinks. */
export const failsWith =
  (verdict: RunFailure['verdict']): Fails =>
  async (plan) => {
    try {
      await runPlan(plan);
      return false;
    } catch (error) {
      if (!(error instanceof RunFailure)) throw error;
      return error.verdict === verdict;
    }
  };

/**
 * Shrinks a seed's plan with fast-check for at most `timeMsMax` of real time. Returns the smallest failing
 * plan.
 */
export async function shrunkPlan(
  seed: number,
  scenario: ScenarioName,
  fails: Fails,
  timeMsMax: number,
): Promise<Plan> {
  const untilMs = performance.now() + timeMsMax;
  const property = fc.property(SCENARIOS[scenario] as fc.Arbitrary<Plan>, async (drawn) => {
    // After the deadline every candidate passes, which stops the shrinking.
    return performance.now() > untilMs || !(await fails({ ...drawn, seed }));
  });
  // These options generate the same plan as `planOf`.
  const { counterexample } = await runDetails(property, { seed, numRuns: 1 });
  return counterexample ? { ...counterexample[0], seed } : await planOf(seed, scenario);
}
