/** Builds batches with a valid header and CRC around arbitrary record bytes. */

import { writeInt16, writeInt32 } from '../../../../src/core/protocol/bytes/bytes.ts';
import { varintBytes, writeVarint } from '../../../../src/core/protocol/bytes/varint.ts';
import {
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  stampProducer,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';

export function varints(...values: number[]): Buffer {
  const bytes = Buffer.alloc(values.reduce((sum, value) => sum + varintBytes(value), 0));
  values.reduce((at, value) => writeVarint(bytes, at, value), 0);
  return bytes;
}

/** Prefixes the fields of a record with their length. */
export function rawRecord(...fields: Uint8Array[]): Buffer {
  const body = Buffer.concat(fields);
  return Buffer.concat([varints(body.length), body]);
}

/** A record without key and value whose headers have empty keys and values. */
export function recordWithHeaders(headerCount: number, offsetDelta = 0): Buffer {
  return rawRecord(varints(0, 0, offsetDelta, -1, -1, headerCount), Buffer.alloc(2 * headerCount));
}

/** `body` must already be compressed with `compression`. The base timestamp is 1000. */
export function rawBatch(body: Uint8Array, recordCount = 1, compression = 0): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1024 });
  builder.tryAppend({ timestamp: 1000, key: null, value: null });
  const batch = new Uint8Array(Buffer.concat([builder.build().subarray(0, RECORD_BATCH_HEADER_BYTES), body]));
  writeInt32(batch, FIELD.length, batch.length - FIELD.partitionLeaderEpoch);
  writeInt16(batch, FIELD.attributes, compression);
  writeInt32(batch, FIELD.lastOffsetDelta, recordCount - 1);
  writeInt32(batch, FIELD.recordCount, recordCount);
  return withCrc(batch);
}

export function withCrc(batch: Uint8Array): Uint8Array {
  stampProducer(batch, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 });
  return batch;
}
