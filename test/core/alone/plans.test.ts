import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { planArbitrary } from '../../../chaos/plans/plan.ts';
import { bundleWith } from '../../../chaos/planted/bundle.ts';
import { runBundle } from '../../../chaos/sim/run-bundle.ts';
import { WITHOUT_FEATURES } from './replaced-files.ts';

/** The workload `retention` also keeps a live table open, which requires subscriptions. */
const WITHOUT_TABLE = [
  resolve('chaos/workloads/live/expiring-table.ts'),
  'export const expiringTable = () => ({ stop() {}, waitingFor: () => [] });',
] as const;

test('simulated clusters of the core alone pass a random fault plan', async () => {
  const bundle = resolve('node_modules/.cache/odradek/plans-core.mjs');
  await bundleWith(undefined, bundle, new Map([...WITHOUT_FEATURES, WITHOUT_TABLE]));
  expect(readFileSync(bundle, 'utf8')).not.toMatch(/\/\/ src\/\w+\/(feature|metadata\/index)\.ts/);
  // The scenario `any` also draws the workloads of features, which these nodes lack.
  const seed = Number(process.env.SEED ?? 3);
  const [plan] = await fc.sample(planArbitrary, { seed, numRuns: 1 });
  const { code, output } = await runBundle(bundle, ['--plan', JSON.stringify({ ...plan, seed })]);
  expect(code, output).toBe(0);
}, 1_800_000);
