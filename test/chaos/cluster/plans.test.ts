import { test } from 'vitest';
import { runPlansTwice } from './support/plans.ts';

test('simulated clusters pass 2 fault plans, and each plan replays identically', async () => {
  await runPlansTwice(1, 2);
}, 1_800_000);
