import { resolve } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { planOf } from '../../../chaos/plans/scenarios.ts';
import { bundleWith } from '../../../chaos/planted/bundle.ts';
import { runBundle } from '../../../chaos/sim/run-bundle.ts';
import { CACHE } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

const BUNDLES = ['replay.mjs', 'another path/of another length/Zoë.mjs'].map((path) => resolve(CACHE, path));

beforeAll(async () => {
  for (const bundle of BUNDLES) await bundleWith(undefined, bundle);
});

test.each([
  // This workload seed draws the one codec whose compressor loads separately.
  ['zstd', { ...(await planOf(1)), workloadSeed: 2, forMs: 2000, steps: [], pausesMs: { compressed: 100 } }],
  ['random faults and workloads', await planOf(Number(process.env.SEED ?? 5))],
  ['an ordered queue', await planOf(1, 'queueOrder')],
  ['backups', await planOf(1, 'backupFailovers')],
  ['a mirror', await planOf(1, 'mirrorFailovers')],
  ['subscribers', await planOf(3, 'subscriberNetwork')],
  ['tiered storage', await planOf(3, 'tierLifecycle')],
])(
  'a plan with %s has the same trace in two processes and two paths',
  { timeout: TIMEOUT_MS },
  async (_, plan) => {
    const hashes = [];
    for (const bundle of BUNDLES) {
      const { code, output } = await runBundle(bundle, ['--plan', JSON.stringify(plan), '--verbose']);
      expect(code, output).toBe(0);
      hashes.push(/"traceHash":"(\w+)"/.exec(output)?.[1]);
    }
    expect(hashes[0]).toHaveLength(24);
    expect(hashes[1]).toBe(hashes[0]);
  },
);
