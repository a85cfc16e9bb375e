import { expect, test } from 'vitest';
import type { Plan } from '../../../chaos/plans/plan.ts';
import { simulate } from './support/plans.ts';

test('no send is rejected without faults', async () => {
  const seeds = { seed: 1, diskSeed: 1, networkSeed: 1, workloadSeed: 1 };
  const pausesMs = { producers: 60, reader: 500, group: 300 };
  const plan: Plan = { ...seeds, nodes: 3, forMs: 5000, ratios: {}, pausesMs, steps: [] };
  const output = await simulate('no-faults', ['--plan', JSON.stringify(plan)]);
  expect(Number(/(\d+) records acknowledged/.exec(output)?.[1])).toBeGreaterThan(100);
});
