import { test } from 'vitest';
import { runPlansTwice } from './support/plans.ts';

test('simulated clusters pass a fault plan, and it replays identically', async () => {
  await runPlansTwice(1, 1);
}, 1_800_000);
