import { expect, test } from 'vitest';
import { LOOKUP_SITUATIONS } from '../../../chaos/workloads/live/lookups.ts';
import { SUBSCRIPTION_SITUATIONS } from '../../../chaos/workloads/live/subscriptions/subscription-run.ts';
import { simulate, unreached } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('subscribers receive exactly their records across failovers', { timeout: TIMEOUT_MS }, async () => {
  const output = await simulate('subscriptions', ['--scenario', 'subscriberFailovers', '--seeds', '3']);
  expect(unreached(SUBSCRIPTION_SITUATIONS, output)).toEqual([]);
});

test('lookups see every acknowledged write across failovers', { timeout: TIMEOUT_MS }, async () => {
  const output = await simulate('subscriptions', ['--scenario', 'lookups', '--seeds', '2']);
  expect(unreached(LOOKUP_SITUATIONS, output)).toEqual([]);
});
