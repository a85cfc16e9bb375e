/**
 * `make bench ONLY=keys [PARTS=table,get,produce,memory] [SCALE=1]`: measures the key index, with lookups beside NATS
 * JetStream's key-value store, and checks the results against the targets. `SCALE=0.02` multiplies all sizes and durations
 * for a short run. The nodes inherit the options of Node.js, such as `--cpu-prof`. Requires Go.
 */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { NATS_VERSION } from '../counterparts/nats.ts';
import { figureText } from './compare/table.ts';
import { startJetStreamStore } from './keys/jetstream.ts';
import { dropFromPageCache, readIntoPageCache } from './keys/page-cache.ts';
import { cpuSeconds, memoryBytes } from './node-costs.ts';
import { settings } from './settings.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const options = settings(['parts', 'scale']);
const scaled = (amount: number) => Math.ceil(amount * Number(options.scale || 1));

const INDEXED = { 'key.index.enable': true };
const COMPACTED = { ...INDEXED, 'cleanup.policy': 'compact' };
const PARTITIONS = 6;
const VALUE_BYTES = 100;
const CHUNK = 500;
const ROUNDS = 3;
const TABLE = { rows: 20, recordBytes: 1000, loads: 200 };
const CONCURRENT_GETS = 64;
const GET_ROUND_MS = Math.min(8000, Math.max(500, scaled(3000)));

/** One measure, for the subject and for what it is compared with. */
interface Row {
  readonly name: string;
  readonly figures: readonly [subject: number, other: number];
  readonly target?: readonly [of: 'ratio' | 'difference', bound: 'at least' | 'at most', value: number];
}

interface Part {
  readonly titles: readonly [what: string, subject: string, other: string];
  readonly rows: readonly Row[];
}

interface Store {
  readonly pids: readonly number[];
  readonly dir: string;
  get(key: string): Promise<void>;
}

const median = (values: readonly number[]) => percentile(values, 0.5);
const count = (value: number) => value.toLocaleString('en');

/** Returns the key with an index. Keys are unique and arrive in no order, as ids and hashes do. */
const keyAt = (index: number) =>
  `user-${(Math.imul(index, 0x9e37_79b1) >>> 0).toString(16).padStart(8, '0')}`;

async function startOdradek(nodes: number) {
  const { cluster, dir } = await temporaryCluster([], nodes);
  await cluster.up();
  const client = new Odradek({ bootstrap: cluster.bootstrap });
  return {
    client,
    dir,
    pids: cluster.nodes.map(({ pid }) => pid ?? 0),
    createTopic: (name: string, configs: Record<string, string | boolean>) =>
      client.admin().createTopic({ name, partitions: PARTITIONS, configs }),
    async [Symbol.asyncDispose]() {
      await client.close();
      await cluster.down();
    },
  };
}

async function fill(client: Odradek, topic: string, records: number, valueBytes: number, keyOf = keyAt) {
  await using producer = client.producer();
  const value = Buffer.alloc(valueBytes, 'x');
  for (let first = 0; first < records; first += CHUNK) {
    const length = Math.min(CHUNK, records - first);
    await producer.ready();
    // A rejection ends the process.
    void producer.sendMany(
      Array.from({ length }, (_, index) => ({ topic, key: keyOf(first + index), value })),
    );
  }
  await producer.flush();
}

async function get(client: Odradek, topic: string, key: string): Promise<void> {
  const record = await client.get(topic, key);
  if (record?.value?.length !== VALUE_BYTES) throw new Error(`the lookup of ${key} returned a wrong record`);
}

/** Runs the trials in turn, after one round to warm up, and returns the median of each figure of each trial. */
async function alternate(rounds: number, ...trials: ((round: number) => Promise<number[]>)[]) {
  const results = trials.map((): number[][] => []);
  for (let round = 0; round <= rounds; round++) {
    const turns = [...trials.entries()];
    for (const [index, trial] of round % 2 === 0 ? turns : turns.reverse()) {
      const figures = await trial(round);
      if (round > 0) results[index]?.push(figures);
    }
  }
  const of = (trial: number, figure: number) =>
    median(results[trial]?.map((each) => each[figure] ?? 0) ?? []);
  return (figure: number): Row['figures'] => [of(0, figure), of(1, figure)];
}

