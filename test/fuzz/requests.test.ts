/**
 * No request costs a node more than its size allows. The node runs in a process of its own, with a heap of 1 GiB.
 * FUZZ_MINUTES=15 runs for that long, with larger requests, from the case SEED on.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const minutes = Number(process.env.FUZZ_MINUTES ?? 0);
const timeout = (minutes + 5) * 60_000;
/** One case per API, plus a few more. */
const CASES = 70;

test('the cost of a request is linear in its size', { timeout }, async () => {
  const outfile = join(import.meta.dirname, '../../node_modules/.cache/odradek/fuzz-requests.mjs');
  const entryPoints = [join(import.meta.dirname, 'requests/main.ts')];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const extent = minutes > 0 ? [Number.POSITIVE_INFINITY, minutes] : [CASES];
  const args = ['--max-old-space-size=1024', outfile, process.env.SEED ?? '1', ...extent.map(String)];
  const lines = await new Promise<string[]>((resolve) => {
    execFile(process.execPath, args, { timeout: timeout - 10_000, maxBuffer: 2 ** 28 }, (error, stdout) =>
      resolve([...stdout.trim().split('\n'), ...(error ? [error.message.slice(0, 2000)] : [])]),
    );
  });
  expect(lines.filter((line) => line.startsWith('FINDING'))).toEqual([]);
  expect(lines.slice(-2).join('\n')).toMatch(/\n\d+ cases of \d+ APIs$/);
  if (minutes > 0) console.log(lines.at(-1));
});
