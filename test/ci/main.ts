/** Runs the stages of `.ci/run`, which passes the seconds that the build and the installation took. */
import { spawnSync } from 'node:child_process';
import { longTestFiles, readDurations, recordDurations } from './long-tests.ts';
import {
  type Commit,
  commitSeed,
  commitShard,
  FUZZING,
  plantedPart,
  SHARDS,
  selectLongTests,
} from './selection.ts';
import { runStage, type Stage, type StageResult } from './stage.ts';

const RANDOM_PLANS = 12;
const MINUTES_GOAL = 25;
const SEED_MAX = 2 ** 30;

// The make targets give these variables other meanings, so the stages must not inherit them.
const { SHARD, SEED, BASE, RECORD, ...env } = process.env;

const commit = headCommit();
const shard = SHARD ? wholeNumber('SHARD', SHARD, SHARDS) : commitShard(commit);
const seed = SEED && SEED !== 'commit' ? wholeNumber('SEED', SEED, SEED_MAX) : commitSeed(commit);
const base = BASE
  ? git('rev-parse', '--verify', '--short', `${BASE}^{commit}`)
  : git('rev-parse', '--short', 'HEAD^');
if (BASE && base === undefined) reject(`BASE must name a commit, got ${BASE}`);
const changed = base === undefined ? [] : (git('diff', '--name-only', base)?.split('\n') ?? []);
const baseArgument = base === undefined ? '' : ` BASE=${base}`;
const repeat = `SHARD=${shard} SEED=${seed}${baseArgument} .ci/run`;
const repeatLine = `Shard ${shard} of ${SHARDS}. To repeat this run on commit ${commit.hash.slice(0, 8)}: ${repeat}`;

const longTests = selectLongTests(longTestFiles(), readDurations(), shard, changed);
const files = longTests.filter((name) => name !== FUZZING);

const results: StageResult[] = [];
console.log(repeatLine);
// Tests of real processes mostly wait, and the simulator uses virtual time, so it can use the idle CPU time.
await Promise.all([
  runInOrder([
    { title: 'quick tests', command: 'make test' },
    {
      title: `${files.length} long test files`,
      command: `SEED=${seed} npx --no-install vitest run ${files.join(' ')}`,
    },
    ...(longTests.includes(FUZZING)
      ? [{ title: 'fuzzing', command: `make fuzz MINUTES=1 SEED=${seed}` }]
      : []),
  ]),
  runInOrder(
    [
      { title: 'random plans', command: `make sim SEEDS=${RANDOM_PLANS} SEED_BASE=${seed} SIM_FLAGS=--all` },
      { title: 'every scenario', command: `make sim SCENARIO=all SEEDS=1 SEED_BASE=${seed} SIM_FLAGS=--all` },
      {
        title: 'planted bugs',
        command: `make planted QUICK=1 SEED_BASE=${seed} SHARD=${plantedPart(shard, seed)}${baseArgument}`,
      },
    ].map((stage) => ({ ...stage, isBackground: true })),
  ),
]);

if (RECORD) {
  const measured = results.flatMap(({ files }) => files).filter(({ failed }) => failed === 0);
  recordDurations(Object.fromEntries(measured.map(({ path, ms }) => [path, Math.ceil(ms / 1000)])));
}
process.exitCode = report() ? 0 : 1;

async function runInOrder(stages: readonly Stage[]): Promise<void> {
  for (const stage of stages) results.push(await runStage(stage, env));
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
  const minutes = (Number(process.argv[2] ?? 0) + process.uptime()) / 60;
  console.log(
    `${minutes.toFixed(1).padStart(5)} min  in all, with the build; the goal is at most ${MINUTES_GOAL}`,
  );
  const durations = readDurations();
  const unrecorded = files.filter((file) => durations[file] === undefined);
  if (unrecorded.length > 0)
    console.log(
      `These files run every time until RECORD=1 .ci/run stores their durations: ${unrecorded.join(' ')}`,
    );
  console.log(repeatLine);
  const total = (key: 'passed' | 'failed' | 'skipped'): number =>
    results.reduce((sum, result) => sum + result[key], 0);
  const skipped = total('skipped') > 0 ? `, ${total('skipped')} skipped` : '';
  console.log(`${total('passed')} passed, ${total('failed')} failed${skipped}`);
  return total('failed') === 0;
}

/** Returns the output of a git command, or undefined if it fails. */
function git(...args: string[]): string | undefined {
  const { status, stdout } = spawnSync('git', args, { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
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
