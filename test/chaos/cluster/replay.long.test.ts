import { test } from 'vitest';
import { runPlansTwice } from './support/plans.ts';

test('simulated clusters pass 4 more fault plans, and each plan replays identically', async () => {
  await runPlansTwice(5, 4);
}, 1_800_000);
