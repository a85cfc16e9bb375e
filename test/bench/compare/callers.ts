/** The load of an application: 100 callers that each await one small keyed record at a time. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { pythonWith } from '../../compat/client-packages.ts';
import { type Contender, cpuSeconds } from './contender.ts';
import { withTopic } from './topics.ts';

interface Load {
  readonly partitions: number;
  readonly seconds: number;
}

type Result = Readonly<Record<'recordsPerSecond' | 'cpuMicroseconds', number>>;

/**
 * Each system runs with each setting, and its best result counts. Kafka handles one request of a connection at a time,
 * so it can gain from the larger batches that the last two settings make.
 */
const SETTINGS: readonly object[] = [
  { 'linger.ms': 1 },
  { 'linger.ms': 5 },
  { 'linger.ms': 0, 'max.in.flight': 1 },
];

export function calling(load: Load): (contender: Contender) => Promise<Result> {
  return async (contender) => {
    const results: Result[] = [];
    for (const settings of SETTINGS) {
      const result = await measure(contender, load, JSON.stringify(settings));
      console.log(`        librdkafka ${JSON.stringify(settings)}: ${result.recordsPerSecond.toFixed(0)}`);
      results.push(result);
    }
    return results.reduce((best, each) => (each.recordsPerSecond > best.recordsPerSecond ? each : best));
  };
}

function measure(contender: Contender, { partitions, seconds }: Load, settings: string): Promise<Result> {
  return withTopic(contender, partitions, async (topic) => {
    const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
    if (!python) throw new Error('confluent-kafka cannot be installed');
    const args = ['test/bench/compare/callers.py', contender.bootstrap, topic, `${seconds}`, settings];
    const child = spawn(python, args, { stdio: ['ignore', 'pipe', 'ignore'] });
    const exited = once(child, 'exit');
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    await lines.next();
    const cpuBefore = cpuSeconds(contender);
    const records = Number((await lines.next()).value);
    const cpuMicroseconds = ((cpuSeconds(contender) - cpuBefore) * 1e6) / records;
    const [code] = await exited;
    if (code !== 0) throw new Error(`callers.py exited with ${code}`);
    return { recordsPerSecond: records / seconds, cpuMicroseconds };
  });
}
