import { expect, test } from 'vitest';
import { TIER_SITUATIONS } from '../../../chaos/workloads/core/tiers/index.ts';
import { simulate, unreached } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('tiered topics survive faults of the nodes and of the store', { timeout: TIMEOUT_MS }, async () => {
  let output = '';
  for (const scenario of ['tierTransactions', 'tierRetention', 'tierUncleanElections'])
    output += await simulate('tiers', ['--scenario', scenario, '--seeds', '2', '--jobs', '1']);
  expect(unreached(TIER_SITUATIONS, output)).toEqual([]);
});
