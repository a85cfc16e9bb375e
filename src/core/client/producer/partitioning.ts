/** The partitioners for records without an explicit partition: key hash, round-robin and sticky. */

import type { Random } from '../../platform/ports.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import type { TextOrBytes } from '../serde.ts';
import type { ProducerRecord } from './record.ts';

/** The argument of a custom partitioner. */
export interface PartitionerInput<K, V> {
  /** The record as passed to `send`, before serialization. */
  readonly record: ProducerRecord<K, V>;
  /** The serialized key, or null if the record has none. */
  readonly keyBytes: Uint8Array | null;
  /** The current number of partitions in the topic. */
  readonly partitionCount: number;
  /**
   * Returns true if the partition currently has a leader. Records for a leaderless partition wait for an
   * election.
   */
  hasLeader(partition: number): boolean;
}

/**
 * Returns a record's partition, from 0 to `partitionCount` - 1, or undefined to use the default partitioner.
 * The default hashes the key with murmur2, as the Java client does, and uses sticky partitioning for records
 * without a key (KIP-480, KIP-794). If the function throws, the send fails with `INVALID_RECORD`.
 */
export type Partitioner<K, V> = (input: PartitionerInput<K, V>) => number | undefined;

/** Creates a round-robin partitioner that ignores keys and skips partitions without a leader. */
export function roundRobin<K = TextOrBytes, V = TextOrBytes>(): Partitioner<K, V> {
  const turns = new Map<string, number>();
  return ({ record: { topic }, partitionCount, hasLeader }) => {
    const turn = turns.get(topic) ?? 0;
    for (let i = 0; i < partitionCount; i++) {
      const partition = (turn + i) % partitionCount;
      if (!hasLeader(partition)) continue;
      turns.set(topic, partition + 1);
      return partition;
    }
    return turn % partitionCount;
  };
}

/** The producer state that the sticky partitioner needs. */
export interface StickyView {
  readonly random: Random;
  /** The size of a batch. After this many bytes, another partition is chosen. */
  readonly batchBytes: number;
  /** Returns the number of unsent and in-flight batches of a partition. */
  backlog(partition: number): number;
}

/**
 * The sticky partitioner. It uses one partition until a batch is full, then picks the next at random.
 * Partitions with shorter queues are more likely, so slow brokers receive less (KIP-794). Leaderless
 * partitions are skipped.
 */
export class StickyPartition {
  #partition = -1;
  #bytes = 0;

  choose({ partitions }: TopicMetadata, recordBytes: number, view: StickyView): number {
    if (this.#bytes >= view.batchBytes || partitions[this.#partition]?.leaderId === undefined) {
      this.#partition = draw(partitions, view);
      this.#bytes = 0;
    }
    this.#bytes += recordBytes;
    return this.#partition;
  }
}

function draw(partitions: TopicMetadata['partitions'], { random, backlog }: StickyView): number {
  const led = partitions.filter(({ leaderId }) => leaderId !== undefined);
  const candidates = led.length > 0 ? led : partitions;
  const backlogs = candidates.map(({ partition }) => backlog(partition));
  const longest = Math.max(0, ...backlogs);
  let left = random.float() * backlogs.reduce((sum, each) => sum + longest + 1 - each, 0);
  for (const [i, each] of backlogs.entries()) {
    left -= longest + 1 - each;
    if (left < 0) return candidates[i]?.partition ?? 0;
  }
  return candidates.at(-1)?.partition ?? 0;
}
