/** The partitioners for records without an explicit partition: key hash, round-robin and sticky. */

import type { Random } from '../../platform/ports.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import type { TextOrBytes } from '../serde.ts';
import type { ProducerRecord } from './record.ts';

const MURMUR2_SEED = 0x9747b28c;
const MURMUR2_FACTOR = 0x5bd1e995;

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

/** The partition of a key: Java's `toPositive(murmur2(key)) % partitions`. */
export function partitionOfKey(key: Uint8Array, partitionCount: number): number {
  return (murmur2(key) & 0x7fffffff) % partitionCount;
}

/**
 * MurmurHash2 (32 bit, seed 0x9747b28c) as a signed number, as the Java client hashes keys: equal keys share a
 * partition, whichever client writes them.
 */
export function murmur2(data: Uint8Array): number {
  const { length } = data;
  let h = MURMUR2_SEED ^ length;
  const tail = length & ~3;
  for (let i = 0; i < tail; i += 4) {
    let k =
      (data[i] as number) |
      ((data[i + 1] as number) << 8) |
      ((data[i + 2] as number) << 16) |
      ((data[i + 3] as number) << 24);
    k = Math.imul(k, MURMUR2_FACTOR);
    k = Math.imul(k ^ (k >>> 24), MURMUR2_FACTOR);
    h = Math.imul(h, MURMUR2_FACTOR) ^ k;
  }
  const rest = length - tail;
  if (rest === 3) h ^= (data[tail + 2] as number) << 16;
  if (rest >= 2) h ^= (data[tail + 1] as number) << 8;
  if (rest >= 1) h = Math.imul(h ^ (data[tail] as number), MURMUR2_FACTOR);
  h = Math.imul(h ^ (h >>> 13), MURMUR2_FACTOR);
  return h ^ (h >>> 15);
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
