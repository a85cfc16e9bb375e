import { appendFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Reporter, TestCase, TestModule } from 'vitest/node';

const SHOWN_MS_MIN = 30_000;
/** Matches a narrower reproduction command at the end of a failure message, such as one for a single seed. */
const OWN_COMMAND = /\bmake (?:sim|chaos|fuzz|matrix) [^\n]{1,200}$/m;
const TIMED_OUT = /^(Test|Hook) timed out in \d+ms/;

export interface FileResult {
  readonly path: string;
  readonly ms: number;
  readonly passed: number;
  readonly failed: number;
  /** The name and the first line of the error of each failed test. */
  readonly failures?: readonly string[];
  /** True if the file failed, but only by exceeding the time limits of its tests or hooks. */
  readonly hasOnlyTimedOut?: boolean;
  /** The names of the skipped tests. */
  readonly skipped: readonly string[];
}

/**
 * Prints the durations of slow files after a run, and a command that reproduces each failure. If `TEST_RESULTS`
 * names a file, appends each `FileResult` to it as a line of JSON.
 */
export class Verdict implements Reporter {
  readonly #note: string | undefined;

  /** @param note A line about the selection of files, to print after the run. */
  constructor(note?: string) {
    this.#note = note;
  }

  onTestRunEnd(files: readonly TestModule[], unhandledErrors: readonly unknown[]): void {
    // An unhandled error belongs to no file, so repeating one must not turn the run green.
    const results = files.map((file) => ({
      ...summarize(file),
      hasOnlyTimedOut: unhandledErrors.length === 0 && hasOnlyTimedOut(file),
    }));
    if (process.env.TEST_RESULTS)
      appendFileSync(
        process.env.TEST_RESULTS,
        results.map((result) => `${JSON.stringify(result)}\n`).join(''),
      );
    const long = results.filter(({ ms }) => ms >= SHOWN_MS_MIN).sort((a, b) => b.ms - a.ms);
    for (const { path, ms } of long) console.log(`${(ms / 60_000).toFixed(1).padStart(5)} min  ${path}`);
    if (this.#note) console.log(this.#note);

    const failed = files.filter((file) => !file.ok());
    if (failed.length === 0) return;
    console.log('\nWhat failed, and how to repeat it:');
    const seed = process.env.SEED ? `SEED=${process.env.SEED} ` : '';
    for (const file of failed) {
      const tests = [...file.children.allTests('failed')].map((test) => commandOf(file, test));
      // A file that cannot be imported, or whose hooks fail, has no failed test.
      for (const command of tests.length > 0 ? tests : [`npx vitest run ${pathOf(file)}`])
        console.log(`  ${command.startsWith('make ') ? '' : seed}${command}`);
    }
  }
}

const pathOf = ({ moduleId }: TestModule): string => relative(process.cwd(), moduleId);

/** Includes the causes, because the error of a property test says only that it failed. */
function firstLines(error: { message?: string; cause?: object } | undefined, causesLeft = 2): string {
  const line = String(error?.message?.split('\n')[0]?.slice(0, 300));
  return error?.cause && causesLeft > 0 ? `${line}: ${firstLines(error.cause, causesLeft - 1)}` : line;
}

function summarize(file: TestModule): FileResult {
  const { duration, collectDuration } = file.diagnostic();
  const failures = [...file.children.allTests('failed')].map(
    (test) => `${test.fullName}: ${firstLines(test.result().errors?.[0])}`,
  );
  return {
    path: pathOf(file),
    // Some files install their clients while they are imported.
    ms: duration + collectDuration,
    passed: [...file.children.allTests('passed')].length,
    // A failed import or hook fails no test, and marks the file's tests as skipped.
    failed: file.ok() ? 0 : Math.max(failures.length, 1),
    failures,
    skipped: file.ok() ? [...file.children.allTests('skipped')].map(({ fullName }) => fullName) : [],
  };
}

function hasOnlyTimedOut(file: TestModule): boolean {
  const errors = [
    ...[file, ...file.children.allSuites()].flatMap((suite) => suite.errors()),
    ...[...file.children.allTests('failed')].flatMap((test) => test.result().errors ?? []),
  ];
  return errors.length > 0 && errors.every(({ message }) => TIMED_OUT.test(message));
}

function commandOf(file: TestModule, test: TestCase): string {
  const [error] = test.result().errors ?? [];
  const [own] = OWN_COMMAND.exec(error?.message ?? '') ?? [];
  if (own !== undefined) return own;
  // The title becomes a regular expression inside a shell command, so special characters become wildcards.
  const parts = test.fullName.split(' > ').map((part) => part.replaceAll(/[^\p{L}\p{N} ,:;_=-]/gu, '.'));
  return `npx vitest run ${pathOf(file)} -t '${parts.join('.*')}'`;
}
