/** Finds a new table that the source has yet to capture. Its topic is empty, which a view would take for an empty table. */

import { type Odradek, string } from '../../client/node.ts';
import { progressKeyOf, progressTopicOf } from '../../protocol/reading/progress.ts';
import { isPruned } from '../truncated.ts';

/** Once the source has announced a snapshot, the view itself waits for the end of it. */
export async function firstUncaptured(
  client: Odradek,
  tables: readonly string[],
): Promise<string | undefined> {
  for (const table of tables) {
    const [{ partitions }] = await client.admin().describeTopics([table]);
    const ends = await client.admin().listOffsets(
      partitions.map(({ partition }) => ({ topic: table, partition })),
      'latest',
      { isolationLevel: 'read_committed' },
    );
    if (ends.every(({ offset }) => offset === 0) && !(await isAnnounced(client, table))) return table;
  }
  return undefined;
}

async function isAnnounced(client: Odradek, table: string): Promise<boolean> {
  const topic = progressTopicOf(table);
  try {
    // Unlike a consumer, a description does not make a development node create the topic.
    await client.admin().describeTopics([topic]);
  } catch (error) {
    if (isPruned(error)) return false;
    throw error;
  }
  const consumer = client.consumer({
    key: string,
    value: string,
    isolationLevel: 'read_committed',
    autoOffsetReset: 'earliest',
  });
  try {
    await consumer.assign([{ topic, partition: 0 }]);
    for await (const { key } of consumer.untilEnd()) if (key === progressKeyOf(table, 0)) return true;
    return false;
  } finally {
    await consumer.close();
  }
}
