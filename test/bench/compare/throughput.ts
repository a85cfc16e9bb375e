/** Throughput benchmarks. Each takes a workload and returns a function that runs it against one cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Contender, cpuSeconds, dropCachedSegments } from './contender.ts';
import { newTopic, PARTITIONS, withTopic } from './topics.ts';

/** Many small requests trigger JIT compilation, which matters more for Kafka than for Odradek. */
const WARM_UP = { records: 30_000, recordBytes: 1024, props: ['linger.ms=0'] };
/** Warms up the code for large requests, which uses twice the CPU time per gigabyte until it is compiled. */
const BULK = { records: 500_000, recordBytes: 1024, props: ['batch.size=65536', 'linger.ms=5'] };
/** Kafka's throughput keeps rising for several gigabytes, so a shorter warm-up overstates Odradek's lead. */
const BULK_PASSES = 10;
/** If the warm-up is slower than this, all workloads shrink in proportion to keep the run short. */
const FULL_RECORDS_PER_SECOND = { quick: 5_000, whole: 2_000 };
const SHARE_MIN = 0.1;

/** The factor by which workloads are scaled down on a slow machine. It is the same for all contenders. */
let share = 1;

interface Throughput {
  readonly recordsPerSecond: number;
  /** CPU time of the nodes for each gigabyte of values. */
  readonly cpuSecondsPerGb: number;
}

interface Load {
  readonly records: number;
  readonly recordBytes: number;
}

interface Production extends Load {
  readonly partitions?: number;
  /** The producer uses TLS. */
  readonly isEncrypted?: boolean;
  /** Configs of the producer. */
  readonly props: readonly string[];
}

/** Warms up every contender with small requests and then with large ones. */
export async function warmUp(
  contenders: readonly Contender[],
  kind: keyof typeof FULL_RECORDS_PER_SECOND,
  say: (line: string) => void,
): Promise<void> {
  for (const contender of contenders) {
    const { recordsPerSecond } = await producing(WARM_UP)(contender);
    say(`warm-up  ${contender.name.padEnd(20)} ${Math.round(recordsPerSecond)} records/s`);
    share = Math.max(SHARE_MIN, Math.min(share, recordsPerSecond / FULL_RECORDS_PER_SECOND[kind]));
  }
  for (const contender of contenders) {
    // Keep this topic: deleting that much data would delay other writes.
    const topic = await newTopic(contender, PARTITIONS);
    const { cpuSecondsPerGb } = await metered(contender, BULK, () => produce(contender, topic, BULK));
    say(`warm-up  ${contender.name.padEnd(20)} ${cpuSecondsPerGb.toFixed(1)} s/GB`);
  }
  for (let pass = 0; kind === 'whole' && pass < BULK_PASSES; pass++) {
    for (const contender of contenders) {
      const { recordsPerSecond } = await producing(BULK)(contender);
      say(`warm-up  ${contender.name.padEnd(20)} ${Math.round(recordsPerSecond)} records/s`);
    }
  }
  if (share < 1) say(`to end in time, ${Math.round(100 * share)} % of the records are sent`);
}

/** Apache Kafka's own `ProducerPerformance` writes to a new topic. Its first tenth warms up, and does not count. */
export function producing({ partitions = PARTITIONS, ...production }: Production) {
  return (contender: Contender): Promise<Throughput> =>
    withTopic(contender, partitions, async (topic) => {
      let recordsPerSecond = Number.NaN;
      const { cpuSecondsPerGb } = await metered(contender, scaled(production), async () => {
        recordsPerSecond = await produce(contender, topic, scaled(production));
      });
      return { recordsPerSecond, cpuSecondsPerGb };
    });
}

/**
 * Measures kcat reading a whole topic. The topic is written once per contender. The page cache can change
 * between runs, so each run first loads the whole topic into it or evicts all of it.
 */
