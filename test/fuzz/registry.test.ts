/**
 * No request to the schema registry fails with 5xx, or costs more than its size and `registry.workMax` allow. The node
 * runs in a process of its own, with a heap of 1 GiB. FUZZ_MINUTES=15 runs for that long, with larger requests, from the
 * case SEED on.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const minutes = Number(process.env.FUZZ_MINUTES ?? 0);
const timeout = (minutes + 5) * 60_000;

test('the cost of a request to the registry is bounded', { timeout }, async () => {
  const outfile = join(import.meta.dirname, '../../dist/test/fuzz/registry.js');
  const entryPoints = [join(import.meta.dirname, 'registry/main.ts')];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const args = ['--max-old-space-size=1024', outfile, process.env.SEED ?? '0', String(minutes)];
  const lines = await new Promise<string[]>((resolve) => {
    execFile(process.execPath, args, { timeout: timeout - 10_000, maxBuffer: 2 ** 28 }, (error, stdout) =>
      resolve([...stdout.trim().split('\n'), ...(error ? [error.message.slice(0, 2000)] : [])]),
    );
  });
  expect(lines.filter((line) => line.startsWith('FINDING'))).toEqual([]);
  // If the process died, the last lines name the case.
  expect(lines.slice(-2).join('\n')).toMatch(/\n\d+ cases, \d+ requests/);
  if (minutes > 0) console.log(lines.at(-1));
});
