import { test } from 'vitest';
import { simulate } from './support/plans.ts';

test('simulated clusters pass a fault plan, and it replays identically', async () => {
  await simulate('twice', ['--seeds', '1', '--twice']);
}, 1_800_000);
