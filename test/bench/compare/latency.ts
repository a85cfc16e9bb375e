/** Latency benchmarks. Each takes a workload and returns a function that runs it against one cluster. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Contender } from './contender.ts';
import { PARTITIONS, withTopic } from './topics.ts';

interface Pace {
  readonly perSecond: number;
  readonly seconds: number;
  readonly recordBytes: number;
  /** Whether latency is measured until the acknowledgement or until a consumer polls the record. */
  readonly until?: 'ack' | 'poll';
}

interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly longestMs: number;
}

const WARM_UP_SECONDS = 1;
const KILL_AFTER_MS = 3_000;
const IDLE_MS = 10_000;

/** Measures latency with a producer that sends at a fixed rate without waiting for responses. */
export function pacing(pace: Pace) {
  return (contender: Contender): Promise<Latency> =>
    withTopic(contender, PARTITIONS, (topic) => paced(contender, topic, pace));
}

/** Measures the highest produce latency while the partition leader is killed. */
export function losingLeader(pace: Pace) {
  return (contender: Contender): Promise<{ pauseMs: number }> =>
    withTopic(contender, 1, async (topic) => {
      const describe = ['--describe', '--topic', topic];
      const described = await contender.tools.run('org.apache.kafka.tools.TopicCommand', ...describe);
      const leader = Number(/Leader: (\d+)/.exec(described)?.[1]);
      const killing = sleep(KILL_AFTER_MS).then(() => contender.kill(leader));
      try {
        const [{ longestMs }] = await Promise.all([paced(contender, topic, pace), killing]);
        return { pauseMs: longestMs };
      } finally {
        await killing;
        await contender.revive(leader);
      }
    });
}

/** Measures the time until a new cluster acknowledges its first write, then its idle memory. */
export async function starting(contender: Contender): Promise<{ seconds: number; idleMegabytes: number }> {
  const startedMs = performance.now();
  const cluster = await contender.another();
  try {
    await cluster.createTopic('first', 1);
    await paced(cluster, 'first', { perSecond: 1, seconds: 1, recordBytes: 100 }, 0);
    const seconds = (performance.now() - startedMs) / 1000;
    await sleep(IDLE_MS);
    const bytes = cluster.pids.reduce((sum, pid) => sum + residentBytes(pid), 0);
    return { seconds, idleMegabytes: bytes / cluster.pids.length / 1e6 };
  } finally {
    await cluster.stop();
  }
}

async function paced(
  contender: Contender,
  topic: string,
  { perSecond, seconds, recordBytes, until = 'ack' }: Pace,
  warmUpSeconds = WARM_UP_SECONDS,
): Promise<Latency> {
  const numbers = [perSecond, seconds, warmUpSeconds, recordBytes].map(String);
  const output = await contender.tools.run('PacedProducer', topic, ...numbers, until);
  const [p50Ms = Number.NaN, p99Ms = Number.NaN, longestMs = Number.NaN] = output
    .trim()
    .split(' ')
    .map(Number);
  return { p50Ms, p99Ms, longestMs };
}

function residentBytes(pid: number): number {
  const match = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
  return Number(match?.[1] ?? 0) * 1024;
}
