/**
 * The simulator's command line. `make sim SEEDS=1000` runs one fault plan per seed, and `make sim SEED=7`
 * replays one. A plan that fails is kept, and `make sim KEPT=1` replays all kept plans. Exit codes: 0 passed,
 * 2 usage error, 3 node or harness crash, 4 safety, 5 liveness or hang, 6 missing coverage.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { RunFailure, type RunOptions, runPlan } from '../cluster/run.ts';
import { RunsCovered } from '../coverage.ts';
import { DRAWN_FAULTS } from '../faults/index.ts';
import { FEATURE_COVERAGE } from '../plans/features.ts';
import { KEPT_FILE, keepPlan, keptPlans } from '../plans/kept.ts';
import type { Plan } from '../plans/plan.ts';
import { planText } from '../plans/plan-text.ts';
import { planOf, SCENARIOS, type ScenarioName } from '../plans/scenarios.ts';
import { failsWith, shrunkPlan } from '../plans/shrink.ts';
import { SITUATIONS } from '../situations.ts';
import { WORKLOADS } from '../workloads/core/index.ts';
import { type Outcome, type RunSeed, runInJobs, serveSeeds } from './jobs.ts';
import type { SimLogLine } from './timeline.ts';

const EXIT_CODES = { crash: 3, safety: 4, liveness: 5, hang: 5, coverage: 6 } as const;
/** With at least this many random plans, every expected fault, workload and situation must have occurred. */
const COVERING_RUNS = 200;
const EXPECTED = [
  ...DRAWN_FAULTS.map(({ kind }) => `fault: ${kind}`),
  ...WORKLOADS.map(({ name }) => `workload: ${name}`),
  ...SITUATIONS.map((name) => `situation: ${name}`),
  ...FEATURE_COVERAGE,
];
/** One bug can fail every plan, so a run keeps only its first failures. */
const KEPT_PER_RUN_MAX = 3;
const SHRINK_MS_MAX = 120_000;
const PROGRESS_MS = 60_000;
const LOG_LINES_SHOWN = Number(process.env.SIM_LOG_LINES ?? 60);

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    /** The number of seeds. With `--scenario all`, the number for each scenario. */
    seeds: { type: 'string', default: '100' },
    base: { type: 'string', default: '1' },
    plan: { type: 'string' },
    /** Replays the plans that have failed in the past, and reports each one that fails. */
    kept: { type: 'boolean', default: false },
    /** The plan generator, a key of `SCENARIOS`, or `all` for each generator in turn. */
    scenario: { type: 'string', default: 'any' },
    /** Continues after a failure and reports every failing seed. */
    all: { type: 'boolean', default: false },
    /** Reports a failure on one machine-readable line, and does not keep its plan, since a bug may be planted. */
    brief: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
    /** Runs each seed twice and compares the traces, to detect use of the real clock or unseeded randomness. */
    twice: { type: 'boolean', default: false },
    /** Writes the event trace of a single run to this file, and the nodes' logs to `<file>.log`. */
    trace: { type: 'string' },
    /** Searches for the smallest version of the failing plan that still fails. */
    shrink: { type: 'boolean', default: false },
    /** The number of worker processes, one per core by default. With 1, seeds run in this process. */
    jobs: { type: 'string' },
    /** Runs for this many minutes instead of a fixed number of seeds. */
    minutes: { type: 'string' },
    /** Runs as a worker that receives seeds from its parent. */
    worker: { type: 'boolean', default: false },
  },
});

function wholeNumber(name: string, text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  console.error(`${name} must be a non-negative integer, got ${text}`);
  process.exit(2);
}

/** Returns the selected scenarios. Consecutive seeds use them in turn. */
function scenarios(): ScenarioName[] {
  const names = Object.keys(SCENARIOS) as ScenarioName[];
  const found = names.filter((name) => values.scenario === 'all' || name === values.scenario);
  if (found.length > 0) return found;
  console.error(`SCENARIO must be all or one of ${names.join(', ')}; got ${values.scenario}`);
  process.exit(2);
}

function scenario(seed: number): ScenarioName {
  const names = scenarios();
  return names[seed % names.length];
}

/** Returns the plan that `--plan` or `--seed` selects, if either is given. */
async function onePlan(): Promise<Plan | undefined> {
  if (values.plan !== undefined) return JSON.parse(values.plan) as Plan;
  if (values.seed === undefined) return undefined;
  const seed = wholeNumber('SEED', values.seed);
  return await planOf(seed, scenario(seed));
}

