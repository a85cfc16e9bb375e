/** Runs the stages of `.ci/run`, which passes the seconds that the build and the installation took, and its own arguments. */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { longTestFiles, readDurations, recordDurations } from './long-tests.ts';
import { type Commit, commitSeed, commitShard, SHARDS } from './selection.ts';
import { runStage, type Stage, type StageResult } from './stage.ts';
import { allStages, shardStages } from './stages.ts';

const MINUTES_GOAL = 25;
const SEED_MAX = 2 ** 30;
/** A clone does not show where a push began, so the commits of these hours before the last one count as one change. */
const PUSH_HOURS = 4;

// The make targets give these variables other meanings, so the stages must not inherit them.
const { SHARD, SEED, BASE, RECORD, MAKEFLAGS, ...env } = process.env;
const [setupSeconds = '0', mode] = process.argv.slice(2);
if (mode !== undefined && mode !== '--all') reject(`the only argument is --all, got ${mode}`);
const isAll = mode === '--all';

const commit = headCommit();
const shard = SHARD ? wholeNumber('SHARD', SHARD, SHARDS) : commitShard(commit);
const defaultSeed = isAll && SEED !== 'commit' ? randomInt(1, 2 ** 28) : commitSeed(commit);
const seed = SEED && SEED !== 'commit' ? wholeNumber('SEED', SEED, SEED_MAX) : defaultSeed;
const base = BASE ? git('rev-parse', '--verify', '--short', `${BASE}^{commit}`) : defaultBase();
if (BASE && base === undefined) reject(`BASE must name a commit, got ${BASE}`);
// A file that has moved has changed in both of its layers.
const changed =
  base === undefined ? [] : (git('diff', '--name-only', '--no-renames', base)?.split('\n') ?? []);
const repeat = isAll
  ? `make test-all SEED=${seed}`
  : `SHARD=${shard} SEED=${seed}${base === undefined ? '' : ` BASE=${base}`} .ci/run`;
const repeatLine = `${isAll ? 'All tests' : `Shard ${shard} of ${SHARDS}`}. To repeat this run on commit ${commit.hash.slice(0, 8)}: ${repeat}`;

const files = longTestFiles();
const { tests, simulations, deferred } = isAll
  ? allStages(files, seed)
  : shardStages(files, readDurations(), { shard, seed, base, changed });

const results: StageResult[] = [];
console.log(repeatLine);
// Tests of real processes mostly wait, and the simulator uses virtual time, so it can use the idle CPU time.
await Promise.all([
  runInOrder(tests),
  runInOrder(simulations.map((stage) => ({ ...stage, isBackground: true }))),
]);

if (RECORD) {
  const measured = results.flatMap(({ files }) => files).filter(({ failed }) => failed === 0);
  recordDurations(Object.fromEntries(measured.map(({ path, ms }) => [path, Math.ceil(ms / 1000)])));
}
process.exitCode = report() ? 0 : 1;

async function runInOrder(stages: readonly Stage[]): Promise<void> {
  for (const stage of stages) results.push(await runStage(stage, env, !isAll));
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
  if (deferred.length > 0)
    console.log(
      `The changed layers left no time for ${deferred.length} more long tests, which make test-all runs: ${deferred.join(' ')}`,
    );
  const durations = readDurations();
  const unrecorded = files.filter((file) => durations[file] === undefined);
  if (unrecorded.length > 0)
    console.log(
      `These files run every time until RECORD=1 .ci/run stores their durations: ${unrecorded.join(' ')}`,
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

/** Returns the output of a git command, or undefined if it fails. */
function git(...args: string[]): string | undefined {
  const { status, stdout } = spawnSync('git', args, { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

function defaultBase(): string | undefined {
  const before = Number(git('log', '-1', '--format=%ct')) - PUSH_HOURS * 3600;
  const earlier = git('rev-list', '-1', '--abbrev-commit', '--first-parent', `--min-age=${before}`, 'HEAD');
  return earlier || git('rev-parse', '--short', 'HEAD^');
}

/** Outside a git repository, the run uses the same shard every time. */
function headCommit(): Commit {
  const isComplete = git('rev-parse', '--is-shallow-repository') === 'false';
  return {
    hash: git('rev-parse', 'HEAD') ?? '0',
    sourceHash: git('rev-parse', 'HEAD:src') ?? '0',
    depth: isComplete ? Number(git('rev-list', '--count', '--first-parent', 'HEAD')) : undefined,
  };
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
