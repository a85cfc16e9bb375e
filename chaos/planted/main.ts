/**
 * `make planted` plants each bug in turn and reports the seed that catches it. The exit code is 1 if a bug was
 * not caught.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { PLANTED_BUGS } from './bugs/index.ts';
import { hunt } from './hunt.ts';
import { knownSeeds, recordSeed } from './known-seeds.ts';
import type { PlantedBug } from './planted-bug.ts';
import { selectBugs } from './selection.ts';
import { type Row, withRows } from './table.ts';

const SEEDS_MAX = 2000;
/** A bug whose `seedsMax` is larger is rare: a search for it can take longer than a whole CI run. */
const COMMON_SEEDS_MAX = 60;
/** The seeds that a quick run tries for a rare bug if its known seed no longer catches it. */
const RARE_SEEDS_TRIED = 5;
/** A quick run allows a common bug this multiple of its `seedsMax`, so that bad luck does not fail the run. */
const COMMON_MARGIN = 3;

const { values } = parseArgs({
  options: {
    /** Selects the bugs whose names contain this text. */
    only: { type: 'string', default: '' },
    /** Selects a part of the bugs, such as `2/4`. */
    shard: { type: 'string', default: '1/1' },
    /** Adds the bugs in the files that have changed since this commit to the shard. */
    base: { type: 'string' },
    /** Also writes each result to a Markdown table in this file. */
    docs: { type: 'string' },
    seeds: { type: 'string', default: `${SEEDS_MAX}` },
    /** The first seed for rare bugs, so that successive runs search different seeds. */
    'seed-base': { type: 'string', default: '1' },
    /** Limits the search by each bug's `seedsMax`, and skips a rare bug that is not caught soon. */
    quick: { type: 'boolean', default: false },
    /** Stores the seeds that caught the bugs in `seeds.json`. */
    record: { type: 'boolean', default: false },
    jobs: { type: 'string', default: `${availableParallelism()}` },
  },
});

const [number, count] = values.shard.split('/').map(Number);
const diff = values.base && execFileSync('git', ['diff', '--name-only', values.base], { encoding: 'utf8' });
const named = PLANTED_BUGS.filter(({ name }) => name.includes(values.only));
const chosen = selectBugs(named, { number, count }, diff?.split('\n') ?? []);
if (chosen.length === 0) {
  console.error(
    'no bug is selected: ONLY is text in a name from chaos/planted/bugs/, and SHARD is a part such as 2/4',
  );
  process.exit(2);
}

const known = knownSeeds();
const counts = { passed: 0, failed: 0, skipped: 0 };
const left = [...chosen];
await Promise.all(
  Array.from({ length: Number(values.jobs) }, async () => {
    for (let bug = left.shift(); bug; bug = left.shift()) await check(bug);
  }),
);
console.log(`${chosen.length} planted bugs, ${counts.failed} failed, ${counts.skipped} skipped`);
process.exit(counts.failed > 0 ? 1 : 0);

async function check(bug: PlantedBug): Promise<void> {
  const isRare = bug.seedsMax > COMMON_SEEDS_MAX;
  const quickSeeds = isRare ? RARE_SEEDS_TRIED : COMMON_MARGIN * bug.seedsMax;
  const seedsMax = values.quick ? quickSeeds : Number(values.seeds);
  const startedMs = performance.now();
  const base = isRare ? Number(values['seed-base']) : 1;
  const { caught, unrelated } = await hunt(bug, base, seedsMax, known[bug.name]);
  const report = (result: keyof typeof counts, text: string): void => {
    counts[result] += 1;
    const done = counts.passed + counts.failed + counts.skipped;
    const seconds = Math.round((performance.now() - startedMs) / 1000);
    console.log(`${done}/${chosen.length} ${bug.name} (${seconds} s): ${text}`);
    for (const failure of unrelated) console.log(`  unrelated failure: ${failure}`);
  };
  if (caught) {
    report('passed', `caught by seed ${caught.seed}; ${caught.message}`);
    if (values.record) recordSeed(bug.name, caught.seed);
    document({ bug, seeds: caught.seed, message: caught.message });
    return;
  }
  const search = `make planted RECORD=1 ONLY="${bug.name}"`;
  if (values.quick && isRare)
    report('skipped', `skipped, because no known seed catches it; find one with: ${search}`);
  else report('failed', `NOT CAUGHT in ${seedsMax} seeds; search with: ${search}`);
}

function document(row: Row): void {
  if (values.docs === undefined) return;
  const text = existsSync(values.docs) ? readFileSync(values.docs, 'utf8') : '';
  writeFileSync(values.docs, withRows(text, [row], PLANTED_BUGS));
}
