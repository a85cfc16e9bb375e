/**
 * `make bench ONLY=bullmq`: runs the same BullMQ program on one Odradek node and on Valkey, which both sync every
 * write. Callers await each `add`, and the time counts until the last job is completed. Requires micromamba.
 */
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { cpuSeconds } from './compare/contender.ts';
import { figureText } from './compare/table.ts';
import { ROUNDS } from './queues/job-trials.ts';
import { type QueueSystem, startBullMq, startBullMqOnOdradek } from './queues/systems.ts';

const LOADS = [
  { title: '50 callers, concurrency 50', callers: 50, target: 2 },
  { title: 'One caller, concurrency 1', callers: 1, target: 0.8 },
];
/** The time for which the callers add jobs. The worker may need as long again for their backlog. */
const ADDING_MS = { warmUp: 2_500, round: 1_500 };
const ROWS = { rate: 'Jobs/s', server: 'Server CPU per job, µs', client: 'Client CPU per job, µs' };

type Figures = Record<keyof typeof ROWS, number>;

async function measure(system: QueueSystem, callers: number, addingMs: number): Promise<Figures> {
  const client = { pids: [system.clientPid] };
  const [serverBefore, clientBefore] = [cpuSeconds(system.cluster), cpuSeconds(client)];
  const [jobs = 0, ms = 0] = await system.run('application', addingMs, callers, 'none');
  const figures = {
    rate: (jobs * 1000) / ms,
    server: ((cpuSeconds(system.cluster) - serverBefore) * 1e6) / jobs,
    client: ((cpuSeconds(client) - clientBefore) * 1e6) / jobs,
  };
  const texts = Object.entries(figures).map(([row, figure]) => `${row} ${figureText(figure)}`);
  console.error(
    `${process.uptime().toFixed(0).padStart(4)} s  ${system.name.padEnd(28)} ${texts.join('  ')}`,
  );
  return figures;
}

async function compare(): Promise<void> {
  await using odradek = await startBullMqOnOdradek(1);
  await using valkey = await startBullMq(1);
  for (const { title, callers, target } of LOADS) {
    for (const system of [odradek, valkey]) await measure(system, callers, ADDING_MS.warmUp);
    const ours: Figures[] = [];
    const theirs: Figures[] = [];
    // The systems alternate, so that a slow phase of the machine affects both.
    for (let round = 0; round < ROUNDS; round++) {
      ours.push(await measure(odradek, callers, ADDING_MS.round));
      theirs.push(await measure(valkey, callers, ADDING_MS.round));
    }
    const median = (rounds: Figures[], row: keyof Figures) =>
      percentile(
        rounds.map((each) => each[row]),
        0.5,
      );
    const ratio = (row: keyof Figures) => median(ours, row) / median(theirs, row);
    const rows = (Object.keys(ROWS) as (keyof Figures)[]).map((row) => [
      ROWS[row],
      figureText(median(ours, row)),
      figureText(median(theirs, row)),
      ratio(row).toFixed(2),
    ]);
    console.log(`\n${markdownTable([title, odradek.name, valkey.name, 'Ratio'], rows)}\n`);
    console.log(
      `${ratio('rate') >= target ? 'met   ' : 'MISSED'} at least ${target} times Valkey's jobs/s\n`,
    );
  }
}

// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
await compare();
