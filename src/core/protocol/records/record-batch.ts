/**
 * Kafka's v2 record batch, which is the format on the wire, on disk and in memory. This file reads, validates
 * and updates batch headers. `record-batch-builder.ts` builds batches and `record-cursor.ts` parses their
 * records.
 *
 * The CRC covers only the bytes from the attributes field on, so a broker can set the base offset and leader
 * epoch in place without recomputing it.
 */

import {
  readInt8,
  readInt16,
  readInt32,
  readInt64,
  readUint32,
  writeInt16,
  writeInt32,
  writeInt64,
} from '../bytes/bytes.ts';
import { crc32c } from '../bytes/crc32c.ts';
import { RecordBatchError } from '../errors/record-batch-error.ts';

export { RecordBatchError } from '../errors/record-batch-error.ts';

export const RECORD_BATCH_HEADER_BYTES = 61;
export const RECORD_BATCH_MAGIC = 2;

/** The size of the base offset and length fields, which the batch length excludes. */
const LENGTH_OVERHEAD_BYTES = 12;
/** The smallest record: seven fields of one byte each. */
export const RECORD_BYTES_MIN = 7;

/** The position of each field in the header. */
export const FIELD = {
  baseOffset: 0,
  length: 8,
  partitionLeaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordCount: 57,
} as const;

/** The bits of a batch's attributes. */
export const ATTRIBUTE = {
  compressionMask: 0x07,
  /** If set, every record's timestamp is the log append time, stored in `maxTimestamp`. */
  logAppendTime: 0x08,
  transactional: 0x10,
  control: 0x20,
  /** If set, `baseTimestamp` is the time after which compaction may drop the batch's tombstones (KIP-534). */
  deleteHorizon: 0x40,
  /** Odradek only: each offset of the batch had a record, and the missing ones were erased. Readers ignore it. */
  erased: 0x4000,
} as const;

export interface RecordBatchHeader {
  readonly baseOffset: number;
  /** The size of the whole batch, including the header. */
  readonly sizeBytes: number;
  readonly partitionLeaderEpoch: number;
  readonly magic: number;
  readonly crc: number;
  readonly attributes: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestamp: number;
  readonly maxTimestamp: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly recordCount: number;
}

/** The offset of the last record that the batch holds (or held, before compaction). */
export function lastOffsetOf(header: RecordBatchHeader): number {
  return header.baseOffset + header.lastOffsetDelta;
}

/** The sequence number of the batch's last record: sequences wrap around to 0 after 2^31 - 1. */
export function lastSequenceOf(header: RecordBatchHeader): number {
  if (header.baseSequence < 0) return header.baseSequence;
  return (header.baseSequence + header.lastOffsetDelta) % 0x8000_0000;
}

/**
 * Reads the header at `position`. The rest of the batch may be missing, and neither the magic byte nor the
 * CRC is checked: see `verifyBatch`.
 */
export function readBatchHeader(bytes: Uint8Array, position = 0): RecordBatchHeader {
  if (bytes.length - position < RECORD_BATCH_HEADER_BYTES) {
    throw new RecordBatchError(
      'truncated',
      `${bytes.length - position} bytes cannot hold a record batch's header`,
    );
  }
  return {
    baseOffset: readSafe(bytes, position + FIELD.baseOffset),
    sizeBytes: readSize(bytes, position),
    partitionLeaderEpoch: readInt32(bytes, position + FIELD.partitionLeaderEpoch),
    magic: readInt8(bytes, position + FIELD.magic),
    crc: readUint32(bytes, position + FIELD.crc),
    attributes: readInt16(bytes, position + FIELD.attributes),
    lastOffsetDelta: readInt32(bytes, position + FIELD.lastOffsetDelta),
    baseTimestamp: readSafe(bytes, position + FIELD.baseTimestamp),
    maxTimestamp: readSafe(bytes, position + FIELD.maxTimestamp),
    producerId: readSafe(bytes, position + FIELD.producerId),
    producerEpoch: readInt16(bytes, position + FIELD.producerEpoch),
    baseSequence: readInt32(bytes, position + FIELD.baseSequence),
    recordCount: readInt32(bytes, position + FIELD.recordCount),
  };
}

function readSafe(bytes: Uint8Array, position: number): number {
  const value = readInt64(bytes, position);
  if (!Number.isSafeInteger(value))
    throw new RecordBatchError('corrupt', `a header field is beyond 2^53: ${value}`);
  return value;
}

function readSize(bytes: Uint8Array, position: number): number {
  const sizeBytes = readInt32(bytes, position + FIELD.length) + LENGTH_OVERHEAD_BYTES;
  if (sizeBytes < RECORD_BATCH_HEADER_BYTES) {
    throw new RecordBatchError('corrupt', `a record batch of ${sizeBytes} bytes is smaller than its header`);
  }
  return sizeBytes;
}

