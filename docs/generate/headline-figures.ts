/** The README's table of results. Every figure is a cell of figures.md, so the two cannot disagree. */
import { readFileSync } from 'node:fs';
import { markdownTable } from './markdown.ts';

const PAGE = 'docs/reference/figures.md';

interface Comparison {
  readonly heading: string;
  /** The start of the titles of our column and the peer's. */
  readonly columns: readonly [ours: string, theirs: string];
  readonly peer: string;
  readonly rows: readonly (readonly [title: string, row: string, unit: string])[];
}

const COMPARISONS: readonly Comparison[] = [
  {
    heading: 'Comparison with Apache Kafka',
    columns: ['Odradek', 'Apache Kafka'],
    peer: 'Kafka',
    rows: [
      ['Bulk produce, 1 KiB records', 'produce 1 KiB', 'records/s'],
      ['The same with 100-byte records', 'produce 100 B', 'records/s'],
      ['The same with 16 KiB records', 'produce 16 KiB', 'records/s'],
      ['Bulk consume, 1 KiB records', 'kcat reads 1 KiB without pauses', 'records/s'],
      ['100 callers that each await a record, one partition', '100 callers, 1 partition', 'records/s'],
      ['The same with 100 partitions', '100 callers, 100 partitions', 'records/s'],
      ['Median acknowledgement latency at 1,000 records/s', 'send to ack, 1,000/s, p50', 'ms'],
      ['Pause in writes after a leader is killed', 'SIGKILL of a leader: pause', 'ms'],
      ['Memory of an idle node', 'idle memory of a node', 'MB'],
    ],
  },
  {
    heading: 'Queues',
    columns: ['Odradek', 'BullMQ'],
    peer: 'BullMQ on Valkey',
    rows: [
      ['Jobs of 50 callers', '50 callers, concurrency 50', 'jobs/s'],
      ['The same with `jobId`', '50 callers with `jobId`', 'jobs/s'],
      ['Jobs of one caller', 'One caller, concurrency 1', 'jobs/s'],
      ['The same with `jobId`', 'One caller with `jobId`', 'jobs/s'],
      ['Server CPU for 1,000 idle queues, in % of a core', 'Server', ''],
    ],
  },
];

/**
 * Returns a cell from the tables under a heading.
 * @throws Error if the page has no such cell
 */
export function figureOf(page: string, heading: string, row: string, column: string): string {
  const section = page.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`)) ?? '';
  for (const [table] of section.matchAll(/(?:^\|.*\n)+/gm)) {
    const [titles = [], ...rows] = table.split('\n').map((line) => line.split(/ *\| */).slice(1));
    const cell = rows.find(([name]) => name === row)?.[titles.findIndex((title) => title.startsWith(column))];
    if (cell) return cell;
  }
  throw new Error(`${PAGE} has no row "${row}" with a column "${column}" under "${heading}"`);
}

export function headlineFigures(): string {
  const page = readFileSync(PAGE, 'utf8');
  const compared = COMPARISONS.flatMap(({ heading, columns, peer, rows }) =>
    rows.map(([title, row, unit]) => [
      title,
      ...columns.map((column) => `${figureOf(page, heading, row, column)} ${unit}`.trim()),
      peer,
    ]),
  );
  const loaded = figureOf(page, 'Steady load', 'Memory of the largest node', 'Result');
  return markdownTable(
    ['', 'Odradek', "Peer's result", 'Peer'],
    [...compared, ['Memory of a node under a light, steady load', loaded, '', '']],
  );
}
