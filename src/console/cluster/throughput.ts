/** Computes write throughput from two successive samples of the nodes' log sizes and end offsets. */

import type { BrokerLogs } from '../../core/client/admin/health/partition-health.ts';
import type { ReplicaLogSize } from '../../core/client/admin/types.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';

/**
 * The offset range and size of each partition at time `atMs`, taken from the replica with the highest end
 * offset.
 */
export interface LogEnds {
  readonly atMs: number;
  readonly topics: ReadonlyMap<string, readonly LogEnd[]>;
}

type LogEnd = Omit<ReplicaLogSize, 'topic' | 'partition'>;

/** A write rate, in records per second and bytes per second. */
export interface Rate {
  readonly records: number;
  readonly bytes: number;
}

export interface Rates {
  /** The write rates of the topics that are in both samples. */
  readonly byTopic: ReadonlyMap<string, Rate>;
  /** The write rates, keyed by the id of the node that leads the partitions. */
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

/** Returns the rates between two samples. Partitions missing from the first sample are skipped. */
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
    byTopic.set(topic, NOTHING);
    for (const [partition, end] of ends.entries()) {
      const start = earlier[partition];
      if (!end || !start || end.endOffset <= start.endOffset) continue;
      const rate = {
        records: countOffsets(end.gaps, start.endOffset, end.endOffset) / seconds,
        // Clamp the byte rate at zero, because retention may have deleted more bytes than were written.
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
