/** The README's table of results. Every figure is a cell of figures.md, so the two cannot disagree. */
import { readFileSync } from 'node:fs';
import { markdownTable } from './markdown.ts';

const PAGE = 'docs/reference/figures.md';
const COMPARISON = 'Comparison with Apache Kafka';

/** The clients that run the main job on Kafka. */
const KAFKA_CLIENTS = ["Confluent's client", '@platformatic/kafka', 'kafkajs'];
const ONLY_ODRADEK_SYNCS = 'Odradek syncs, Kafka does not';
const BOTH_SYNC = 'Both sync';

type Results = readonly [odradek: string, peer: string, syncs: string];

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

/** Compares Odradek's client on Odradek with the fastest Node.js client on Kafka. */
function mainJob(page: string, callers: string): Results {
  const cell = (client: string, column: string) =>
    figureOf(page, COMPARISON, `main job, ${callers}, against ${client}`, column);
  const rate = (client: string) => Number(cell(client, 'Apache Kafka').replaceAll(',', ''));
  const fastest = KAFKA_CLIENTS.reduce((best, client) => (rate(client) > rate(best) ? client : best));
  return [
    `${cell(fastest, 'Odradek')} records/s`,
    `Kafka with ${fastest}: ${cell(fastest, 'Apache Kafka')} records/s`,
    ONLY_ODRADEK_SYNCS,
  ];
}

function againstKafka(page: string, row: string): Results {
  const cell = (column: string) => figureOf(page, COMPARISON, row, column);
  const unit = cell('unit');
  return [`${cell('Odradek')} ${unit}`, `Kafka: ${cell('Apache Kafka')} ${unit}`, ONLY_ODRADEK_SYNCS];
}

function againstBullmq(page: string, row: string): Results {
  const cell = (column: string) => figureOf(page, 'Queues', row, column);
  return [`${cell('Odradek')} jobs/s`, `BullMQ on Valkey: ${cell('BullMQ')} jobs/s`, BOTH_SYNC];
}

function bullmqOnOdradek(page: string): Results {
  const ratio = (row: string) => figureOf(page, 'BullMQ on Odradek', row, 'Jobs per second');
  const [many, one] = [ratio('50 callers, concurrency 50'), ratio('One caller, concurrency 1')];
  return [`${many} with 50 callers, ${one} with one`, 'BullMQ on Valkey: 1', BOTH_SYNC];
}

export function headlineFigures(): string {
  const page = readFileSync(PAGE, 'utf8');
  return markdownTable(
    ['Load', 'Odradek', 'Peer', 'Sync to disk before the acknowledgement'],
    [
      ['Node.js: 100 callers produce while a group consumes', ...mainJob(page, '100 callers')],
      ['Node.js: one caller produces while a group consumes', ...mainJob(page, 'one caller')],
      ['Bulk produce, 100-byte records', ...againstKafka(page, 'produce 100 B')],
      ['Bulk consume, 1 KiB records', ...againstKafka(page, 'kcat reads 1 KiB without pauses')],
      [
        "Pause in the writes of Kafka's Java producer after a leader is killed",
        ...againstKafka(page, 'SIGKILL of a leader: pause'),
      ],
      ['Job queue, 50 callers', ...againstBullmq(page, '50 callers, concurrency 50')],
      ['Job queue, one caller', ...againstBullmq(page, 'One caller, concurrency 1')],
      ["BullMQ's API on Odradek, relative throughput", ...bullmqOnOdradek(page)],
    ],
  );
}
