/**
 * `make planted` plants each bug in turn and reports how many seeds were needed to catch it. `ONLY=text`
 * selects bugs by name. `DOCS=file` also writes each result to a Markdown table in that file. The exit code
 * is 1 if a bug was not caught.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { PLANTED_BUGS } from './bugs/index.ts';
import { hunt } from './hunt.ts';
import { type Row, withRows } from './table.ts';

const SEEDS_MAX = 2000;

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    docs: { type: 'string' },
    seeds: { type: 'string', default: `${SEEDS_MAX}` },
    jobs: { type: 'string', default: `${availableParallelism()}` },
  },
});

const chosen = PLANTED_BUGS.filter(({ name }) => name.includes(values.only));
const escaped: string[] = [];
let hunted = 0;
const left = [...chosen];
const huntNext = async (): Promise<void> => {
  for (let bug = left.shift(); bug; bug = left.shift()) {
    const { isCaught, seeds, message, unrelated } = await hunt(bug, Number(values.seeds));
    hunted += 1;
    const outcome = isCaught ? `caught after ${seeds} seeds` : `NOT CAUGHT in ${seeds}`;
    console.log(`${hunted}/${chosen.length} ${bug.name} (${bug.row}): ${outcome}; ${message}`);
    for (const failure of unrelated) console.log(`  unrelated failure: ${failure}`);
    if (isCaught) document({ bug, seeds, message });
    else escaped.push(bug.name);
  }
};
await Promise.all(Array.from({ length: Number(values.jobs) }, huntNext));
console.log(`\n${hunted - escaped.length} of ${chosen.length} planted bugs were caught`);
if (escaped.length > 0) console.log(`not caught: ${escaped.join(', ')}`);
process.exit(escaped.length > 0 ? 1 : 0);

function document(row: Row): void {
  if (values.docs === undefined) return;
  const text = existsSync(values.docs) ? readFileSync(values.docs, 'utf8') : '';
  writeFileSync(values.docs, withRows(text, [row], PLANTED_BUGS));
}
