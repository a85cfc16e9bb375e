/** Runs one command of a CI run and counts its results. */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileResult } from '../verdict.ts';
import { skipReason } from './skips.ts';

export interface Stage {
  readonly title: string;
  /** A shell command. */
  readonly command: string;
  /** Runs at the lowest priority, and prints its output only when it has finished. */
  readonly isBackground?: boolean;
  /** The command counts as one test, which passes if it exits with 0. */
  readonly isOneTest?: boolean;
  /** The command without its test files. If it is given, a file that has only timed out runs once more. */
  readonly runner?: string;
}

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** One line for each skipped or failed test. */
  readonly notes: readonly string[];
}

export interface StageResult extends Stage, Counts {
  readonly seconds: number;
  readonly files: readonly FileResult[];
  /** The stages that decide the files which have only timed out. The counts omit those files. */
  readonly repeats: readonly Stage[];
}

/** More timeouts in one stage indicate a fault, and repeating them could exceed the time limit of CI. */
const REPEATS_MAX = 3;

/** Matches the last line of `make sim` and of `make planted`, which do not use vitest. */
const SUMMARY = /^(\d+) (?:plans|planted bugs), (\d+) failed/m;

/** Counts the results of a command. A failed command without a failed test counts as one failure. */
export function countResults(
  files: readonly FileResult[],
  output: string,
  isSuccess: boolean,
  allowsSkips = true,
): Counts {
  const summary = SUMMARY.exec(output);
  let [passed, failed, skipped] = summary
    ? [Number(summary[1]) - Number(summary[2]), Number(summary[2]), 0]
    : [0, 0, 0];
  const notes: string[] = [];
  // A planted bug's test is meant to fail, so only the summary counts.
  for (const file of summary ? [] : files) {
    passed += file.passed;
    failed += file.failed;
    // Often only the end of a log is kept, so the summary names the failures again.
    if (file.failed > 0 && file.failures)
      for (const failure of file.failures.length > 0 ? file.failures.slice(0, 5) : ['its import or a hook'])
        notes.push(`${file.path} > FAILED: ${failure}`);
    for (const name of file.skipped) {
      const reason = allowsSkips ? skipReason(file.path, name) : undefined;
      if (reason === undefined) failed += 1;
      else skipped += 1;
      const verdict =
        reason === undefined
          ? `FAILED: skipped${allowsSkips ? ', but not listed in test/ci/skips.ts' : ''}`
          : `skipped, because ${reason}`;
      notes.push(`${file.path} > ${name}: ${verdict}`);
    }
  }
  const isEmpty = passed + skipped === 0;
  return { passed, failed: failed === 0 && (!isSuccess || isEmpty) ? 1 : failed, skipped, notes };
}

/** Counts the results of a stage, and decides which of its files to repeat. */
export function judgeStage(
  { runner, isOneTest }: Stage,
  files: readonly FileResult[],
  output: string,
  isSuccess: boolean,
  allowsSkips = true,
): Counts & Pick<StageResult, 'repeats'> {
  if (isOneTest && isSuccess) return { passed: 1, failed: 0, skipped: 0, notes: [], repeats: [] };
  const late = runner === undefined ? [] : files.filter(({ hasOnlyTimedOut }) => hasOnlyTimedOut);
  if (late.length === 0 || late.length > REPEATS_MAX)
    return { ...countResults(files, output, isSuccess, allowsSkips), repeats: [] };
  const others = files.filter((file) => !late.includes(file));
  const counts = countResults(others, output, true, allowsSkips);
  const notes = late.map(({ path, failures }) => `${path} > TIMED OUT: ${failures?.join('; ') || 'a hook'}`);
  return {
    ...counts,
    failed: others.length > 0 ? counts.failed : 0,
    notes: [...counts.notes, ...notes],
    repeats: late.map(({ path }) => ({
      title: `${path}, repeated alone after a timeout`,
      command: `${runner} ${path}`,
    })),
  };
}

export async function runStage(
  stage: Stage,
  env: NodeJS.ProcessEnv,
  allowsSkips: boolean,
): Promise<StageResult> {
  const { title, command, isBackground = false } = stage;
  const directory = mkdtempSync(join(tmpdir(), 'odradek-ci-'));
  const resultsFile = join(directory, 'results.jsonl');
  writeFileSync(resultsFile, '');
  const heading = `\n== ${title}: ${command}\n`;
  process.stdout.write(isBackground ? `\n== ${title}: started in the background\n` : heading);

  const startedMs = performance.now();
  const child = spawn('nice', ['-n', isBackground ? '19' : '0', 'bash', '-c', command], {
    env: { ...env, TEST_RESULTS: resultsFile },
    stdio: isBackground ? ['ignore', 'pipe', 'pipe'] : 'inherit',
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  const exitCode = await new Promise((resolve, reject) => child.on('close', resolve).on('error', reject));
  const seconds = (performance.now() - startedMs) / 1000;
  if (isBackground) process.stdout.write(heading + output);

  const lines = readFileSync(resultsFile, 'utf8').split('\n');
  const files = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as FileResult);
  rmSync(directory, { recursive: true });
  return { ...stage, ...judgeStage(stage, files, output, exitCode === 0, allowsSkips), seconds, files };
}
