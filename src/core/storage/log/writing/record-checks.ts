/** Validates the individual records of a batch. An error lists the invalid records (KIP-467). */

import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import { InvalidRecords } from '../../../protocol/errors/invalid-records.ts';
import { RecordBatchError, type RecordBatchHeader } from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import { unitAdvice } from '../../../protocol/records/timestamp-units.ts';
import type { LogConfig } from '../log-config.ts';

const NO_TIMESTAMP = -1;
/** The maximum number of invalid records listed per batch, which bounds the size of the response. */
const NAMED_RECORDS_MAX = 100;

/** The records of a batch that break one rule. */
class RuleViolations {
  readonly #indexes: number[] = [];
  count = 0;

  add(index: number): void {
    if (this.count++ < NAMED_RECORDS_MAX) this.#indexes.push(index);
  }

  error(code: ErrorName, fault: string): InvalidRecords {
    return new InvalidRecords(code, this.#indexes, fault, this.count);
  }
}

/**
 * Validates every record of a produced batch in one pass, as Kafka's `LogValidator` does: its structure, its offset,
 * its timestamp and, in a compacted topic, its key. Returns the largest timestamp, or -1. Throws a `KafkaError`.
 */
export function checkRecords(
  header: RecordBatchHeader,
  batch: Uint8Array,
  config: LogConfig,
  nowWallMs: number,
  decompressor?: Decompressor,
): number {
  try {
    return checkEach(new RecordCursor(batch, header, decompressor), config, nowWallMs);
  } catch (cause) {
    if (!(cause instanceof RecordBatchError)) throw cause;
    // The CRC is valid, so the producer built a malformed batch and resending it cannot help. Fail with
    // `INVALID_RECORD`, because clients retry `CORRUPT_MESSAGE`.
    throw new KafkaError('INVALID_RECORD', `the batch is malformed: ${cause.message}`, { cause });
  }
}

function checkEach(cursor: RecordCursor, config: LogConfig, nowWallMs: number): number {
  // With LogAppendTime, any timestamp that is a safe integer is accepted.
  const isCreateTime = config.timestampType === 'CreateTime';
  const earliestMs = Math.max(
    isCreateTime ? nowWallMs - config.timestampBeforeMaxMs : -Infinity,
    Number.MIN_SAFE_INTEGER,
  );
  const latestMs = Math.min(
    isCreateTime ? nowWallMs + config.timestampAfterMaxMs : Infinity,
    Number.MAX_SAFE_INTEGER,
  );
  const untimely = new RuleViolations();
  const keyless = new RuleViolations();
  let largestMs = NO_TIMESTAMP;
  for (let index = 0; cursor.next(); index++) {
    cursor.readHeaders();
    if (cursor.offsetDelta !== index)
      throw new RecordBatchError('corrupt', `record ${index} has the offset delta ${cursor.offsetDelta}`);
    const { timestamp } = cursor;
    if (timestamp > largestMs) largestMs = timestamp;
    // A record without a timestamp is accepted, as in Kafka.
    if (timestamp !== NO_TIMESTAMP && (timestamp < earliestMs || timestamp > latestMs)) untimely.add(index);
    if (config.isCompacted && !cursor.hasKey) keyless.add(index);
  }
  if (untimely.count > 0)
    throw untimely.error(
      'INVALID_TIMESTAMP',
      largestMs > latestMs
        ? tooFarAhead(largestMs, config, nowWallMs)
        : `the timestamp is before ${earliestMs}: message.timestamp.before.max.ms is ${config.timestampBeforeMaxMs}`,
    );
  // Compaction retains the last record of each key, so every record needs a key.
  if (keyless.count > 0)
    throw keyless.error('INVALID_RECORD', 'a compacted topic requires a key in every record');
  return largestMs;
}

/** Builds the error message for a timestamp that is too far in the future. */
function tooFarAhead(timestampMs: number, { timestampAfterMaxMs }: LogConfig, nowWallMs: number): string {
  const cause = unitAdvice(timestampMs, nowWallMs) ?? "check the producer's and the broker's clocks";
  return (
    `the timestamp ${timestampMs} is ${timestampMs - nowWallMs} ms ahead of the broker's clock, and message.timestamp.after.max.ms is ` +
    `${timestampAfterMaxMs}: ${cause}`
  );
}
