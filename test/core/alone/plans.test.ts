import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { bundleWith } from '../../../chaos/planted/bundle.ts';
import { runBundle } from '../../../chaos/sim/run-bundle.ts';
import { WITHOUT_FEATURES } from './replaced-files.ts';

test('simulated clusters of the core alone pass a random fault plan', async () => {
  const bundle = resolve('node_modules/.cache/odradek/plans-core.mjs');
  await bundleWith(undefined, bundle, WITHOUT_FEATURES);
  expect(readFileSync(bundle, 'utf8')).not.toMatch(/\/\/ src\/\w+\/(feature|metadata\/index)\.ts/);
  const { code, output } = await runBundle(bundle, [
    '--seeds',
    '1',
    '--base',
    process.env.SEED ?? '2',
    '--jobs',
    '1',
  ]);
  expect(code, output).toBe(0);
}, 1_800_000);
