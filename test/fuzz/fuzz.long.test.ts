/** No request costs a node more than its size allows. `harness/main.ts` describes the environment variables. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const minutes = Number(process.env.FUZZ_MINUTES ?? 0);
/** The process prints a line for each step, which takes seconds at most. After this long without one, a request hangs. */
const SILENCE_MS_MAX = 5 * 60_000;
/** A heap of 1 GiB is the size of a small node. Without helper threads, a run uses one core and its CPU time varies less. */
const NODE_OPTIONS = ['--max-old-space-size=1024', '--single-threaded-gc'];

test('the cost of a request is linear in its size', { timeout: 0 }, async () => {
  const outfile = join(import.meta.dirname, '../../dist/test/fuzz.js');
  const entryPoints = [join(import.meta.dirname, 'harness/main.ts')];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const child = spawn(process.execPath, [...NODE_OPTIONS, outfile], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const silence = setTimeout(() => child.kill('SIGKILL'), SILENCE_MS_MAX);
  const exit = once(child, 'exit');
  const findings: string[] = [];
  let lastCase = 'the start';
  for await (const line of createInterface(child.stdout)) {
    silence.refresh();
    if (line.startsWith('CASE ')) lastCase = line;
    if (line.startsWith('FINDING ')) findings.push(line);
    if (process.env.CASE || (minutes > 0 && /^(FINDING|DONE) /.test(line))) console.log(line);
  }
  const [code, signal] = await exit;
  clearTimeout(silence);
  const end = child.killed ? 'hung' : `ended with ${signal ?? `code ${code}`}`;
  if (code !== 0) findings.push(`The process ${end} in ${lastCase}`);
  // A summary of failures shows only the message, not the difference.
  expect(findings, findings.map((line) => `${line}\n`).join('')).toEqual([]);
});
