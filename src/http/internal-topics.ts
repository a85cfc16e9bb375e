/** The topics in which the HTTP API keeps the state that all nodes share. Each has one partition. */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import { KafkaError } from '../core/protocol/errors/errors.ts';
import { RecordBatchBuilder } from '../core/protocol/records/record-batch-builder.ts';
import type { HttpApiHost } from './host.ts';
import type { Leaders } from './leaders.ts';
import { ensureTopic } from './topics.ts';

/** A claim lists every duplicate among the jobs of its request, so it can be large. */
const BATCH_BYTES_MAX = 8 * 2 ** 20;

interface InternalRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array;
}

/** Returns the topic, and creates it if it is missing. `target` lends its replicas while a node is down. */
export function openInternalTopic(
  host: HttpApiHost,
  name: string,
  retentionMs: number,
  target: TopicImage | undefined,
): Promise<TopicImage> {
  const replicationFactor = Math.min(3, host.context.image().brokers.size);
  return ensureTopic(host, host.self, {
    name,
    partitions: 1,
    replicationFactor,
    beside: (target?.partitions[0]?.replicas.length ?? 0) >= replicationFactor ? target : undefined,
    configs: {
      'retention.ms': retentionMs,
      'retention.bytes': -1,
      'segment.ms': retentionMs / 4,
      'max.message.bytes': BATCH_BYTES_MAX,
    },
  });
}

/** Writes one batch, and returns its first offset and its timestamp. A retry may append it twice. */
export async function appendInternal(
  { context }: HttpApiHost,
  leaders: Leaders,
  topicId: string,
  records: readonly InternalRecord[],
): Promise<{ baseOffset: number; timestamp: number }> {
  const builder = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES_MAX });
  const timestamp = Math.ceil(context.clock.wallMs());
  for (const { key, value } of records)
    if (!builder.tryAppend({ timestamp, key, value }))
      throw new KafkaError(
        'MESSAGE_TOO_LARGE',
        `the idempotency keys or positions exceed ${BATCH_BYTES_MAX} bytes; use fewer in one request`,
      );
  const { baseOffset, logAppendTimeMs } = await leaders.append({
    topicId,
    partition: 0,
    bytes: builder.build(),
  });
  return { baseOffset, timestamp: logAppendTimeMs >= 0 ? logAppendTimeMs : timestamp };
}
