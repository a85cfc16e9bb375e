/**
 * `make planted` plants each bug in turn and reports the seed or the test that catches it. The exit code is 1 if
 * a bug was not caught, or if a seed or test also fails without its bug.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { PLANTED_BUGS } from './bugs/index.ts';
import { judgeTest, runTests } from './directed.ts';
import { hunt } from './hunt.ts';
import { knownSeeds, recordSeed } from './known-seeds.ts';
import { isRare, type PlantedBug, type Verdict } from './planted-bug.ts';
import { withSimulator } from './simulator.ts';
import { type Row, withRows } from './table.ts';

const SEEDS_MAX = 2000;
/** A quick run allows a common bug this multiple of its `seedsMax`, so that bad luck does not fail the run. */
const COMMON_MARGIN = 3;

const { values } = parseArgs({
  options: {
    /** Selects the bugs whose names contain this text. */
    only: { type: 'string', default: '' },
    /** Selects a part of the bugs, such as `2/4`. */
    shard: { type: 'string', default: '1/1' },
    /** Also writes each result to a Markdown table in this file. */
    docs: { type: 'string' },
    seeds: { type: 'string', default: `${SEEDS_MAX}` },
    /** The first seed of the search for a rare bug. */
    'seed-base': { type: 'string', default: '1' },
    /** Runs a bug's test if it has one, and otherwise limits the search by its `seedsMax`. */
    quick: { type: 'boolean', default: false },
    /** Stores the seeds that caught the bugs in `seeds.json`. */
    record: { type: 'boolean', default: false },
    jobs: { type: 'string', default: `${availableParallelism()}` },
  },
});

const [number, count] = values.shard.split('/').map(Number);
const named = PLANTED_BUGS.filter(({ name }) => name.includes(values.only));
const seedBase = Number(values['seed-base']);
const chosen = named.filter((_, index) => index % count === number - 1);
if (chosen.length === 0) {
  console.error(
    'no bug is selected: ONLY is text in a name from chaos/planted/bugs/, and SHARD is a part such as 2/4',
  );
  process.exit(2);
}

const known = knownSeeds();
const tests = chosen
  .filter(({ scenario }) => values.quick || scenario === 'scripted')
  .flatMap(({ test }) => test ?? []);
/** One process runs all directed tests on the real source. */
const realTests = tests.length > 0 ? await runTests(tests) : undefined;
let done = 0;
let failed = 0;
const left = [...chosen];
await Promise.all(
  Array.from({ length: Number(values.jobs) }, async () => {
    for (let bug = left.shift(); bug; bug = left.shift()) await check(bug);
  }),
);
console.log(`${chosen.length} planted bugs, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);

async function check(bug: PlantedBug): Promise<void> {
  const startedMs = performance.now();
  const { isCaught, text } = await judge(bug).catch((error) => ({
    isCaught: false,
    text: `NOT RUN: ${error}`,
  }));
  done += 1;
  if (!isCaught) failed += 1;
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  console.log(`${done}/${chosen.length} ${bug.name} (${seconds} s): ${text}`);
}

async function judge(bug: PlantedBug): Promise<Verdict> {
  if (realTests && bug.test && tests.includes(bug.test))
    return judgeTest(bug.test, realTests, await runTests([bug.test], bug));
  const search = {
    knownSeed: known[bug.name],
    first: isRare(bug) ? seedBase : 1,
    count: values.quick ? COMMON_MARGIN * bug.seedsMax : Number(values.seeds),
  };
  const { caught, ...verdict } = await withSimulator(bug, (simulator) => hunt(bug, search, simulator));
  if (caught) {
    if (values.record) recordSeed(bug.name, caught.seed);
    document({ bug, seeds: caught.seed, message: caught.message });
  }
  return verdict;
}

function document(row: Row): void {
  if (values.docs === undefined) return;
  const text = existsSync(values.docs) ? readFileSync(values.docs, 'utf8') : '';
  writeFileSync(values.docs, withRows(text, [row], PLANTED_BUGS));
}
