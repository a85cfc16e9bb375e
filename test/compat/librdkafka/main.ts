/**
 * `make compat [ONLY=0103,share] [SKIP=0113]` runs librdkafka's test suite against three nodes. Each test
 * must pass or be listed with a reason in docs/internals/protocol.md. Logs are kept in node_modules/.cache.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { differences, isForOtherScenario, type Outcome, readTable } from './outcomes.ts';
import { LOGS, NODE_SETTINGS, runNumber, type Scenario } from './runner.ts';
import { builtSuite, kafkaScripts } from './suite.ts';

const TABLE = 'docs/internals/protocol.md';
/** The tests are mostly idle, so several run concurrently. */
const CONCURRENT = 5;
/** The share consumer tests wait for minutes, so they run at once, beside the others. */
const isShareTest = (number: string): boolean => number >= '0170' && number <= '0190';
/** This test flushes thousands of records one by one within a fixed time, so it needs an idle machine. */
const ALONE = '0174';
/** This test takes ten minutes, so it starts first. */
const LONGEST = ['0113'];

const [only = [], skip = []] = process.argv.slice(2).map((list) => list.split(',').filter(Boolean));
const suite = await builtSuite();
const kafkaPath = kafkaScripts();
rmSync(LOGS, { recursive: true, force: true });
mkdirSync(LOGS, { recursive: true });
const known = readTable(readFileSync(TABLE, 'utf8'));
const dir = mkdtempSync(join(tmpdir(), 'odradek-compat-'));
const cluster = LocalCluster.create(dir, { basePort: await freeBasePort(3) });
try {
  let outcomes = await runScenario('default', testNumbers());
  const others = outcomes.filter(isForOtherScenario);
  if (others.length > 0) {
    await cluster.down();
    const later = await runScenario('noautocreate', numbersOf(others));
    const found = new Map(later.map((outcome) => [outcome.test, outcome]));
    outcomes = outcomes.map((outcome) => (others.includes(outcome) && found.get(outcome.test)) || outcome);
  }
  const different = differences(outcomes, known);
  for (const line of different) console.log(line);
  const passed = outcomes.filter(({ state }) => state === 'PASSED').length;
  console.log(`${passed} of ${outcomes.length} pass, ${different.length} end otherwise than ${TABLE} says`);
  console.log(`logs: ${relative('.', LOGS)}`);
  process.exitCode = different.length > 0 ? 1 : 0;
} finally {
  await cluster.down();
  for (const { id, logFile } of cluster.nodes) copyFileSync(logFile, join(LOGS, `node-${id}.log`));
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
}

/** Returns the numbers of the selected tests in execution order. */
function testNumbers(): string[] {
  const files = readdirSync(join(suite, 'tests'));
  const numbers = new Set(files.flatMap((file) => /^(0\d{3})-.*\.c(pp)?$/.exec(file)?.[1] ?? []));
  const isIn = (list: string[], number: string) =>
    list.includes(number) || (list.includes('share') && isShareTest(number));
  const isWanted = (number: string) => !isIn(skip, number) && (only.length === 0 || isIn(only, number));
  const first = LONGEST.filter((number) => numbers.delete(number));
  return [...first, ...[...numbers].sort()].filter(isWanted);
}

function numbersOf(outcomes: readonly Outcome[]): string[] {
  return [...new Set(outcomes.map(({ test }) => test.slice(0, 4)))];
}

/** Starts a cluster configured for the scenario and runs the tests on it. */
async function runScenario(scenario: Scenario, numbers: readonly string[]): Promise<Outcome[]> {
  const autoCreateTopics = String(scenario !== 'noautocreate');
  Object.assign(process.env, NODE_SETTINGS, { ODRADEK_AUTO_CREATE_TOPICS: autoCreateTopics });
  await cluster.up();
  const share = numbers.filter((number) => isShareTest(number) && number !== ALONE);
  const others = numbers.filter((number) => !isShareTest(number));
  const runs = [runAll(scenario, share, share.length), runAll(scenario, others, CONCURRENT)];
  const outcomes = (await Promise.all(runs)).flat();
  // Many tests assume an idle machine, so rerun the failed ones one at a time.
  const again = numbersOf(outcomes.filter(({ test, state }) => state === 'FAILED' && !known.has(test)));
  const kept = outcomes.filter(({ test }) => !again.includes(test.slice(0, 4)));
  const alone = numbers.includes(ALONE) ? casesOfAlone() : [];
  return [...kept, ...(await runAll(scenario, [...again, ...alone], 1))];
}

/** Returns the cases of the concurrency test. */
function casesOfAlone(): string[] {
  const source = readFileSync(join(suite, 'tests', `${ALONE}-share_consumer_concurrency.c`), 'utf8');
  const parts = Array.from(source.matchAll(/^ +do_test_(\w+)\(/gm), ([, part]) => part);
  return [...new Set(parts)].map((part) => `${ALONE}:${part}`);
}

async function runAll(
  scenario: Scenario,
  numbers: readonly string[],
  concurrent: number,
): Promise<Outcome[]> {
  const { kafkaBootstrap } = cluster;
  const left = [...numbers];
  const outcomes: Outcome[] = [];
  const worker = async () => {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [number = '', part = ''] = next.split(':');
      for (const outcome of await runNumber(number, { suite, kafkaBootstrap, kafkaPath, scenario, part })) {
        outcomes.push(outcome);
        const { test, state, seconds, reason } = outcome;
        if (!isForOtherScenario(outcome))
          console.log(`${state.padEnd(8)} ${seconds.toFixed(1).padStart(6)} s  ${test} ${part} ${reason}`);
      }
    }
  };
  await Promise.all(Array.from({ length: concurrent }, worker));
  return outcomes;
}
