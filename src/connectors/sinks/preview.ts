/**
 * The dry run of a sink. It reads from the group's committed offsets without joining the group, writing or
 * committing.
 */

import type { ConsumerRecord, Odradek, TopicPartition } from '../../client/node.ts';
import { Decoder } from './decoding.ts';
import type { SinkKind } from './kind.ts';
import type { CommonSettings } from './settings.ts';
import { topicsOf } from './sink.ts';
import type { SinkRecord } from './store.ts';

type RawRecord = ConsumerRecord<Uint8Array, Uint8Array>;

const BATCH_BYTES_MAX = 16 * 2 ** 20;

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
  });
  try {
    await consumer.assign(partitions);
    for await (const batch of batchesOf(consumer.untilEnd(), batchRecords)) {
      const read = await decoder.decode(batch);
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

async function* batchesOf(
  records: AsyncIterable<RawRecord>,
  recordsMax: number,
): AsyncGenerator<RawRecord[]> {
  let batch: RawRecord[] = [];
  let bytes = 0;
  for await (const record of records) {
    bytes += record.value?.length ?? 0;
    if (batch.push(record) < recordsMax && bytes < BATCH_BYTES_MAX) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}
