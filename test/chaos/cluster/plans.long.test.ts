import { test } from 'vitest';
import { runPlansTwice } from './support/plans.ts';

/** With 200 plans or more, the simulator also checks coverage. */
test('simulated clusters pass 300 fault plans, and each plan replays identically', async () => {
  await runPlansTwice(1001, 300);
}, 7_200_000);
