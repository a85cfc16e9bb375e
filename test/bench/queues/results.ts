/** Collects the figures for one cluster size, and compares their medians with the targets. */
import { percentile } from '../../../chaos/real/pauses.ts';
import { markdownTable } from '../../../docs/generate/markdown.ts';
import { figureText } from '../compare/table.ts';
import { BULLMQ, JETSTREAM, KAFKA, ODRADEK } from './systems.ts';

const ROWS = {
  many: 'Jobs per second from `add` to completion: 50 callers, concurrency 50',
  manyWithId: 'The same with `id`',
  manyWithJobId: 'The same with `jobId`',
  single: 'Jobs per second from `add` to completion: one caller, concurrency 1',
  singleWithId: 'The same with `id`',
  singleWithJobId: 'The same with `jobId`',
  idleNode: 'Idle queues with workers: CPU of the busiest node, % of a core',
  idleClient: "Idle queues with workers: CPU of the workers' process, % of a core",
  added: 'Jobs added per second, in batches',
  finished: 'Jobs of a backlog finished per second, Node.js worker',
  finishedPerCpu: 'Jobs finished per CPU second of nodes and worker',
  finishedEntries: 'Metadata entries per second, Node.js worker',
  latency: 'From `add` to the handler, median, ms',
  latencyTail: 'From `add` to the handler, p99, ms',
  shared: '`ShareConsumerPerformance`, records per second',
  sharedPerCpu: '`ShareConsumerPerformance`, records per CPU second of the nodes',
  sharedEntries: '`ShareConsumerPerformance`, metadata entries per second',
  delayed: 'Delayed jobs stored',
  delayedAdded: 'Delayed jobs added per second',
  memory: 'Largest growth of resident memory on a node, MB',
  lateness: 'Lateness of due jobs, median, ms',
  latenessMax: 'Lateness of due jobs, maximum, ms',
  before: 'Other jobs finished per second, without delayed jobs',
  after: 'Other jobs finished per second, with delayed jobs',
};

type Row = keyof typeof ROWS;

/** The figures of one round of one system. */
export type Figures = Partial<Record<Row, number>>;

/** Rounds differ by about a tenth, so a smaller loss of throughput cannot be measured. */
const UNCHANGED = 0.9;

export class Results {
  readonly #rounds: { readonly system: string; readonly figures: Figures }[] = [];

  /** Records a round and prints it. Rounds numbered below 1 are warm-ups and do not count. */
  add(system: string, figures: Figures, round = 1): void {
    const texts = Object.entries(figures).map(([row, figure]) => `${row} ${figureText(figure)}`);
    const label = `${process.uptime().toFixed(0).padStart(4)} s  ${round < 1 ? 'warm-up' : `round ${round}`}`;
    console.error(`${label}  ${system.padEnd(28)} ${texts.join('  ')}`);
    if (round >= 1) this.#rounds.push({ system, figures });
  }

  /** Returns the medians as a Markdown table. */
  table(title: string): string {
    const systems = [...new Set(this.#rounds.map(({ system }) => system))];
    const rows = (Object.keys(ROWS) as Row[]).flatMap((row) => {
      const medians = systems.map((system) => this.#median(row, system));
      const cells = medians.map((median) => (Number.isNaN(median) ? '' : figureText(median)));
      return cells.some(Boolean) ? [[ROWS[row], ...cells]] : [];
    });
    return markdownTable([title, ...systems], rows);
  }

  /** Returns one line for each target that was measured. */
  verdicts(): string[] {
    const ratio = (row: Row, peer: string) => this.#median(row) / this.#median(row, peer);
    const targets: [string, number, 'at least' | 'at most', number][] = [
      ['50 callers, relative to BullMQ', ratio('many', BULLMQ), 'at least', 5],
      ['50 callers with id, relative to BullMQ', ratio('manyWithId', BULLMQ), 'at least', 3],
      ['50 callers with jobId, relative to BullMQ', ratio('manyWithJobId', BULLMQ), 'at least', 3],
      ['one caller, relative to BullMQ', ratio('single', BULLMQ), 'at least', 1],
      ['one caller with id, relative to BullMQ', ratio('singleWithId', BULLMQ), 'at least', 1],
      ['one caller with jobId, relative to BullMQ', ratio('singleWithJobId', BULLMQ), 'at least', 1],
      ['idle queues, % of a core', this.#median('idleNode'), 'at most', 5],
      ['finished jobs, relative to BullMQ', ratio('finished', BULLMQ), 'at least', 5],
      ['finished jobs, relative to JetStream', ratio('finished', JETSTREAM), 'at least', 1],
      ['ShareConsumerPerformance, relative to Kafka', ratio('shared', KAFKA), 'at least', 1],
      ['median latency, relative to BullMQ', ratio('latency', BULLMQ), 'at most', 2],
      ['memory for delayed jobs, MB', this.#median('memory'), 'at most', 150],
      ['lateness of due jobs, ms', this.#median('latenessMax'), 'at most', 1_000],
      [
        'throughput kept with delayed jobs',
        this.#median('after') / this.#median('before'),
        'at least',
        UNCHANGED,
      ],
    ];
    return targets
      .filter(([, figure]) => !Number.isNaN(figure))
      .map(([name, figure, bound, target]) => {
        const isMet = bound === 'at least' ? figure >= target : figure <= target;
        return `${isMet ? 'met   ' : 'MISSED'} ${name}: ${figureText(figure)} (${bound} ${target})`;
      });
  }

  #median(row: Row, of: string = ODRADEK): number {
    const values = this.#rounds.flatMap(({ system, figures }) => (system === of ? (figures[row] ?? []) : []));
    return values.length === 0 ? Number.NaN : percentile(values, 0.5);
  }
}