/** Every user has 20 rows, which are spread over the whole topic. Each load is that of a random user. */
async function tables(): Promise<Part> {
  await using odradek = await startOdradek(1);
  const { client } = odradek;
  const prepare = async (topic: string, bytes: number) => {
    const users = scaled(bytes / TABLE.recordBytes / TABLE.rows);
    await odradek.createTopic(topic, COMPACTED);
    const keyOf = (index: number) => `${keyAt(index % users)}/${Math.floor(index / users)}`;
    await fill(client, topic, users * TABLE.rows, TABLE.recordBytes, keyOf);
    return async () => {
      const loadMs: number[] = [];
      while (loadMs.length < Math.max(20, scaled(TABLE.loads))) {
        const startMs = performance.now();
        const table = client.table(topic, { keyPrefix: `${keyAt(randomInt(users))}/` });
        await table.ready;
        loadMs.push(performance.now() - startMs);
        table.close();
        if (table.size !== TABLE.rows) throw new Error(`a table has ${table.size} rows`);
      }
      return [median(loadMs), percentile(loadMs, 0.99)];
    };
  };
  const figures = await alternate(ROUNDS, await prepare('large', 1e9), await prepare('small', 1e7));
  return {
    titles: [
      `A table of ${TABLE.rows} rows, one node`,
      `From ${count(scaled(1000))} MB`,
      `From ${scaled(1e4) / 1000} MB`,
    ],
    rows: [
      { name: 'Table load, median, ms', figures: figures(0), target: ['ratio', 'at most', 2] },
      { name: 'Table load, p99, ms', figures: figures(1) },
    ],
  };
}

/**
 * Both stores have one node, the same keys and values, and one client connection from this process. The first rounds
 * start with a store's files in the page cache, and the last ones without them.
 */
async function lookups(): Promise<Part> {
  const keys = scaled(1e6);
  await using odradek = await startOdradek(1);
  await odradek.createTopic('values', COMPACTED);
  await fill(odradek.client, 'values', keys, VALUE_BYTES);
  await using jetStream = await startJetStreamStore(keys, keyAt, VALUE_BYTES);
  // The index may still be catching up or merging.
  await get(odradek.client, 'values', keyAt(0));
  await untilQuiet(odradek.pids);

  const stores: Store[] = [
    { pids: odradek.pids, dir: odradek.dir, get: (key) => get(odradek.client, 'values', key) },
    jetStream,
  ];
  const run = async (store: Store, concurrency: number, durationMs: number) => {
    const latencies: number[] = [];
    const startMs = performance.now();
    const loop = async () => {
      for (let sentMs = startMs; sentMs < startMs + durationMs;) {
        await store.get(keyAt(Math.floor(Math.random() * keys)));
        const nowMs = performance.now();
        latencies.push(nowMs - sentMs);
        sentMs = nowMs;
      }
    };
    await Promise.all(Array.from({ length: concurrency }, loop));
    return { latencies, perSecond: (1000 * latencies.length) / (performance.now() - startMs) };
  };
  const cachedTrial = (store: Store) => async () => {
    const { pids, dir } = store;
    await readIntoPageCache(dir);
    const cpuBefore = cpuSeconds(pids);
    const loaded = await run(store, CONCURRENT_GETS, GET_ROUND_MS);
    const cpuUs = (1e6 * (cpuSeconds(pids) - cpuBefore)) / loaded.latencies.length;
    const { latencies } = await run(store, 1, GET_ROUND_MS / 2);
    const memory = memoryBytes(pids[0] ?? 0, 'VmRSS') / 1e6;
    return [loaded.perSecond, 1000 * median(latencies), 1000 * percentile(latencies, 0.99), cpuUs, memory];
  };
  const uncachedTrial = (store: Store) => async () => {
    await dropFromPageCache(store.dir);
    return [(await run(store, CONCURRENT_GETS, GET_ROUND_MS)).perSecond];
  };
  const figures = await alternate(ROUNDS, ...stores.map(cachedTrial));
  const uncached = await alternate(ROUNDS, ...stores.map(uncachedTrial));
  return {
    titles: [
      `Random lookups among ${count(keys)} keys, one node`,
      'Odradek',
      `NATS JetStream ${NATS_VERSION}`,
    ],
    rows: [
      {
        name: `Lookups per second, ${CONCURRENT_GETS} at a time`,
        figures: figures(0),
        target: ['ratio', 'at least', 1],
      },
      { name: 'Latency, one at a time, median, µs', figures: figures(1), target: ['ratio', 'at most', 1.5] },
      { name: 'Latency, one at a time, p99, µs', figures: figures(2) },
      { name: 'CPU time of the node per lookup, µs', figures: figures(3) },
      { name: 'Resident memory of the node, MB', figures: figures(4) },
      {
        name: `Lookups per second in the ${GET_ROUND_MS / 1000} s after the page cache was dropped`,
        figures: uncached(0),
      },
    ],
  };
}

