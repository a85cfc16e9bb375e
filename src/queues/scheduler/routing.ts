/** Chooses partitions for the records that a node writes, and packs the records into batches. */

import { type MetadataImage, minIsrOf, type TopicImage } from '../../core/cluster/metadata/image.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import type { ProducerStamp } from '../../core/protocol/records/record-batch.ts';
import {
  RecordBatchBuilder,
  type RecordInput,
  sizeAsBatch,
} from '../../core/protocol/records/record-batch-builder.ts';

export type RecordContent = Omit<RecordInput, 'timestamp'>;

export interface OutgoingRecord extends RecordContent {
  readonly topic: string;
  /** By default the hash of the key selects the partition. Without a key, any writable partition is used. */
  readonly partition?: number | undefined;
}

/** Consumers fetch whole batches, so batches are no larger than those of a typical producer. */
const BATCH_BYTES = 65_536;

/** True if the partition has a leader and enough in-sync replicas for a write with `acks=all`. */
export function isWritable(topic: TopicImage, index: number): boolean {
  const partition = topic.partitions[index];
  if (!partition || partition.leader < 0) return false;
  return partition.isr.length >= minIsrOf(topic, partition);
}

/**
 * Returns the partition for a record, or the reason why the metadata rules out the write.
 * @param turn A counter that spreads records without a key over the partitions
 */
export function route(image: MetadataImage, record: OutgoingRecord, turn: number): number | KafkaError {
  const topic = image.topicByName(record.topic);
  if (!topic) return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `the topic ${record.topic} does not exist`);
  const { name, config, partitions } = topic;
  if (sizeAsBatch(record) > config.maxMessageBytes)
    return new KafkaError(
      'MESSAGE_TOO_LARGE',
      `the record needs ${sizeAsBatch(record)} bytes, but max.message.bytes of ${name} is ${config.maxMessageBytes}`,
    );
  if (config.isCompacted && record.key === null)
    return new KafkaError('INVALID_RECORD', `the compacted topic ${name} requires a key`);
  const misplaced = whyMisplaced(topic, record);
  if (misplaced !== undefined) return new KafkaError('INVALID_RECORD', misplaced);
  const fixed = record.partition ?? (record.key && partitionOfKey(record.key, partitions.length));
  if (fixed !== null && fixed >= partitions.length)
    return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `the topic ${name} has no partition ${fixed}`);
  for (let i = 0; i < (fixed === null ? partitions.length : 1); i++) {
    const partition = fixed ?? (turn + i) % partitions.length;
    if (isWritable(topic, partition)) return partition;
  }
  return notWritable(fixed === null ? name : `${name}-${fixed}`);
}

/** Returns why a topic with `key.partitioner=murmur2` would reject a record that names its partition. */
export function whyMisplaced(
  { name, config, partitions }: TopicImage,
  { key, partition }: Pick<OutgoingRecord, 'key' | 'partition'>,
): string | undefined {
  if (!config.placesKeys || !key || partition === undefined) return undefined;
  if (partition === partitionOfKey(key, partitions.length)) return undefined;
  return `the key does not belong to partition ${partition} of ${name}, which has key.partitioner=murmur2; omit the partition`;
}

export const notWritable = (name: string): KafkaError =>
  new KafkaError('NOT_ENOUGH_REPLICAS', `${name} has no leader or too few in-sync replicas`);

/** Returns the reason why the metadata rules out writing a record, if there is one. */
export function whyUndeliverable(image: MetadataImage, record: OutgoingRecord): KafkaError | undefined {
  const routed = route(image, record, 0);
  return typeof routed === 'number' ? undefined : routed;
}

export interface Packing {
  readonly sizeBytesMax: number;
  readonly transactional: boolean;
  /** The producer, and the sequence number of the record at index 0. */
  readonly first: ProducerStamp;
  timestampOf(index: number): number;
}

/** Packs as many records from `start` to before `limit` into one batch as fit. `end` is the first that did not. */
export function packBatch(
  records: readonly RecordContent[],
  { sizeBytesMax, transactional, first, timestampOf }: Packing,
  start: number,
  limit = records.length,
): { readonly bytes: Uint8Array; readonly end: number } {
  const builder = new RecordBatchBuilder({ sizeBytesMax, transactional });
  let end = start;
  for (; end < limit; end++) {
    const { key, value, headers = [] } = records[end] as RecordContent;
    if (!builder.tryAppend({ timestamp: timestampOf(end), key, value, headers })) break;
  }
  return { bytes: builder.build({ ...first, baseSequence: first.baseSequence + start }), end };
}

/** Packs the records of one partition into transactional batches with consecutive sequence numbers. */
export function* transactionalBatches<R extends RecordContent>(
  records: readonly R[],
  topic: TopicImage,
  first: ProducerStamp,
  timestamp: number,
): Generator<{ readonly bytes: Uint8Array; readonly records: readonly R[] }> {
  const sizeBytesMax = Math.min(BATCH_BYTES, topic.config.maxMessageBytes);
  const packing = { sizeBytesMax, transactional: true, first, timestampOf: () => timestamp };
  for (let start = 0; start < records.length;) {
    const { bytes, end } = packBatch(records, packing, start);
    yield { bytes, records: records.slice(start, end) };
    start = end;
  }
}
