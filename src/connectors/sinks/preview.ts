/**
 * The dry run of a sink. It reads from the group's committed offsets without joining the group, writing or
 * committing.
 */

import type { Consumer, Odradek, TopicPartition } from '../../client/node.ts';
import { Decoder } from './decoding.ts';
import type { SinkKind } from './kind.ts';
import type { CommonSettings } from './settings.ts';
import { topicsOf } from './sink.ts';
import type { SinkRecord } from './store.ts';

/** Yields the preview text, up to the current end of each partition. */
export async function* previewOf(
  client: Odradek,
  kind: SinkKind,
  settings: CommonSettings,
): AsyncGenerator<string> {
  const { group, from, batchRecords } = settings;
  const decoder = await Decoder.create(settings, kind.acceptsPartialRows);
  const partitions = await partitionsOf(client, settings);
  const consumer = client.consumer({
    group,
    autoOffsetReset: from,
    autoCommit: false,
    isolationLevel: 'read_committed',
    pollRecordsMax: batchRecords,
  });
  try {
    await consumer.assign(partitions);
    const ends = new Map<TopicPartition, number>();
    while (!(await isAtEnd(consumer, partitions, ends))) {
      const read = await decoder.decode(await consumer.poll());
      const good = read.filter((record): record is SinkRecord => !('reason' in record));
      if (good.length > 0) yield await kind.preview(settings, good);
      for (const record of read) {
        if (!('reason' in record)) continue;
        const { topic, partition, offset } = record.source;
        yield `${topic}-${partition} at offset ${offset} would be rejected: ${record.reason}\n`;
      }
    }
  } finally {
    await consumer.close();
  }
}

async function partitionsOf(client: Odradek, settings: CommonSettings): Promise<TopicPartition[]> {
  const names = await topicsOf(client, settings);
  return (await client.admin().describeTopics(names)).flatMap(({ name, partitions }) =>
    partitions.map(({ partition }) => ({ topic: name, partition })),
  );
}

/**
 * Returns true once the consumer has reached the end of every partition. Each end offset is fixed at the
 * partition's first fetch, so that the preview finishes even while producers write.
 */
async function isAtEnd(
  consumer: Consumer,
  partitions: readonly TopicPartition[],
  ends: Map<TopicPartition, number>,
): Promise<boolean> {
  let left = 0;
  for (const partition of partitions) {
    const position = await consumer.position(partition);
    const lag = consumer.lag(partition);
    if (lag !== undefined && !ends.has(partition)) ends.set(partition, position + lag);
    if (position < (ends.get(partition) ?? Number.POSITIVE_INFINITY)) left++;
  }
  return left === 0;
}
