/** Whatever a generated application does, each input is processed or a dead letter, and each output exists once. */

import { env } from 'node:process';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { runDetails } from '../../chaos/plans/run-details.ts';
import { Oracle } from '../../chaos/programs/oracle.ts';
import { type Family, PROGRAMS, type Program } from '../../chaos/programs/program.ts';
import { runProgram } from '../../chaos/programs/run-program.ts';

/** The search for a planted bug uses the programs of the long tests, and needs no small counterexample. */
const RUNS = Number(env.PROGRAM_RUNS || (env.ALL_RUNS || env.PLANTED_BUG ? 100 : 10));
const SHRINK_MS = env.PLANTED_BUG ? 0 : 30_000;
const PROGRAM_MS_MAX = 10_000;

const run = (program: Program, onNote?: (line: string) => void) =>
  runProgram(program, { importsSettled: vi.dynamicImportSettled, onNote });

/** Returns the smallest failing program that was found in time, with its error. */
async function check(family: Family): Promise<string | undefined> {
  let failure: string | undefined;
  let shrinkUntilMs = Number.POSITIVE_INFINITY;
  const property = fc.property(PROGRAMS[family], async (program) => {
    if (performance.now() >= shrinkUntilMs) throw new fc.PreconditionFailure(true);
    await run(program).catch((error: Error) => {
      shrinkUntilMs = Math.min(shrinkUntilMs, performance.now() + SHRINK_MS);
      failure = `${error.name === 'Violation' ? error.message : error.stack}\nPROGRAM='${JSON.stringify(program)}'`;
      throw error;
    });
  });
  // The bias towards small inputs would spend the first runs on programs that do nothing wrong.
  await runDetails(property, { numRuns: RUNS, plugins: [fc.unbiased()] });
  return failure;
}

test.skipIf(env.PROGRAM).each<[string, Family]>([
  ['handlers of run', 'run'],
  ['for await and poll', 'loops'],
  ['transactions of run', 'runTransactions'],
  ['transactions with sendOffsets', 'pollTransactions'],
  ['groups of mixed styles', 'mixed'],
])(
  'generated programs lose and repeat nothing: %s',
  async (_, family) => {
    const failure = await check(family);
    if (failure) expect.fail(failure);
  },
  RUNS * PROGRAM_MS_MAX + SHRINK_MS,
);

// CI treats a skipped test as a failure, so the replay exists only when it is asked for.
if (env.PROGRAM)
  test('the program in PROGRAM passes', async () => {
    await run(JSON.parse(env.PROGRAM as string), (line) => process.stdout.write(`${line}\n`));
  });

test('a program causes the same events each time', async () => {
  for (const program of await fc.sample(fc.noBias(PROGRAMS.runTransactions), { numRuns: 2 }))
    expect(await run(program)).toBe(await run(program));
});

test('the oracle excuses a trap only if its warning was logged', () => {
  const oracle = new Oracle({ inputs: 1, partitions: 1, isTransactional: true });
  let wasLogged = false;
  oracle.inputs[0]?.skipWarnings.push(() => wasLogged);
  oracle.inputs[0]?.repeatWarnings.push(() => wasLogged);
  expect(() => oracle.checkPassed(oracle.unprocessed, [])).toThrow('commit passes unprocessed record');
  expect(() => oracle.checkEnd([], [])).toThrow('input lost');
  expect(() => oracle.checkEnd([0, 0], [])).toThrow('output repeated');
  wasLogged = true;
  oracle.checkEnd([], []);
  oracle.checkEnd([0, 0], []);
  expect(() => oracle.checkEnd([0, 0, 0], [])).toThrow('output repeated');
  expect(() => oracle.checkEnd([], [0])).toThrow('dead letter without failure');
});
