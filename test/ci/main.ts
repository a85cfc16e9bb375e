/** Runs the stages of `.ci/run`, which passes the seconds that the build and the installation took, and its own arguments. */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { KEPT_FILE } from '../../chaos/plans/kept.ts';
import { longTestFiles, readDurations, recordDurations } from './long-tests.ts';
import { Progress } from './progress.ts';
import { SHARDS } from './selection.ts';
import { runStage, type Stage, type StageResult } from './stage.ts';
import { allStages, shardStages } from './stages.ts';

const MINUTES_GOAL = 50;
const SEED_MAX = 2 ** 30;

// The make targets give these variables other meanings, so the stages must not inherit them.
const { SHARD, SEED, RECORD, MAKEFLAGS, ...env } = process.env;
const [setupSeconds = '0', mode] = process.argv.slice(2);
if (mode !== undefined && mode !== '--all') reject(`the only argument is --all, got ${mode}`);
const isAll = mode === '--all';

const shard = SHARD ? wholeNumber('SHARD', SHARD, SHARDS) : randomInt(1, SHARDS + 1);
// Only a change to the source selects new seeds, so a local run predicts CI's even if the commit is reworded.
const sourceSeed = 1 + Number.parseInt(hashOf('HEAD:src').slice(0, 7), 16);
const defaultSeed = isAll && SEED !== 'commit' ? randomInt(1, 2 ** 28) : sourceSeed;
const seed = SEED && SEED !== 'commit' ? wholeNumber('SEED', SEED, SEED_MAX) : defaultSeed;
const repeat = isAll ? `make test-all SEED=${seed}` : `SHARD=${shard} SEED=${seed} .ci/run`;
const repeatLine = `${isAll ? 'All tests' : `Shard ${shard} of ${SHARDS}`}. To repeat this run on commit ${hashOf('HEAD').slice(0, 8)}: ${repeat}`;

const files = longTestFiles();
const durations = readDurations();
const {
  first = [],
  tests,
  simulations,
  alone,
} = isAll ? allStages(files, durations, seed) : shardStages(files, durations, shard, seed);

const commit = isAll ? cleanCommit() : undefined;
const progress = commit ? new Progress(`node_modules/.cache/test-all/${commit}-${seed}.json`) : undefined;
const results: StageResult[] = [];
console.log(repeatLine);
await runInOrder(first.map(inBackground));
// Tests of real processes mostly wait, and the simulator uses virtual time, so it can use the idle CPU time.
await Promise.all([runInOrder(tests), runInOrder(simulations.map(inBackground))]);
await runInOrder(alone);
await runInOrder(results.flatMap(({ repeats }) => repeats));

if (RECORD) {
  const measured = results.flatMap(({ files }) => files).filter(({ failed }) => failed === 0);
  recordDurations(Object.fromEntries(measured.map(({ path, ms }) => [path, Math.ceil(ms / 100) / 10])));
}
process.exitCode = report() ? 0 : 1;
progress?.remove();

function inBackground(stage: Stage): Stage {
  return { ...stage, isBackground: true };
}

async function runInOrder(stages: readonly Stage[]): Promise<void> {
  for (const stage of stages) {
    const earlier = progress?.resultOf(stage);
    const result = earlier ?? (await runStage(stage, env, !isAll));
    results.push(result);
    if (earlier)
      console.log(`\n== ${stage.title}: finished before the interruption (${earlier.failed} failed)`);
    else if (progress && cleanCommit() === commit) progress.add(result);
  }
}

/** Prints the summary, and returns true if nothing failed. */
function report(): boolean {
  console.log('\n== Summary');
  for (const { title, command, seconds, passed, failed, notes } of results) {
    console.log(
      `${(seconds / 60).toFixed(1).padStart(5)} min  ${title} (${passed} passed; ${failed} failed)`,
    );
    for (const note of notes) console.log(`  ${note}`);
    if (failed > 0) console.log(`  repeat this stage with: ${command}`);
  }
  const minutes = (Number(setupSeconds) + process.uptime()) / 60;
  console.log(
    `${minutes.toFixed(1).padStart(5)} min  in all, with the build${isAll ? '' : `; the goal is at most ${MINUTES_GOAL}`}`,
  );
  const unrecorded = files.filter((file) => durations[file] === undefined);
  if (unrecorded.length > 0)
    console.log(
      `The shards may be uneven until test/ci/durations.json lists these files: ${unrecorded.join(' ')}`,
    );
  // Some CI systems show only the last lines of a log.
  const failures = results.filter(({ failed }) => failed > 0).flatMap(failedParts);
  console.log(failures.length > 0 ? `${repeatLine}  # failed: ${failures.join(', ')}` : repeatLine);
  const total = (key: 'passed' | 'failed' | 'skipped'): number =>
    results.reduce((sum, result) => sum + result[key], 0);
  const skipped = total('skipped') > 0 ? `, ${total('skipped')} skipped` : '';
  console.log(`${total('passed')} passed, ${total('failed')} failed${skipped}`);
  return total('failed') === 0;
}

function failedParts({ title, files, isBackground }: StageResult): string[] {
  // The tests that a planted bug breaks are meant to fail.
  const paths = isBackground ? [] : files.filter(({ failed }) => failed > 0).map(({ path }) => path);
  return paths.length > 0 ? paths.slice(0, 8) : [title];
}

/** Returns the hash of a git object, or 0 outside a repository. */
function hashOf(name: string): string {
  const { status, stdout } = spawnSync('git', ['rev-parse', name], { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : '0';
}

/** Returns the commit, unless files differ from it. A run itself adds its failed plans to the kept ones. */
function cleanCommit(): string | undefined {
  const { status, stdout } = spawnSync('git', ['status', '--porcelain', '--', '.', `:!${KEPT_FILE}`]);
  return status === 0 && stdout.length === 0 ? hashOf('HEAD') : undefined;
}

function wholeNumber(name: string, text: string, max: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : 0;
  return value >= 1 && value <= max
    ? value
    : reject(`${name} must be an integer from 1 to ${max}, got ${text}`);
}

function reject(message: string): never {
  console.error(`${message}\n0 passed, 1 failed`);
  process.exit(2);
}
