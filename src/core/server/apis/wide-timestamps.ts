/**
 * Removes timestamps beyond 53 bits, such as nanoseconds, from a batch for a topic with `LogAppendTime`. Consumers
 * ignore the producer's timestamps there, but nodes and Odradek's clients could not parse the batch.
 */

import { readInt32, readInt64, readUint32, writeInt64 } from '../../protocol/bytes/bytes.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { VarintReader, writeVarint } from '../../protocol/bytes/varint.ts';
import {
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RecordBatchError,
  stampAppendTime,
} from '../../protocol/records/record-batch.ts';

/** A delta of up to 48 bits can be added to any time in milliseconds. */
const DELTA_BYTES_MAX = 7;
const VARLONG_BYTES_MAX = 10;

/** Replaces wide timestamps in the header, in place. Returns false if it has none, or if the batch is corrupt. */
export function narrowHeader(batch: Uint8Array, nowWallMs: number): boolean {
  if (batch.length < RECORD_BATCH_HEADER_BYTES) return false;
  const isNarrow =
    Number.isSafeInteger(readInt64(batch, FIELD.baseTimestamp)) &&
    Number.isSafeInteger(readInt64(batch, FIELD.maxTimestamp));
  if (isNarrow || readInt32(batch, FIELD.length) + FIELD.partitionLeaderEpoch !== batch.length) return false;
  if (crc32c(batch, FIELD.attributes) !== readUint32(batch, FIELD.crc)) return false;
  writeInt64(batch, FIELD.baseTimestamp, nowWallMs);
  stampAppendTime(batch, 0, nowWallMs);
  return true;
}

/**
 * Returns a copy of uncompressed records with timestamp deltas of 0, if one of the deltas is wide. That happens
 * if a batch mixes nanoseconds and milliseconds. Returns undefined otherwise, and for malformed records.
 */
export function narrowedRecords(records: Uint8Array): Uint8Array | undefined {
  try {
    let isWide = false;
    forEachRecord(records, (deltaBytes) => {
      isWide ||= deltaBytes > DELTA_BYTES_MAX;
    });
    if (!isWide) return undefined;
    const copy = new Uint8Array(records.length);
    let at = 0;
    forEachRecord(records, (_, restStart, end) => {
      at = writeVarint(copy, at, 2 + end - restStart) + 2; // The attributes and the delta stay 0.
      copy.set(records.subarray(restStart, end), at);
      at += end - restStart;
    });
    return copy.subarray(0, at);
  } catch (error) {
    if (error instanceof RecordBatchError) return undefined;
    throw error;
  }
}

/** Visits the size of each record's timestamp delta, and the range of the fields after it. */
function forEachRecord(
  records: Uint8Array,
  visit: (deltaBytes: number, restStart: number, end: number) => void,
): void {
  const reader = new VarintReader(records, 0, records.length);
  while (reader.remaining > 0) {
    const end = reader.varint() + reader.position;
    reader.byte();
    let deltaBytes = 1;
    while (reader.byte() >= 0x80) deltaBytes++;
    if (end < reader.position || end > records.length || deltaBytes > VARLONG_BYTES_MAX)
      throw new RecordBatchError('corrupt', 'a record is malformed');
    visit(deltaBytes, reader.position, end);
    reader.position = end;
  }
}
