/**
 * `make bench ONLY=streams [PARTS=q1,q3,q5,q7,q8,q11,footprint,takeover] [SCALE=1]`: compares `odradek/streams`
 * with Kafka Streams on one single-node cluster. Requires Linux, a JDK and Maven. `SCALE` multiplies the numbers
 * of events and keys. `BASELINE=DIRECTORY` compares with a built checkout of another version instead.
 *
 * Both libraries process JSON exactly once on one thread, and commit every 100 ms. Every run must produce the
 * results of a batch computation and drop no record. The Nexmark topic has one partition, because Kafka Streams
 * drops records as late when it repartitions a backlog of several. q8 joins within 10 s instead of within a tumbling window.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { figureText } from './compare/table.ts';
import { Harness, type Job, until } from './streams/harness.ts';
import { generate, type InputRecord, type Result, resultsOf } from './streams/nexmark.ts';
import { type Library, librariesOf } from './streams/worker.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const QUERIES = ['q1', 'q3', 'q5', 'q7', 'q8', 'q11'];
const PARTS = [...QUERIES, 'footprint', 'takeover'];
/** The first round warms up the processes, and the best round counts. */
const ROUNDS = 3;
const PARTITIONS = 4;
const SMALL_HEAP_MEBIBYTES = 128;
/** The `count` query emits one key in this many. */
const SAMPLE = 100;

type Target = readonly [of: 'ratio' | 'Odradek', bound: 'at least' | 'at most', limit: number];

const parts = process.env.PARTS ? process.env.PARTS.split(',') : PARTS;
const baseline = process.env.BASELINE;
const scale = Number(process.env.SCALE || 1);
if (!(parts.every((part) => PARTS.includes(part)) && scale >= 0.01)) {
  console.error(`PARTS is a list of ${PARTS.join(', ')}. SCALE is at least 0.01.`);
  process.exit(2);
}
// The processes are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));

const { cluster, dir } = await temporaryCluster([], 1);
const libraries = librariesOf(cluster, dir, baseline);
await cluster.up();
const harness = new Harness(new Odradek({ bootstrap: cluster.bootstrap }));
const rows = new Map<string, { readonly figures: number[]; readonly target: Target | undefined }>();

const sized = (count: number): number => Math.ceil((count * scale) / SAMPLE) * SAMPLE;
const keyOf = (index: number): string => `key-${`${index}`.padStart(8, '0')}`;
const eventOf = (index: number): InputRecord => ({ key: keyOf(index), value: {} });
const countsOf = (keys: number, count: number): Result[] =>
  Array.from({ length: keys / SAMPLE }, (_, i) => [keyOf(i * SAMPLE), count]);

/** Records a figure. Of several for one row and library, the largest counts. */
function report(library: Library, row: string, figure: number, target?: Target): void {
  console.error(
    `${process.uptime().toFixed(0).padStart(4)} s  ${library.name}: ${row}: ${figureText(figure)}`,
  );
  const figures = rows.get(row)?.figures ?? [];
  const column = libraries.indexOf(library);
  figures[column] = Math.max(figures[column] ?? 0, figure);
  rows.set(row, { figures, target });
}

async function nexmark(queries: readonly string[]): Promise<void> {
  const events = sized(300_000);
  const records = generate(events);
  const results = resultsOf(records);
  const input = await harness.topic('nexmark');
  await harness.send(input, events, (i) => records[i]);
  const workers = libraries.map((library) => library.spawn());
  for (let round = 0; round < ROUNDS; round++)
    for (const query of queries)
      for (const [i, library] of libraries.entries()) {
        const { cpuSeconds } = await harness.run(
          { query, input, events, results: results[query] },
          () => workers[i],
        );
        report(library, `Nexmark ${query}, events per CPU second`, events / cpuSeconds, [
          'ratio',
          'at least',
          baseline ? 0.85 : 1,
        ]);
      }
  for (const worker of workers) await worker.exit();
}

async function countJob(keys: number, perKey: number): Promise<Job> {
  const input = await harness.topic('keys', PARTITIONS);
  await harness.send(input, keys * perKey, (i) => eventOf(i % keys));
  return { query: 'count', input, events: keys * perKey, results: countsOf(keys, perKey) };
}