const kept = values.kept ? keptPlans() : undefined;

/** With `--kept`, the position of a plan in the file takes the place of its seed. */
function* seeds(): Generator<number> {
  if (kept) return yield* kept.keys();
  const base = wholeNumber('SEED_BASE', values.base);
  const minutes = values.minutes === undefined ? undefined : wholeNumber('MINUTES', values.minutes);
  const each = minutes === undefined ? wholeNumber('SEEDS', values.seeds) : Number.POSITIVE_INFINITY;
  const count = each * scenarios().length;
  const endMs = performance.now() + (minutes ?? Number.POSITIVE_INFINITY) * 60_000;
  for (let seed = base; seed < base + count && performance.now() < endMs; seed += 1) yield seed;
}

const runSeed: RunSeed = async (seed) =>
  runOne(seed, kept?.[seed].plan ?? (await planOf(seed, scenario(seed))));

async function runOne(seed: number, plan: Plan): Promise<Outcome> {
  try {
    const result = await runPlan(plan, traced());
    if (values.twice && (await runPlan(plan)).traceHash !== result.traceHash)
      throw new Error(
        `two runs of seed ${seed} differ; compare traces of: ${replayCommand(seed)} TRACE=file`,
      );
    return { seed, result };
  } catch (error) {
    if (!(error instanceof RunFailure)) throw error;
    lastFailure = error;
    return { seed, verdict: error.verdict, message: error.message };
  }
}

async function* runHere(plan: Plan | undefined): AsyncGenerator<Outcome> {
  if (plan) yield await runOne(plan.seed, plan);
  else for (const seed of seeds()) yield await runSeed(seed);
}

/** Returns the details of a failure. If it occurred in a worker, reruns the seed in this process. */
async function failureOf(outcome: Outcome, jobs: number): Promise<RunFailure> {
  if (jobs > 1) await runSeed(outcome.seed);
  if (lastFailure?.plan.seed === outcome.seed) return lastFailure;
  throw new Error(
    `seed ${outcome.seed} failed in one process but not in another: the run is not deterministic`,
  );
}

/** Returns the options that record the full trace and logs, if `--trace` is given. */
function traced(): RunOptions {
  const { trace } = values;
  if (trace === undefined) return {};
  const all = Number.POSITIVE_INFINITY;
  return {
    traceLinesMax: all,
    logLinesMax: all,
    onEnd: (world) => {
      writeFileSync(trace, world.trace.lines.join('\n'));
      writeFileSync(`${trace}.log`, world.log.map(logText).join('\n'));
    },
  };
}

function logText({ atMs, node, level, message, fields }: SimLogLine): string {
  const shown = JSON.stringify(fields, (_, value) => (value instanceof Error ? value.message : value));
  return `  ${atMs.toFixed(1).padStart(9)} ${node} ${level} ${message} ${shown}`;
}

/** Shrinks a failing plan and prints the command that runs the result. */
async function reportShrunk({ plan, verdict }: RunFailure): Promise<void> {
  console.error(`looking for a smaller plan that fails, for ${SHRINK_MS_MAX / 1000} s at most`);
  const fails = failsWith(verdict);
  const smallest = await shrunkPlan(plan.seed, scenario(plan.seed), fails, SHRINK_MS_MAX);
  console.error(planText(smallest));
  console.error(`shrunk plan: make sim PLAN='${JSON.stringify(smallest)}'`);
}

function commit(): string {
  try {
    return execFileSync('git', ['describe', '--always', '--dirty'], { encoding: 'utf8' }).trim();
  } catch {
    return 'unknown';
  }
}

function replayCommand(seed: number): string {
  const plan = kept ? JSON.stringify(kept[seed].plan) : values.plan;
  if (plan !== undefined) return `make sim PLAN='${plan}'`;
  return `make sim SEED=${seed}${scenario(seed) === 'any' ? '' : ` SCENARIO=${scenario(seed)}`}`;
}

/** Adds a generated plan to the kept ones, and prints the entry for those who have only the log of a CI run. */
async function keep(seed: number, reason: string): Promise<void> {
  if (kept || values.brief || values.plan !== undefined) return;
  const entry = keepPlan({ scenario: scenario(seed), reason, plan: await planOf(seed, scenario(seed)) });
  if (entry) console.error(`added this line to ${KEPT_FILE}; commit it with the fix:\n${entry}`);
}