/** Every record has a new key. The time with the index includes a lookup, so that postponed indexing counts too. */
async function produce(): Promise<Part> {
  const records = scaled(1.5e6);
  await using odradek = await startOdradek(3);
  const { client, pids } = odradek;
  const trial = (isIndexed: boolean) => async (round: number) => {
    const topic = `${isIndexed ? 'indexed' : 'plain'}-${round}`;
    await odradek.createTopic(topic, isIndexed ? INDEXED : {});
    const [startMs, cpuBefore] = [performance.now(), cpuSeconds(pids)];
    await fill(client, topic, records, VALUE_BYTES);
    if (isIndexed) await get(client, topic, keyAt(0));
    const perSecond = (1000 * records) / (performance.now() - startMs);
    // Background work belongs to this trial, and must not slow down the next one.
    await untilQuiet(pids);
    const cpuUs = (1e6 * (cpuSeconds(pids) - cpuBefore)) / records;
    await client.admin().deleteTopics([topic]);
    return [perSecond, cpuUs];
  };
  const figures = await alternate(ROUNDS, trial(true), trial(false));
  return {
    titles: [`Producing ${count(records)} records, three replicas, acks=all`, 'With the index', 'Without'],
    rows: [
      { name: 'Records produced per second', figures: figures(0), target: ['ratio', 'at least', 0.8] },
      { name: 'CPU time of the nodes per record, with background work, µs', figures: figures(1) },
    ],
  };
}

/** Two new nodes get the same records. The one with the index also serves lookups of random keys. */
async function memory(): Promise<Part> {
  const keys = scaled(1e7);
  const trial = async (isIndexed: boolean) => {
    await using odradek = await startOdradek(1);
    const { client, pids } = odradek;
    await odradek.createTopic('keys', isIndexed ? INDEXED : {});
    await fill(client, 'keys', keys, VALUE_BYTES);
    const lookUp = async () => {
      for (let done = 0; done < scaled(1000); done++) await get(client, 'keys', keyAt(randomInt(keys)));
    };
    if (isIndexed) await Promise.all(Array.from({ length: CONCURRENT_GETS }, lookUp));
    await untilQuiet(pids);
    const [pid = 0] = pids;
    return { end: memoryBytes(pid, 'VmRSS') / 1e6, peak: memoryBytes(pid, 'VmHWM') / 1e6 };
  };
  const [indexed, plain] = [await trial(true), await trial(false)];
  const target = ['difference', 'at most', 100] as const;
  return {
    titles: [`A node with ${count(keys)} keys`, 'With the index', 'Without'],
    rows: [
      { name: 'Resident memory at the end, MB', figures: [indexed.end, plain.end], target },
      { name: 'Peak resident memory, MB', figures: [indexed.peak, plain.peak], target },
    ],
  };
}

/** Waits until the processes use less than a fifth of a core, for at most ten seconds. */
async function untilQuiet(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < 10_000; waitedMs += 250) {
    const before = cpuSeconds(pids);
    await sleep(250);
    if (cpuSeconds(pids) - before < 0.05) return;
  }
}

function verdictsOf({ name, figures: [subject, other], target }: Row): string[] {
  if (!target) return [];
  const [of, bound, value] = target;
  const figure = of === 'ratio' ? subject / other : subject - other;
  const isMet = bound === 'at least' ? figure >= value : figure <= value;
  return [`${isMet ? 'met   ' : 'MISSED'} ${name}: ${of} ${figureText(figure)} (${bound} ${value})`];
}

const PARTS: Readonly<Record<string, () => Promise<Part>>> = { table: tables, get: lookups, produce, memory };

// The nodes are stopped by an exit handler, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const verdicts: string[] = [];
for (const name of options.parts ? options.parts.split(',') : Object.keys(PARTS)) {
  const part = PARTS[name];
  if (!part) throw new Error(`PARTS is a list of: ${Object.keys(PARTS).join(', ')}`);
  const { titles, rows } = await part();
  console.log(
    `${markdownTable(
      titles,
      rows.map((row) => [row.name, ...row.figures.map(figureText)]),
    )}\n`,
  );
  verdicts.push(...rows.flatMap(verdictsOf));
}
console.log(verdicts.join('\n'));
if (verdicts.some((verdict) => verdict.startsWith('MISSED'))) process.exitCode = 1;