async function footprint(): Promise<void> {
  const keys = sized(100_000);
  const [short, long] = [await countJob(keys, 2), await countJob(keys, 20)];
  const memory = `Peak resident memory with ${figureText(keys)} keys`;
  for (const library of libraries) {
    const cold = await harness.run(short, () => library.spawn());
    await cold.worker.exit();
    report(library, 'From process start to the first result, ms', cold.firstMs, ['ratio', 'at most', 1 / 5]);
    report(library, `${memory}, MiB`, cold.mebibytes, ['ratio', 'at most', 1 / 3]);

    // Both runtimes let garbage accumulate while memory is plentiful, which would look like growth.
    const small = await harness.run(short, () => library.spawn(SMALL_HEAP_MEBIBYTES));
    const tenfold = await harness.run(long, () => small.worker);
    const warm = await harness.run(short, () => small.worker);
    await small.worker.exit();
    report(library, `${memory} and a heap of ${SMALL_HEAP_MEBIBYTES} MiB, MiB`, small.mebibytes);
    report(
      library,
      'Ten times the events in that heap, factor of memory',
      tenfold.mebibytes / small.mebibytes,
      ['Odradek', 'at most', 1.25],
    );
    report(
      library,
      'Ten times the events in that heap, factor of CPU time',
      tenfold.cpuSeconds / warm.cpuSeconds,
      ['Odradek', 'at most', 12.5],
    );
  }
}

/** Measures from the kill until a reader sees correct counts for records that were sent after it. */
async function takeover(library: Library): Promise<void> {
  const keys = sized(1_000_000);
  const [input, id] = [await harness.topic('keys', PARTITIONS), await harness.topic('takeover')];
  const workers = [library.spawn(), library.spawn()];
  const balanced = () =>
    until(`the standby tasks of ${library.name}`, async () => {
      const statuses = await Promise.all(workers.map((worker) => worker.status()));
      return statuses.every(
        ({ activeTasks, standbyTasks }) =>
          activeTasks > 0 && standbyTasks > 0 && activeTasks + standbyTasks === PARTITIONS,
      );
    });
  await Promise.all(workers.map((worker) => worker.start('count', id, input, 1)));
  await balanced();
  await harness.send(input, keys, eventOf);
  await harness.committed(id, input, keys);
  await balanced();
  const output = await harness.output(id, { query: 'count', results: countsOf(keys, 2) });
  // The victim should die while it works. These keys are not in the sample.
  for (let i = 0; i < 50; i++) {
    await sleep(10);
    await harness.send(input, SAMPLE - 1, (index) => eventOf(index + 1));
  }
  const killedMs = performance.now();
  await workers[0].kill();
  await harness.send(input, keys / SAMPLE, (i) => eventOf(i * SAMPLE));
  await output.all();
  const row = `Takeover after kill -9 with ${figureText(keys)} keys and a standby, s`;
  report(library, row, (performance.now() - killedMs) / 1000, ['Odradek', 'at most', 5]);
  await workers[1].stop();
  await workers[1].exit();
  await output.verify();
}

function verdictOf([ours, theirs]: readonly number[], [of, bound, limit]: Target): string {
  const figure = of === 'ratio' ? ours / theirs : ours;
  const isMet = bound === 'at least' ? figure >= limit : figure <= limit;
  return `${isMet ? 'met' : 'MISSED'}: ${of} ${bound} ${figureText(limit)}`;
}

const queries = QUERIES.filter((query) => parts.includes(query));
if (queries.length > 0) await nexmark(queries);
if (parts.includes('footprint')) await footprint();
if (parts.includes('takeover')) for (const library of libraries) await takeover(library);

const cells = [...rows].map(([row, { figures, target }]) => [
  row,
  ...[...figures, figures[0] / figures[1]].map(figureText),
  target ? verdictOf(figures, target) : '',
]);
console.log(markdownTable(['', ...libraries.map(({ name }) => name), 'Ratio', 'Target'], cells));
process.exit();
