/** Lists the commands of a CI run, and those of `make test-all`. */
import {
  ALWAYS_RUN,
  type Durations,
  FUZZING,
  isSourceTest,
  POSTGRES_18,
  SHARDS,
  splitIntoShards,
  TIME_BOUNDED,
} from './selection.ts';
import type { Stage } from './stage.ts';

const RANDOM_PLANS = 12;
/** `make sim` checks the coverage of faults, workloads and situations from this many plans on. */
const COVERING_PLANS = 200;

export interface Stages {
  /** Simulations that run before all other stages, because new seeds are the most likely to fail. */
  readonly first?: readonly Stage[];
  readonly tests: readonly Stage[];
  /** These use virtual time, so they can run beside the tests at a low priority. */
  readonly simulations: readonly Stage[];
  /** These run once all others have finished. */
  readonly alone: readonly Stage[];
}

export function shardStages(
  files: readonly string[],
  durations: Durations,
  shard: number,
  seed: number,
): Stages {
  const { names } = splitIntoShards(files, durations)[shard - 1];
  return {
    tests: [
      quickTests(),
      ...(shard === SHARDS ? [CORE_ALONE] : []),
      ...longStages(files, names, shard, seed),
      realChaos(seed),
    ],
    simulations: [
      KEPT_PLANS,
      { title: 'random plans', command: `make sim SEEDS=${RANDOM_PLANS} SEED_BASE=${seed} SIM_FLAGS=--all` },
      scenarios(1, seed),
      plantedBugs(shard, seed),
    ],
    alone: timeBoundedStages(names, seed),
  };
}

/** The long tests and the planted bugs run shard by shard, so that an interruption does not lose hours. */
export function allStages(files: readonly string[], durations: Durations, seed: number): Stages {
  const longTests = splitIntoShards(files, durations).flatMap(({ names }, at) => {
    const selected = names.filter((name) => at === 0 || !ALWAYS_RUN.includes(name));
    return longStages(files, selected, at + 1, seed);
  });
  return {
    first: [
      scenarios(2, seed),
      {
        title: 'random plans',
        command: `make sim SEEDS=${COVERING_PLANS} SEED_BASE=${seed} SIM_FLAGS='--all --twice'`,
      },
    ],
    tests: [quickTests(), quickTests(seed), CORE_ALONE, ...longTests, realChaos(seed)],
    simulations: [KEPT_PLANS, ...Array.from({ length: SHARDS }, (_, at) => plantedBugs(at + 1, seed))],
    alone: timeBoundedStages(files, seed),
  };
}

const CORE_ALONE: Stage = { title: 'the core without features', command: 'make test ONLY=core' };

const KEPT_PLANS: Stage = {
  title: 'plans that have failed before',
  command: 'make sim KEPT=1 SIM_FLAGS=--all',
};

/** Without a seed, the inputs are those of a new user's first run. */
function quickTests(seed?: number): Stage {
  return {
    title: seed ? 'quick tests with a new seed' : 'quick tests',
    command: `${seed ? `SEED=${seed} ` : ''}.ci/elsewhere make --keep-going test test-rest`,
  };
}

function plantedBugs(shard: number, seed: number): Stage {
  return {
    title: `planted bugs of shard ${shard}`,
    command: `make planted QUICK=1 SEED_BASE=${seed} SHARD=${shard}/${SHARDS}`,
  };
}

function realChaos(seed: number): Stage {
  return { title: 'chaos on real processes', command: `make chaos MINUTES=1 SEED=${seed}`, isOneTest: true };
}

function longStages(
  files: readonly string[],
  selected: readonly string[],
  shard: number,
  seed: number,
): Stage[] {
  const together = files.filter((file) => selected.includes(file) && !TIME_BOUNDED.includes(file));
  const stages = [
    testFiles(`${together.length} long test files of shard ${shard}`, together, `SEED=${seed}`),
  ];
  const postgres = `POSTGRES_BIN=node_modules/.cache/tools/postgres18/bin SEED=${seed}`;
  if (selected.includes(POSTGRES_18))
    stages.push(testFiles(POSTGRES_18, files.filter(isSourceTest), postgres));
  if (selected.includes(FUZZING))
    stages.push({ title: 'fuzzing', command: `make fuzz MINUTES=1 SEED=${seed}` });
  return stages;
}

function timeBoundedStages(selected: readonly string[], seed: number): Stage[] {
  const files = TIME_BOUNDED.filter((file) => selected.includes(file));
  return files.map((file) => testFiles(`${file}, alone`, [file], `SEED=${seed}`));
}

function testFiles(title: string, files: readonly string[], variables: string): Stage {
  const runner = `${variables} npx --no-install vitest run`;
  return { title, command: `${runner} ${files.join(' ')}`, runner };
}

function scenarios(seeds: number, seed: number): Stage {
  return {
    title: 'every scenario',
    command: `make sim SCENARIO=all SEEDS=${seeds} SEED_BASE=${seed} SIM_FLAGS=--all`,
  };
}
