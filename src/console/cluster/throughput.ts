/** How much is written, told from two looks at the logs on the nodes' disks. */
import type { BrokerLogs } from '../../client/admin/health/partition-health.ts';

/** The longest replica of each partition, by topic and partition number. */
export interface LogEnds {
  readonly atMs: number;
  readonly topics: ReadonlyMap<string, readonly LogEnd[]>;
}

interface LogEnd {
  readonly startOffset: number;
  readonly endOffset: number;
  readonly sizeBytes: number;
}

/** Of a second. */
export interface Rate {
  readonly records: number;
  readonly bytes: number;
}

export interface Rates {
  readonly byTopic: ReadonlyMap<string, Rate>;
  /** By the node that leads the partitions. */
  readonly byNode: ReadonlyMap<number, Rate>;
}

const NOTHING: Rate = { records: 0, bytes: 0 };

export function logEnds({ atMs, brokers }: { readonly atMs: number; readonly brokers: BrokerLogs }): LogEnds {
  const topics = new Map<string, LogEnd[]>();
  for (const dirs of brokers.values())
    for (const { replicas } of dirs)
      for (const log of replicas) {
        const ends = topics.get(log.topic) ?? [];
        topics.set(log.topic, ends);
        if (log.endOffset >= (ends[log.partition]?.endOffset ?? 0)) ends[log.partition] = log;
      }
  return { atMs, topics };
}

/** The rates between two looks. A partition that is new in the second one counts from then on. */
export function ratesBetween(
  before: LogEnds,
  after: LogEnds,
  leaderOf: (topic: string, partition: number) => number | undefined,
): Rates {
  const seconds = Math.max(after.atMs - before.atMs, 1) / 1000;
  const byTopic = new Map<string, Rate>();
  const byNode = new Map<number, Rate>();
  for (const [topic, ends] of after.topics) {
    const earlier = before.topics.get(topic);
    if (!earlier) continue;
    for (const [partition, end] of ends.entries()) {
      const start = earlier[partition];
      if (!end || !start || end.endOffset <= start.endOffset) continue;
      const rate = {
        records: (end.endOffset - start.endOffset) / seconds,
        // Retention may have deleted more than was written.
        bytes: Math.max(0, end.sizeBytes - start.sizeBytes) / seconds,
      };
      byTopic.set(topic, sum(byTopic.get(topic) ?? NOTHING, rate));
      const leader = leaderOf(topic, partition);
      if (leader !== undefined) byNode.set(leader, sum(byNode.get(leader) ?? NOTHING, rate));
    }
  }
  return { byTopic, byNode };
}

const sum = (a: Rate, b: Rate): Rate => ({ records: a.records + b.records, bytes: a.bytes + b.bytes });

export const totalOf = (rates: Iterable<Rate>): Rate => [...rates].reduce(sum, NOTHING);
