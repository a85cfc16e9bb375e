/** Takes the records out of a produced batch, and puts them back in another encoding. */

import { readInt16, writeInt16, writeInt32 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { COMPRESSION } from '../../../protocol/codecs/compression.ts';
import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  ATTRIBUTE,
  compressionOf,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RecordBatchError,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';

/**
 * Returns the uncompressed records of a batch, or undefined if the log will reject it. The checksum is verified,
 * because the new one of a rewritten batch must not hide corruption.
 */
export function plainRecordsOf(batch: Uint8Array, decompressor: Decompressor): Uint8Array | undefined {
  try {
    if (verifyBatch(batch).sizeBytes !== batch.length) return undefined;
    const body = batch.subarray(RECORD_BATCH_HEADER_BYTES);
    return compressionOf(batch) === COMPRESSION.none ? body : decompressor(compressionOf(batch), body);
  } catch (error) {
    if (error instanceof RecordBatchError || error instanceof KafkaError) return undefined;
    throw error;
  }
}

/** Returns a new batch with the header of `batch`, and with records that `codec` has encoded as `body`. */
export function withRecords(batch: Uint8Array, codec: number, body: Uint8Array): Uint8Array {
  const copy = new Uint8Array(RECORD_BATCH_HEADER_BYTES + body.length);
  copy.set(batch.subarray(0, RECORD_BATCH_HEADER_BYTES));
  copy.set(body, RECORD_BATCH_HEADER_BYTES);
  writeInt32(copy, FIELD.length, copy.length - FIELD.partitionLeaderEpoch);
  writeInt16(
    copy,
    FIELD.attributes,
    (readInt16(batch, FIELD.attributes) & ~ATTRIBUTE.compressionMask) | codec,
  );
  writeInt32(copy, FIELD.crc, crc32c(copy, FIELD.attributes));
  return copy;
}
