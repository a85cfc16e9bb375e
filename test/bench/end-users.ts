/**
 * `make bench ONLY=end-users [MINUTES=10] [BASELINE=2] [USERS=1000]`: runs three nodes that are set up as in the live-data
 * guide. Ordinary users and a backend use them alone for `BASELINE` minutes, and then beside 20 misbehaving users for
 * `MINUTES`. The exit status is 1 if a criterion other than the ratio of the delays fails, because that ratio depends on
 * the machine: all users share its cores with the nodes.
 */
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { figureText } from './compare/table.ts';
import { MISBEHAVING, misbehave } from './end-users/misbehaving-process.ts';
import { type Delays, WRITERS } from './end-users/ordinary-users.ts';
import { type Phase, type SoakResult, soak } from './end-users/soak.ts';
import { settings } from './settings.ts';

const DELAY_RATIO_MAX = 3;
/** A slower baseline would make any ratio look good. */
const BASELINE_MS_MAX = 1000;
/** The size of a node's log: its start, which mentions every partition, and rate-limited lines after that. */
const LOG_BYTES_MAX = { constant: 500_000, perSecond: 10_000 };

const count = (value: number) => value.toLocaleString('en');

const recordMs = ({ records }: Delays, by?: string) =>
  records.filter(({ writer }) => by === undefined || writer === by).map(({ ms }) => ms);

const PHASE_ROWS: Readonly<Record<string, (phase: Phase) => number>> = {
  'Duration, s': ({ seconds }) => seconds,
  'Records per second': ({ delays, seconds }) => delays.records.length / seconds,
  'From a write to the table, median, ms': ({ delays }) => percentile(recordMs(delays), 0.5),
  'From a write to the table, p99, ms': ({ delays }) => percentile(recordMs(delays), 0.99),
  ...Object.fromEntries(
    WRITERS.map((writer) => [
      `… if ${writer} writes`,
      ({ delays }: Phase) => percentile(recordMs(delays, writer), 0.99),
    ]),
  ),
  'Page load, median, ms': ({ delays }) => percentile(delays.loads, 0.5),
  'Page load, p99, ms': ({ delays }) => percentile(delays.loads, 0.99),
  ...Object.fromEntries(
    ['the ordinary users', 'the misbehaving users', 'node 1', 'node 2', 'node 3'].map((name, index) => [
      `Cores used by ${name}`,
      ({ cores }: Phase) => cores[index] ?? 0,
    ]),
  ),
};

/** Lists a percentile of the delays in each tenth of a phase, which tells a single stall from constant overload. */
function timeline({ delays, seconds }: Phase, fraction: number): string {
  const tenths = Array.from({ length: 10 }, (): number[] => []);
  for (const { atMs, ms } of delays.records) tenths[Math.floor(atMs / (seconds * 100))]?.push(ms);
  return tenths.map((tenth) => figureText(percentile(tenth, fraction))).join(', ');
}

/** Lists the most frequent messages among the lines of a log that contain `text`. */
function frequentLines(log: string, text = ''): string {
  const counts = new Map<string, number>();
  for (const [line, message = ''] of log.matchAll(/^.*"msg":"(.*)"\}$/gm))
    if (line.includes(text)) counts.set(message, (counts.get(message) ?? 0) + 1);
  const frequent = [...counts].sort(([, left], [, right]) => right - left).slice(0, 4);
  return frequent.map(([message, times]) => `${count(times)} × ${message}`).join('; ');
}

