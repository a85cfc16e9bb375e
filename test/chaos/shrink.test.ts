import { expect, test } from 'vitest';
import { planOf } from '../../chaos/plans/scenarios.ts';
import { shrunkPlan } from '../../chaos/plans/shrink.ts';

/** A seed whose plan has many steps, including a kill. */
const seed = Array.from({ length: 200 }, (_, index) => index).find((each) => {
  const { steps } = planOf(each);
  return steps.length > 8 && steps.some(({ fault }) => fault.kind === 'kill');
});

test('a plan is shrunk to the steps that make it fail', async () => {
  if (seed === undefined) throw new Error('no seed has such a plan');
  const tried: string[] = [];
  const smallest = await shrunkPlan(
    seed,
    'any',
    async (plan) => {
      tried.push(JSON.stringify(plan));
      return plan.steps.some(({ fault }) => fault.kind === 'kill');
    },
    Number.POSITIVE_INFINITY,
  );
  expect(tried[0]).toBe(JSON.stringify(planOf(seed)));
  expect(smallest.seed).toBe(seed);
  expect(smallest.steps.map(({ fault }) => fault.kind)).toEqual(['kill']);
});

test('a passing plan is unchanged, and shrinking respects its time limit', async () => {
  expect(await shrunkPlan(3, 'any', async () => false, 1000)).toEqual(planOf(3));
  expect(await shrunkPlan(3, 'any', async () => true, -1)).toEqual(planOf(3));
});
