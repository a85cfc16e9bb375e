/** A short run of `make bench ONLY=end-users`. It asserts every criterion of that benchmark except the delays. */
import { spawnSync } from 'node:child_process';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { TEST_TIMEOUT_MS } from '../../patience.ts';

test('misbehaving users stop no node, and cause no error or lost record for ordinary users', async () => {
  const [entryPoints, outfile] = [['test/bench/end-users.ts'], 'node_modules/.cache/odradek/end-users.mjs'];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const args = [outfile, '--users', '100', '--baseline', '0.01', '--minutes', '0.15', '--overtime', '2'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    timeout: TEST_TIMEOUT_MS,
  });
  expect(status, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/^met +acknowledged records that are missing: 0 of \d,\d{3}$/m);
});
