import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runInJobs } from '../../../chaos/sim/jobs.ts';

/** Runs three seeds in one worker, which executes `statement` for the second. */
async function verdictsWith(statement: string) {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-jobs-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const program = join(directory, 'worker.mjs');
  const handler = `async (seed) => { if (seed === 2) ${statement}; process.send({ seed }); }`;
  writeFileSync(program, `process.on('message', ${handler}).on('disconnect', () => process.exit());`);
  const outcomes = runInJobs([1, 2, 3].values(), 1, [program], { cpuSeconds: 2, checkMs: 200 });
  const verdicts = [];
  for await (const { seed, verdict } of outcomes) verdicts.push([seed, verdict]);
  return verdicts;
}

test('a seed that never returns to the event loop fails, and the other seeds still run', async () => {
  expect(await verdictsWith('for (;;) await null')).toEqual([
    [1, undefined],
    [2, 'hang'],
    [3, undefined],
  ]);
}, 60_000);

test('the error for a worker that exits names its seed', async () => {
  await expect(verdictsWith('process.exit(9)')).rejects.toThrow('exited with 9 (seed: 2)');
});
