import { expect, test } from 'vitest';
import { planOf } from '../../chaos/plans/scenarios.ts';
import { shrunkPlan } from '../../chaos/plans/shrink.ts';

/** A seed whose plan has many steps, including a kill. */
const seed = (await Promise.all(Array.from({ length: 200 }, (_, index) => planOf(index)))).find(
  ({ steps }) => steps.length > 8 && steps.some(({ fault }) => fault.kind === 'kill'),
)?.seed;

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
  expect(tried[0]).toBe(JSON.stringify(await planOf(seed)));
  expect(smallest.seed).toBe(seed);
  expect(smallest.steps.map(({ fault }) => fault.kind)).toEqual(['kill']);
});

test('a passing plan is unchanged, and shrinking respects its time limit', async () => {
  expect(await shrunkPlan(3, 'any', async () => false, 1000)).toEqual(await planOf(3));
  expect(await shrunkPlan(3, 'any', async () => true, -1)).toEqual(await planOf(3));
});
