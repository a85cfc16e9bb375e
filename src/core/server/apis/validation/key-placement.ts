/** Enforces `key.partitioner=murmur2`, on which lookups rely to read only the partition of a key. */

import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { InvalidRecords } from '../../../protocol/errors/invalid-records.ts';
import { partitionOfKey } from '../../../protocol/keys/murmur2.ts';
import { RecordBatchError, verifyBatch } from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';

const LISTED_RECORDS_MAX = 100;

/** Returns the error for a batch that has keys of other partitions, or whose keys cannot be read. */
export function placementError(
  batch: Uint8Array,
  partition: number,
  partitionCount: number,
  decompressor: Decompressor,
): KafkaError | undefined {
  const indexes: number[] = [];
  let count = 0;
  try {
    const cursor = new RecordCursor(batch, verifyBatch(batch), decompressor);
    for (let index = 0; cursor.next(); index++) {
      const key = cursor.hasKey && cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd);
      if (key && partitionOfKey(key, partitionCount) !== partition && ++count <= LISTED_RECORDS_MAX)
        indexes.push(index);
    }
  } catch (error) {
    if (error instanceof KafkaError) return error;
    if (!(error instanceof RecordBatchError)) throw error;
    return new KafkaError('CORRUPT_MESSAGE', error.message);
  }
  if (count === 0) return undefined;
  const fault = `the key does not belong to partition ${partition}, and the topic has key.partitioner=murmur2; use the default partitioner (librdkafka: partitioner=murmur2_random)`;
  return new InvalidRecords('INVALID_RECORD', indexes, fault, count);
}
