import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { withFixedStacks } from '../../../chaos/sim/real-world.ts';

/** Simulates until `code` has called `done`. It needs its own process, because the test runner uses real timers. */
async function outcomeOf(code: string) {
  const contents = `
    import { Timeline } from './chaos/sim/timeline.ts';
    const world = new Timeline({ seed: 1, isIsolated: true });
    const tick = () => world.schedule(1, 'tick', tick);
    tick();
    let isDone = false;
    const done = () => world.schedule(0, 'done', () => { isDone = true; });
    world.schedule(10, 'code', () => { ${code} });
    world.runUntil(() => isDone, Infinity).then(() => 'passed', String).then(console.log);`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: '.' },
    bundle: true,
    platform: 'node',
    write: false,
  });
  return (await promisify(execFile)(process.execPath, ['--eval', outputFiles[0].text])).stdout;
}

test.each([
  ['Promise.resolve().then(done)', 'passed'],
  ['setTimeout(done, 0)', 'is pending (Timeout)'],
  ["require('node:fs').stat('.', done)", 'is pending (FSReqCallback)'],
  ['setTimeout(done, 0).unref()', 'a real callback has changed the simulation'],
  ["require('node:crypto').randomBytes(1, done)", 'a real callback has changed the simulation'],
])('an isolated simulation that calls %s ends with "%s"', async (code, outcome) => {
  expect(await outcomeOf(code)).toContain(outcome);
});

test('a stack that is read during a run has no path, and the error that ends the run keeps its own', async () => {
  const [stack, error] = await withFixedStacks(
    async () => [new Error('sent').stack, new Error('thrown')] as const,
  );
  expect(stack).toBe('Error: sent\n    at handler (worker.js:1:1)');
  expect(error.stack).toContain('real-world.test.ts');
});
