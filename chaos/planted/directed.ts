/** Runs the directed tests of planted bugs, and decides whether a test caught its bug. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { EXEC_ARGV } from '../sim/jobs.ts';
import type { DirectedTest, Replacement, Verdict } from './planted-bug.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const VITEST = ['node_modules/vitest/vitest.mjs', 'run', '--config', 'chaos/planted/vitest.config.ts'];

/** What `vitest.config.ts` reports. */
export interface TestRun {
  /** True if a test imported the bug's file, so that the replacement was applied. */
  readonly isPlanted: boolean;
  /** Errors outside any test, such as a failed import. */
  readonly fileErrors: readonly string[];
  /** The tests that ran. `error` starts with the error's name. */
  readonly tests: readonly {
    readonly file: string;
    readonly name: string;
    readonly error: string | undefined;
  }[];
}

/** Runs tests in one process, with `bug` planted if it is given. */
export function runTests(tests: readonly DirectedTest[], bug?: Replacement): Promise<TestRun> {
  const files = new Set(tests.map(({ file }) => file));
  const titles = tests.map(({ title }) => patternOf(title)).join('|');
  const args = [...EXEC_ARGV, ...VITEST, ...files, `--testNamePattern=${titles}`];
  // A bug is known to be caught with the default seed of property tests, but not with every seed.
  const env = { ...process.env, PLANTED_BUG: bug && JSON.stringify(bug), SEED: undefined, NO_COLOR: '1' };
  return new Promise((done) => {
    execFile(process.execPath, args, { cwd: ROOT, env, maxBuffer: 2 ** 26 }, (_, stdout, stderr) => {
      const report = /^test run: (.*)$/m.exec(stdout);
      const crashed = { isPlanted: false, fileErrors: [`Vitest crashed: ${stderr}`], tests: [] };
      done(report ? (JSON.parse(report[1]) as TestRun) : crashed);
    });
  });
}

/** Compares a run of `test` on the real source with a run that has the bug planted. */
export function judgeTest(test: DirectedTest, real: TestRun, planted: TestRun): Verdict {
  const command = `npx vitest run ${test.file} -t '${patternOf(test.title)}'`;
  const failed = (text: string): Verdict => ({ isCaught: false, text: `${text}; its test is: ${command}` });
  const resultsIn = (run: TestRun) =>
    run.tests.filter(({ file, name }) => file === test.file && name.includes(test.title));
  const errorsIn = (run: TestRun) => resultsIn(run).flatMap(({ error }) => error ?? []);

  const [realError] = resultsIn(real).length > 0 ? errorsIn(real) : real.fileErrors;
  if (realError !== undefined) return failed(`FAILS WITHOUT THE BUG: ${firstLine(realError)}`);
  if (resultsIn(real).length === 0) return failed('NO TEST has this title');
  if (planted.fileErrors.length > 0) return failed(`NOT RUN: ${planted.fileErrors[0]}`);
  if (!planted.isPlanted) return failed("NOT PLANTED, because the test does not import the bug's file");
  const errors = errorsIn(planted);
  if (errors.length === 0) return failed('NOT CAUGHT');
  const expected = errors.find((error) => error.includes(test.trips ?? 'AssertionError: '));
  if (expected === undefined) return failed(`NOT CAUGHT by the expected check: ${firstLine(errors[0])}`);
  return { isCaught: true, text: `caught by the test "${test.title}"; ${firstLine(expected)}` };
}

/** Special characters become wildcards, so that the pattern is also safe in a shell's single quotes. */
function patternOf(title: string): string {
  return title.replaceAll(/[^\p{L}\p{N} ,:;_=-]/gu, '.');
}

function firstLine(text: string): string {
  return text.split('\n', 1)[0];
}