function report(failure: RunFailure): void {
  const { plan, verdict, log, cause } = failure;
  for (const line of log.slice(-LOG_LINES_SHOWN)) console.error(logText(line));
  console.error(planText(plan));
  console.error(`plan: ${JSON.stringify(plan)}`);
  console.error(failure.message);
  if (verdict === 'crash') console.error(cause);
  const how = replayCommand(plan.seed);
  console.error(`${verdict} failure at commit ${commit()}; reproduce it with: ${how}`);
  if (values.plan === undefined) console.error(`shrink it with: ${how} SHRINK=1`);
}

// Faults cause many client errors. Only the full report of a failure shows a stack.
if (values.worker || values.brief || values.all) Error.stackTraceLimit = 0;

let lastFailure: RunFailure | undefined;
if (values.worker) serveSeeds(runSeed);
else process.exit(await runAll());

async function runAll(): Promise<number> {
  const plan = kept ? undefined : await onePlan();
  // `make planted` uses --brief to find the first failing seed, so seeds must run in order.
  const isInOrder = plan !== undefined || values.brief;
  const jobs = isInOrder ? 1 : wholeNumber('--jobs', values.jobs ?? `${availableParallelism()}`);
  let exitCode = 0;
  let virtualMs = 0;
  let acknowledged = 0;
  let runs = 0;
  let failures = 0;
  let failure: RunFailure | undefined;
  const covered = new RunsCovered();
  if (plan) console.log(planText(plan));
  const startedMs = performance.now();
  let reportedMs = startedMs;
  const flags = (['twice', 'kept'] as const).flatMap((flag) => (values[flag] ? `--${flag}` : []));
  const worker = [process.argv[1], '--worker', '--scenario', values.scenario, ...flags];
  for await (const outcome of jobs === 1 ? runHere(plan) : runInJobs(seeds(), jobs, worker)) {
    runs += 1;
    if (!values.brief && performance.now() - reportedMs >= PROGRESS_MS) {
      reportedMs = performance.now();
      const minutes = Math.round((reportedMs - startedMs) / 60_000);
      console.error(`after ${minutes} min: ${runs} plans, ${failures} failed`);
    }
    if (outcome.verdict === undefined) {
      const { result } = outcome;
      virtualMs += result.virtualMs;
      acknowledged += result.acknowledged;
      covered.add(result.covered);
      if (values.verbose) console.log(`seed ${outcome.seed}: ${JSON.stringify(result)}`);
      continue;
    }
    const { verdict, message } = outcome;
    failures += 1;
    exitCode ||= EXIT_CODES[verdict];
    if (failures <= KEPT_PER_RUN_MAX) await keep(outcome.seed, message);
    if (kept) console.error(`a kept plan fails; it was kept for: ${kept[outcome.seed].reason}`);
    // Rerunning a plan that hangs would not produce a report.
    if (values.all || kept || verdict === 'hang') {
      console.error(`${verdict}: ${message}\nreproduce it with: ${replayCommand(outcome.seed)}`);
      continue;
    }
    if (values.brief) console.log(`${verdict} after ${runs} seeds: ${message.split('\n', 3).join('; ')}`);
    else failure = await failureOf(outcome, jobs);
    break;
  }
  const seconds = (performance.now() - startedMs) / 1000;
  const speed = virtualMs / 1000 / seconds;
  console.log(
    `${runs} plans, ${failures} failed, ${acknowledged} records acknowledged, ` +
      `${Math.round(virtualMs / 1000)} simulated seconds in ${seconds.toFixed(1)} s ` +
      `(${Math.round(speed)} per second, ${Math.round(speed / jobs)} per core)`,
  );
  if (kept) return exitCode;
  if (covered.runs > 1 && values.scenario !== 'all') console.log(covered.table(EXPECTED));
  const missing = covered.missing(EXPECTED);
  if (exitCode === 0 && covered.runs >= COVERING_RUNS && values.scenario === 'any' && missing.length > 0) {
    console.error(`never happened in ${covered.runs} runs: ${missing.join(', ')}`);
    exitCode = EXIT_CODES.coverage;
  }
  // Print the failure last, where it is easiest to find.
  if (failure) {
    report(failure);
    if (values.shrink && values.plan === undefined) await reportShrunk(failure);
  }
  return exitCode;
}
