/** Where the partitions of a topic start and end. */

import type { Odradek } from '../../client/node.ts';

/** Returns the high watermark of each partition. */
export const endOffsets = (client: Odradek, topic: string): Promise<number[]> =>
  offsets(client, topic, 'latest');

/** True if retention has removed records, and so perhaps the last one of a key. Compaction keeps every live key. */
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