export function reading(load: Load, from: 'memory' | 'disk', props: readonly string[] = []) {
  const written = new Map<Contender, Promise<string>>();
  const write = async (contender: Contender): Promise<string> => {
    const topic = await newTopic(contender, PARTITIONS);
    await produce(contender, topic, { ...scaled(load), props: ['batch.size=65536', 'linger.ms=5'] });
    return topic;
  };
  return async (contender: Contender): Promise<Throughput> => {
    const topic = written.get(contender) ?? write(contender);
    written.set(contender, topic);
    const args = [...readAll(await topic, scaled(load).records), ...props.flatMap((prop) => ['-X', prop])];
    if (from === 'memory') await kcat(contender, args);
    else dropCachedSegments(contender);
    return metered(contender, scaled(load), () => kcat(contender, args));
  };
}

/** kcat reads a topic while `ProducerPerformance` writes it: the rate counts until the last record was read. */
export function readingWhileProducing({ props, ...load }: Production) {
  return (contender: Contender): Promise<Throughput> =>
    withTopic(contender, PARTITIONS, (topic) =>
      metered(contender, scaled(load), async () => {
        const production = produce(contender, topic, { ...scaled(load), props });
        await Promise.all([production, kcat(contender, readAll(topic, scaled(load).records))]);
      }),
    );
}

/** kcat writes lines from a file, and ends once all of them are acknowledged. */
export function writingLines(load: Load) {
  return (contender: Contender): Promise<Throughput> =>
    withTopic(contender, PARTITIONS, async (topic) => {
      const file = join(tmpdir(), `odradek-lines-${process.pid}`);
      await writeFile(file, [...lines(load)].join(''));
      try {
        const args = ['-P', '-t', topic, '-X', 'acks=all', '-l', file];
        return await metered(contender, load, () => kcat(contender, args));
      } finally {
        await rm(file);
      }
    });
}

/** A multiple of ten, since a tenth warms up. */
function scaled<T extends Load>(load: T): T {
  return { ...load, records: Math.ceil((share * load.records) / 10) * 10 };
}

async function metered(
  contender: Contender,
  { records, recordBytes }: Load,
  work: () => Promise<unknown>,
): Promise<Throughput> {
  const before = cpuSeconds(contender);
  const startedMs = performance.now();
  await work();
  const seconds = (performance.now() - startedMs) / 1000;
  const gigabytes = (records * recordBytes) / 1e9;
  return {
    recordsPerSecond: records / seconds,
    cpuSecondsPerGb: (cpuSeconds(contender) - before) / gigabytes,
  };
}

/** Returns the records per second that the tool reports, which excludes the producer's startup. */
async function produce(
  contender: Contender,
  topic: string,
  { records, recordBytes, props, isEncrypted = false }: Omit<Production, 'partitions'>,
): Promise<number> {
  const { tools, props: ofTls } = isEncrypted ? contender.encrypted : { ...contender, props: [] };
  const output = await tools.run(
    'org.apache.kafka.tools.ProducerPerformance',
    ...['--topic', topic, '--throughput', '-1', '--record-size', `${recordBytes}`],
    ...['--num-records', `${records}`, '--warmup-records', `${records / 10}`],
    ...['--command-property', 'acks=all', ...props, ...ofTls],
  );
  const sent = /(\d+) steady state records sent, ([\d.]+) records\/sec/.exec(output);
  if (Number(sent?.[1]) !== records - records / 10) throw new Error(`${contender.name}: ${output}`);
  return Number(sent?.[2]);
}

const readAll = (topic: string, records: number) => [
  ...['-C', '-q', '-t', topic, '-o', 'beginning', '-c', `${records}`],
];

async function kcat({ bootstrap }: Contender, args: readonly string[]): Promise<void> {
  const child = spawn('kcat', ['-b', bootstrap, ...args], { stdio: ['ignore', 'ignore', 'inherit'] });
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`kcat ended with ${code}`);
}

function* lines({ records, recordBytes }: Load): Iterable<string> {
  for (let line = 0; line < records; line++) yield `${String(line).padEnd(recordBytes, 'x')}\n`;
}
