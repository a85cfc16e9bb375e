/** Finds the keys of a topic whose rows PostgreSQL removed without a change for each, as TRUNCATE does. */

import type { Odradek } from '../client/node.ts';

const POLL_MS = 100;

/** Returns the high watermark of each partition. */
export const endOffsets = (client: Odradek, topic: string): Promise<number[]> =>
  offsets(client, topic, 'latest');

/** True if retention has removed records, whose keys `liveKeys` cannot find. Compaction keeps every live key. */
export async function hasLostKeys(client: Odradek, topic: string): Promise<boolean> {
  if ((await offsets(client, topic, 'earliest')).every((offset) => offset === 0)) return false;
  const configs = await client.admin().describeConfigs({ topic });
  return configs.some(({ name, value }) => name === 'cleanup.policy' && value?.includes('delete'));
}

async function offsets(client: Odradek, topic: string, at: 'earliest' | 'latest'): Promise<number[]> {
  const admin = client.admin();
  const [described] = await admin.describeTopics([topic]);
  const partitions = described?.partitions.map(({ partition }) => ({ topic, partition })) ?? [];
  const found = await admin.listOffsets(partitions, at);
  return found.sort((a, b) => a.partition - b.partition).map(({ offset }) => offset);
}

/**
 * Yields the keys whose newest committed record is not a tombstone and, if `below` is given, precedes that offset
 * of its partition. It holds the keys of one partition in memory, and calls `onPoll` regularly while it reads.
 */
export async function* liveKeys(
  client: Odradek,
  topic: string,
  below: readonly number[] | undefined,
  onPoll: () => Promise<void>,
): AsyncGenerator<{ readonly partition: number; readonly key: Uint8Array }> {
  for (const [partition, end] of (await endOffsets(client, topic)).entries()) {
    const limit = below ? (below[partition] ?? 0) : end;
    if (limit === 0) continue;
    const keys = new Set<string>();
    const consumer = client.consumer({ isolationLevel: 'read_committed', autoOffsetReset: 'earliest' });
    try {
      await consumer.assign([{ topic, partition }]);
      while ((await consumer.position({ topic, partition })) < end) {
        for (const { key, value, offset } of await consumer.poll(POLL_MS)) {
          if (key === null) continue;
          const text = Buffer.from(key).toString('latin1');
          if (value !== null && offset < limit) keys.add(text);
          else keys.delete(text);
        }
        await onPoll();
      }
    } finally {
      await consumer.close();
    }
    for (const key of keys) yield { partition, key: Buffer.from(key, 'latin1') };
  }
}
