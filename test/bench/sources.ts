/**
 * Measures `odradek source postgres` beside Debezium's embedded engine, each with a database of its own. Odradek
 * commits Debezium's format to one node. The engine only converts its events to JSON and counts them. CPU time and
 * memory are those of the source's process, and each phase follows a warm-up.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../src/client/node.ts';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { SinkProcess } from '../connectors/sinks/sink-process.ts';
import { startEngine } from '../counterparts/debezium-engine.ts';
import { Postgres } from '../counterparts/postgres.ts';
import { cpuSeconds, memoryBytes } from './node-costs.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const SNAPSHOT_ROWS = 300_000;
const WARM_UP_ROWS = 100_000;
const CHANGES = 200_000;
const ROWS_PER_TRANSACTION = 10;
const LARGE_TRANSACTION_ROWS = 1_000_000;
const LATENCY_SAMPLES = 100;
const PHASE_TIMEOUT_MS = 600_000;

interface Contender {
  readonly pid: number;
  /** The number of events that have been delivered. */
  count(): Promise<number>;
  /** Calls `handler` for each further event. */
  follow(handler: () => void): Promise<void>;
  stop(): Promise<void>;
}

const insert = (rows: number): string =>
  `INSERT INTO orders (customer, total, placed) SELECT 'customer-' || i % 1000, i / 100.0, clock_timestamp() FROM generate_series(1, ${rows}) i`;
const inSmallTransactions = (rows: number): string =>
  `DO $$ BEGIN FOR n IN 1..${rows / ROWS_PER_TRANSACTION} LOOP ${insert(ROWS_PER_TRANSACTION)}; COMMIT; END LOOP; END $$`;

const { cluster } = await temporaryCluster([], 1);
await cluster.up();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const postgres = await Postgres.start();

async function odradek(url: string): Promise<Contender> {
  const topic = 'bench.public.orders';
  await client.admin().createTopic({ name: topic, partitions: 1 });
  const metricsPort = (await freeBasePort(1)) + 1;
  const config = { name: 'bench', url, metricsPort, tables: ['orders'], outbox: { queues: ['jobs'] } };
  const source = new SinkProcess('postgres', cluster.bootstrap, config, {}, 'source');
  return {
    pid: source.pid,
    async count() {
      const metrics = await fetch(`http://127.0.0.1:${metricsPort}/metrics`).then(
        (response) => response.text(),
        () => '',
      );
      return Number(/records_total\{.*orders"\} (\d+)/.exec(metrics)?.[1] ?? 0);
    },
    async follow(handler) {
      const subscription = client.subscribe(topic, { from: 'latest' });
      await subscription.ready;
      client.queue('jobs').work(handler);
      void (async () => {
        for await (const _ of subscription) handler();
      })();
    },
    stop: () => source.remove(),
  };
}

async function debezium(url: string): Promise<Contender> {
  let count = 0;
  let onEvent = (): void => {};
  const onLine = (line: string): void => {
    count = Number(line);
    onEvent();
  };
  return {
    // The default of 500 ms would dominate its latency.
    ...startEngine(url, 'counts', onLine, { 'poll.interval.ms': 10 }),
    count: async () => count,
    async follow(handler) {
      onEvent = handler;
    },
  };
}

async function measure(
  name: string,
  start: (url: string) => Promise<Contender>,
): Promise<Record<string, number>> {
  console.log(`Measuring ${name}`);
  await postgres.sql(`CREATE DATABASE ${name}`);
  const url = postgres.url.replace(/postgres$/, name);
  const db = new pg.Client(url);
  await db.connect();
  await db.query(`CREATE TABLE orders (id bigserial PRIMARY KEY, customer varchar(40), total numeric(12, 2), placed timestamptz);
    ${insert(SNAPSHOT_ROWS)}; ANALYZE orders`);
  const contender = await start(url);
  const peakMiB = (): number => Math.round(memoryBytes(contender.pid, 'VmHWM') / 2 ** 20);
  const reach = async (wanted: number, pollMs = 100): Promise<number> => {
    for (const deadline = Date.now() + PHASE_TIMEOUT_MS; Date.now() < deadline; await sleep(pollMs)) {
      const count = await contender.count();
      if (count >= wanted) return count;
    }
    throw new Error(`${name} did not deliver ${wanted} events`);
  };
  let total = SNAPSHOT_ROWS;
  const perCpuSecond = async (rows: number, statement: (rows: number) => string): Promise<number> => {
    const before = cpuSeconds([contender.pid]);
    await db.query(statement(rows));
    total += rows;
    // Each poll is a metrics scrape, which counts as CPU time of the source.
    await reach(total, 1000);
    return Math.round(rows / (cpuSeconds([contender.pid]) - before));
  };
  let onEvent = (): void => {};
  const medianMs = async (write: () => Promise<unknown>): Promise<number> => {
    const samples: number[] = [];
    while (samples.length < LATENCY_SAMPLES) {
      await db.query('BEGIN');
      await write();
      await sleep(20);
      const handled = new Promise<void>((resolve) => {
        onEvent = resolve;
      });
      const startMs = performance.now();
      await Promise.all([db.query('COMMIT'), handled]);
      samples.push(performance.now() - startMs);
    }
    return Number(samples.sort((a, b) => a - b)[LATENCY_SAMPLES / 2]?.toFixed(1));
  };
  try {
    const figures: Record<string, number> = {};
    const warm = await reach(WARM_UP_ROWS);
    const startMs = performance.now();
    await reach(SNAPSHOT_ROWS);
    figures['snapshot rows per second'] = Math.round(
      (1000 * (SNAPSHOT_ROWS - warm)) / (performance.now() - startMs),
    );
    await perCpuSecond(WARM_UP_ROWS, inSmallTransactions);
    figures['changes per CPU second, 10 per transaction'] = await perCpuSecond(CHANGES, inSmallTransactions);
    figures['peak memory, MiB'] = peakMiB();
    figures['changes per CPU second, a million in one'] = await perCpuSecond(LARGE_TRANSACTION_ROWS, insert);
    figures['peak memory after that, MiB'] = peakMiB();
    await contender.follow(() => onEvent());
    figures['commit to handler, median ms'] = await medianMs(() => db.query(insert(1)));
    if (start === odradek)
      figures['commit to outbox worker, median ms'] = await medianMs(() => outbox(db).add('jobs', 1));
    return figures;
  } finally {
    await contender.stop();
    await db.end();
  }
}

try {
  const ours = await measure('odradek', odradek);
  const theirs = await measure('debezium', debezium);
  console.table(
    Object.fromEntries(
      Object.entries(ours).map(([name, Odradek]) => [name, { Odradek, Debezium: theirs[name] ?? '' }]),
    ),
  );
} finally {
  await client.close();
  await postgres.stop();
}
process.exit();
