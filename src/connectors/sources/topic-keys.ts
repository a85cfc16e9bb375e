/** Finds the keys of a topic whose rows PostgreSQL removed without a change for each, as TRUNCATE does. */

import type { Odradek } from '../../client/node.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { endOffsets } from '../runtime/topic-offsets.ts';

const POLL_MS = 100;

/**
 * Yields the keys whose newest committed record is not a tombstone and, if `below` is given, precedes that offset
 * of its partition. It holds the keys of one partition in memory, and those that added partitions have moved.
 * It calls `onPoll` regularly while it reads.
 */
export async function* liveKeys(
  client: Odradek,
  topic: string,
  below: readonly number[] | undefined,
  onPoll: () => Promise<void>,
): AsyncGenerator<{ readonly partition: number; readonly key: Uint8Array }> {
  const ends = await endOffsets(client, topic);
  /** Returns the keys of a partition whose newest record is not a tombstone, and has an offset that `counts`. */
  const read = async (partition: number, counts: (offset: number) => boolean): Promise<Set<string>> => {
    const keys = new Set<string>();
    if (ends[partition] === 0) return keys;
    const consumer = client.consumer({ isolationLevel: 'read_committed', autoOffsetReset: 'earliest' });
    try {
      await consumer.assign([{ topic, partition }]);
      // `untilEnd` would stop at the first open transaction, and could not call `onPoll` while it waits.
      while ((await consumer.position({ topic, partition })) < (ends[partition] ?? 0)) {
        for (const { key, value, offset } of await consumer.poll(POLL_MS)) {
          if (key === null) continue;
          const text = Buffer.from(key).toString('latin1');
          if (value !== null && counts(offset)) keys.add(text);
          else keys.delete(text);
        }
        await onPoll();
      }
    } finally {
      await consumer.close();
    }
    return keys;
  };
  const limitOf = (partition: number): number => (below ?? ends)[partition] ?? 0;
  const moved = new Map<string, number[]>();
  for (const partition of ends.keys()) {
    if (limitOf(partition) === 0) continue;
    for (const text of await read(partition, (offset) => offset < limitOf(partition))) {
      const key = Buffer.from(text, 'latin1');
      if (!below || partitionOfKey(key, ends.length) === partition) yield { partition, key };
      else moved.set(text, [...(moved.get(text) ?? []), partition]);
    }
  }
  // A tombstone in the former partition of a key would hide its row in the current one.
  for (const partition of moved.size > 0 ? ends.keys() : [])
    for (const text of await read(partition, (offset) => offset >= limitOf(partition))) moved.delete(text);
  for (const [text, partitions] of moved)
    for (const partition of partitions) yield { partition, key: Buffer.from(text, 'latin1') };
}
