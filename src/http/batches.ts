/**
 * Packs the records of a request into batches. The same records and layout always give the same batches, so
 * any node can repeat a write that another node began.
 */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import { partitionOfKey } from '../core/protocol/keys/murmur2.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../core/protocol/records/record-batch.ts';
import { sizeAsBatch } from '../core/protocol/records/record-batch-builder.ts';
import { isWritable, type OutgoingRecord, packBatch } from '../queues/scheduler/routing.ts';

export interface NewRecord extends OutgoingRecord {
  readonly timestamp?: number | undefined;
}

/** Everything besides the records that determines their batches. */
export interface Layout {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The timestamp of records that have none. */
  readonly timestamp: number;
  readonly topics: readonly TopicLayout[];
}

interface TopicLayout {
  readonly name: string;
  readonly id: string;
  readonly partitionCount: number;
  /** The partition of the records without a key, which therefore stay in order. */
  readonly keyless: number;
  readonly batchBytes: number;
}

export interface Batch {
  readonly topicId: string;
  readonly partition: number;
  readonly bytes: Uint8Array;
  /** The positions of the batch's records in the request. */
  readonly indexes: readonly number[];
}

const BATCH_BYTES = 2 ** 20;
/** The leader reads a whole batch to move one of its records, so batches of delayed records are smaller. */
const DELAY_BATCH_BYTES = 2 ** 16;

/** @param turn A counter that spreads requests over the partitions */
export function layoutOf(topic: TopicImage, turn: number): TopicLayout {
  const {
    name,
    id,
    config,
    partitions: { length: partitionCount },
  } = topic;
  let skipped = 0;
  while (skipped < partitionCount && !isWritable(topic, (turn + skipped) % partitionCount)) skipped++;
  const batchBytes = Math.min(config.maxMessageBytes, config.delay ? DELAY_BATCH_BYTES : BATCH_BYTES);
  return { name, id, partitionCount, keyless: (turn + skipped) % partitionCount, batchBytes };
}

/**
 * Returns the batches of each partition, with sequence numbers from 0.
 *
 * @param traced The same records with trace context, which a batch uses if they fit. They never move a boundary
 * between batches: a retry may have another trace context, and leaders deduplicate by sequence numbers.
 */
export function batchesOf(
  records: readonly NewRecord[],
  layout: Layout,
  traced?: readonly NewRecord[],
): Batch[][] {
  return layout.topics.flatMap((topic) => {
    const byPartition = new Map<number, number[]>();
    records.forEach(({ topic: name, key, partition: given }, index) => {
      if (name !== topic.name) return;
      const partition = given ?? (key ? partitionOfKey(key, topic.partitionCount) : topic.keyless);
      const indexes = byPartition.get(partition);
      if (indexes) indexes.push(index);
      else byPartition.set(partition, [index]);
    });
    return Array.from(byPartition, ([partition, indexes]) => {
      const { producerId, producerEpoch } = layout;
      const select = (source: readonly NewRecord[]) => indexes.map((index) => source[index] as NewRecord);
      const [plainRecords, tracedRecords] = [select(records), traced && select(traced)];
      const packing = {
        sizeBytesMax: topic.batchBytes,
        transactional: false,
        first: { producerId, producerEpoch, baseSequence: 0 },
        timestampOf: (index: number) => plainRecords[index]?.timestamp ?? layout.timestamp,
      };
      const batches: Batch[] = [];
      for (let start = 0; start < indexes.length;) {
        const plain = packBatch(plainRecords, packing, start);
        const larger = tracedRecords && packBatch(tracedRecords, packing, start, plain.end);
        const { bytes, end } =
          larger?.end === plain.end && larger.bytes.length <= topic.batchBytes ? larger : plain;
        batches.push({ topicId: topic.id, partition, bytes, indexes: indexes.slice(start, end) });
        start = end;
      }
      return batches;
    });
  });
}

/** Estimates the size of records in a batch. */
export const sizeOf = (records: readonly NewRecord[]): number =>
  records.reduce(
    (sum, record) => sum + sizeAsBatch(record) - RECORD_BATCH_HEADER_BYTES,
    RECORD_BATCH_HEADER_BYTES,
  );
