/** Recognizes the timestamps of a producer that uses another unit than milliseconds. */

import { readInt64, readUint32 } from '../bytes/bytes.ts';
import { crc32c } from '../bytes/crc32c.ts';
import { KafkaError } from '../errors/errors.ts';
import { FIELD } from './record-batch.ts';

const YEAR_MS = 365 * 24 * 3_600_000;

/** Points out a timestamp that looks like microseconds or nanoseconds. */
export function unitAdvice(timestamp: number, nowWallMs: number): string | undefined {
  const unit = [
    { name: 'microseconds', perMs: 1e3 },
    { name: 'nanoseconds', perMs: 1e6 },
  ].find(({ perMs }) => Math.abs(timestamp / perMs - nowWallMs) < YEAR_MS);
  return unit && `it looks like ${unit.name}; timestamps are milliseconds`;
}

/**
 * Rejects timestamps beyond 53 bits, for which the header cannot be decoded. Without this check the batch would
 * fail with the retriable `CORRUPT_MESSAGE`, and the client would keep resending it. With `LogAppendTime`, the
 * broker has already replaced them.
 */
export function checkTimestampWidth(batch: Uint8Array, nowWallMs: number): void {
  const base = readInt64(batch, FIELD.baseTimestamp);
  const timestamp = Number.isSafeInteger(base) ? readInt64(batch, FIELD.maxTimestamp) : base;
  if (Number.isSafeInteger(timestamp) || crc32c(batch, FIELD.attributes) !== readUint32(batch, FIELD.crc))
    return;
  throw new KafkaError(
    'INVALID_TIMESTAMP',
    `the timestamp ${timestamp} does not fit into 53 bits, which message.timestamp.type=CreateTime requires: ` +
      (unitAdvice(timestamp, nowWallMs) ?? 'timestamps are milliseconds'),
  );
}