/** The compression of `batch` (an id of `COMPRESSION`), read from its header alone. */
export function compressionOf(batch: Uint8Array): number {
  return readInt16(batch, FIELD.attributes) & ATTRIBUTE.compressionMask;
}

/** Validates the length, magic byte, CRC and record count of the batch at `position`, and returns its header. */
export function verifyBatch(bytes: Uint8Array, position = 0): RecordBatchHeader {
  const header = readBatchHeader(bytes, position);
  const { sizeBytes, magic, crc, lastOffsetDelta, recordCount } = header;
  if (magic !== RECORD_BATCH_MAGIC) {
    throw new RecordBatchError(
      'corrupt',
      `record format ${magic} is not supported, only ${RECORD_BATCH_MAGIC}`,
    );
  }
  if (sizeBytes > bytes.length - position) {
    throw new RecordBatchError(
      'truncated',
      `a batch of ${sizeBytes} bytes is truncated to ${bytes.length - position}`,
    );
  }
  const computed = crc32c(bytes, position + FIELD.attributes, position + sizeBytes);
  if (computed !== crc) {
    throw new RecordBatchError(
      'corrupt',
      `the checksum is ${computed.toString(16)}, the header says ${crc.toString(16)}`,
    );
  }
  const compressed = (header.attributes & ATTRIBUTE.compressionMask) !== 0;
  const recordCountMax = compressed
    ? lastOffsetDelta + 1
    : Math.min(lastOffsetDelta + 1, Math.floor((sizeBytes - RECORD_BATCH_HEADER_BYTES) / RECORD_BYTES_MIN));
  if (lastOffsetDelta < 0 || recordCount < 0 || recordCount > recordCountMax) {
    throw new RecordBatchError(
      'corrupt',
      `${recordCount} records up to offset +${lastOffsetDelta} cannot be in ${sizeBytes} bytes`,
    );
  }
  return header;
}

/**
 * Returns a view of each complete batch, without checking CRCs. A partial last batch, which a fetch may
 * return, is ignored.
 */
export function splitBatches(bytes: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = [];
  let position = 0;
  while (bytes.length - position >= RECORD_BATCH_HEADER_BYTES) {
    const sizeBytes = readSize(bytes, position);
    if (sizeBytes > bytes.length - position) break;
    batches.push(bytes.subarray(position, position + sizeBytes));
    position += sizeBytes;
  }
  return batches;
}

/** Returns the compression ids used by the complete batches in `run`. */
export function compressionsIn(run: Uint8Array): Set<number> {
  const ids = new Set<number>();
  for (const batch of splitBatches(run)) ids.add(compressionOf(batch));
  return ids;
}

/** Sets the base offset and leader epoch in place. The CRC does not cover them, so it stays valid. */
export function stampBatch(
  bytes: Uint8Array,
  position: number,
  baseOffset: number,
  partitionLeaderEpoch: number,
): void {
  writeInt64(bytes, position + FIELD.baseOffset, baseOffset);
  writeInt32(bytes, position + FIELD.partitionLeaderEpoch, partitionLeaderEpoch);
}

/** Switches the batch to LogAppendTime (`message.timestamp.type`) in place, and recomputes the CRC. */
export function stampAppendTime(bytes: Uint8Array, position: number, timestampMs: number): void {
  const attributes = readInt16(bytes, position + FIELD.attributes);
  writeInt16(bytes, position + FIELD.attributes, attributes | ATTRIBUTE.logAppendTime);
  stampMaxTimestamp(bytes, position, timestampMs);
}

/** Sets `maxTimestamp` in place and recomputes the CRC. */
export function stampMaxTimestamp(bytes: Uint8Array, position: number, timestampMs: number): void {
  writeInt64(bytes, position + FIELD.maxTimestamp, timestampMs);
  stampCrc(bytes, position);
}

export interface ProducerStamp {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
}

/** Sets the producer id, epoch and base sequence in place, and recomputes the CRC. */
export function stampProducer(bytes: Uint8Array, position: number, producer: ProducerStamp): void {
  writeInt64(bytes, position + FIELD.producerId, producer.producerId);
  writeInt16(bytes, position + FIELD.producerEpoch, producer.producerEpoch);
  writeInt32(bytes, position + FIELD.baseSequence, producer.baseSequence);
  stampCrc(bytes, position);
}

function stampCrc(bytes: Uint8Array, position: number): void {
  const end = position + readSize(bytes, position);
  writeInt32(bytes, position + FIELD.crc, crc32c(bytes, position + FIELD.attributes, end));
}