function printTables({ baseline, disturbed, nodes, misbehaviours, errors }: SoakResult): void {
  const tables = [
    markdownTable(
      ['Misbehaviour', 'Users', 'Outcomes'],
      misbehaviours.map(({ name, users, outcomes }) => [
        name,
        `${users}`,
        outcomes.map(([outcome, times]) => `${count(times)} × ${outcome}`).join('; '),
      ]),
    ),
    markdownTable(
      [
        'Node',
        'Peak resident memory, MB',
        'Log, kB',
        'Most frequent log lines',
        'Those about ordinary users',
      ],
      nodes.map(({ peakBytes, log }, index) => [
        `${index + 1}`,
        peakBytes === undefined ? 'exited' : figureText(peakBytes / 1e6),
        figureText(log.length / 1e3),
        frequentLines(log),
        frequentLines(log, 'User@oauth:user-'),
      ]),
    ),
    markdownTable(
      ['Ordinary users', 'Alone', 'With the misbehaving users'],
      Object.entries(PHASE_ROWS).map(([name, of]) => [
        name,
        figureText(of(baseline)),
        figureText(of(disturbed)),
      ]),
    ),
    markdownTable(
      ['From a write to the table, ms', 'Median in each tenth of the phase', 'p99 in each tenth'],
      [
        ['Alone', timeline(baseline, 0.5), timeline(baseline, 0.99)],
        ['With the misbehaving users', timeline(disturbed, 0.5), timeline(disturbed, 0.99)],
      ],
    ),
  ];
  console.log(`${tables.join('\n\n')}\n`);
  for (const [message, times] of errors) console.log(`${count(times)} × ${message}`);
  for (const { peakBytes, log } of nodes) if (peakBytes === undefined) console.log(log.slice(-3000));
}

/** Prints one line for each criterion, and returns whether all but the ratios are met. */
function printVerdicts(result: SoakResult): boolean {
  const { baseline, disturbed, nodes, acknowledged, missing, errors, reconnects, misbehaviours } = result;
  const print = (isMet: boolean, text: string) => {
    console.log(`${isMet ? 'met   ' : 'MISSED'} ${text}`);
    return isMet;
  };
  for (const [what, msOf] of [
    ['delay of a record', recordMs],
    ['page load', ({ loads }: Delays) => loads],
  ] as const) {
    const baselineMs = percentile(msOf(baseline.delays), 0.99);
    const ratio = percentile(msOf(disturbed.delays), 0.99) / baselineMs;
    const isValid = baselineMs <= BASELINE_MS_MAX;
    const note = isValid
      ? `at most ${DELAY_RATIO_MAX}`
      : 'not valid: the baseline already overloads this machine';
    print(
      isValid && ratio <= DELAY_RATIO_MAX,
      `p99 ${what}, relative to the baseline: ${figureText(ratio)} (${note})`,
    );
  }
  const up = nodes.filter(({ peakBytes }) => peakBytes !== undefined).length;
  const errorCount = [...errors.values()].reduce((sum, times) => sum + times, 0);
  const logBytes = Math.max(...nodes.map((node) => node.log.length));
  const logBytesMax = LOG_BYTES_MAX.constant + LOG_BYTES_MAX.perSecond * disturbed.seconds;
  const problems = misbehaviours.flatMap(({ name, problem }) =>
    problem ? [`\n       ${name}: ${problem}`] : [],
  );
  return [
    print(up === nodes.length, `nodes that stayed up: ${up} of ${nodes.length}`),
    print(
      missing === 0,
      `acknowledged records that are missing: ${missing ?? 'unknown'} of ${count(acknowledged)}`,
    ),
    print(errorCount === 0, `errors of ordinary users: ${errorCount} (and ${reconnects} reconnects)`),
    print(
      logBytes <= logBytesMax,
      `largest log: ${figureText(logBytes / 1e3)} kB (at most ${figureText(logBytesMax / 1e3)})`,
    ),
    print(
      problems.length === 0,
      `misbehaviours with a wrong outcome: ${problems.length}${problems.join('')}`,
    ),
  ].every(Boolean);
}

if (process.argv.includes(MISBEHAVING)) await misbehave();
else {
  const values = settings(['minutes', 'baseline', 'users'], ['overtime']);
  // The nodes are stopped by an exit handler, which a signal would skip.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
  const result = await soak({
    users: Number(values.users || 1000),
    baselineMs: Number(values.baseline || 2) * 60_000,
    durationMs: Number(values.minutes || 10) * 60_000,
    overtimeMs: Number(values.overtime || 0) * 60_000,
  });
  printTables(result);
  process.exit(printVerdicts(result) ? 0 : 1);
}
