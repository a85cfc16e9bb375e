/** Validates batches and appends them to a log's memory. Pure: no I/O, no clock. */

import { readInt64, readUint32 } from '../protocol/bytes.ts';
import { COMPRESSION } from '../protocol/compression.ts';
import { crc32c } from '../protocol/crc32c.ts';
import { KafkaError } from '../protocol/errors.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  stampAppendTime,
  stampBatch,
  stampMaxTimestamp,
  verifyBatch,
} from '../protocol/record-batch.ts';
import { encodeMarker } from '../protocol/transaction-marker.ts';
import type { LogConfig } from './log-config.ts';
import type { LogState } from './log-state.ts';
import type { CheckOptions, SentMarker } from './producer-states.ts';
import { checkRecords, tooFarAhead } from './record-checks.ts';

export interface LeaderAppend {
  readonly baseOffset: number;
  readonly lastOffset: number;
  /** The producer sent this batch before. These are the offsets it got then, and nothing was appended. */
  readonly duplicate: boolean;
}

/** Appends exactly one batch, because several could neither share one answer nor be refused in part. */
export function appendLeaderBatch(
  state: LogState,
  batch: Uint8Array,
  leaderEpoch: number,
  nowWallMs: number,
  options: CheckOptions,
): LeaderAppend {
  const header = checkClientBatch(batch, state.config, nowWallMs);
  const maxTimestamp = checkRecords(header, batch, state.config, nowWallMs, options.decompressor);
  const before = header.producerId < 0 ? undefined : state.producers.check(header, options);
  if (before !== undefined)
    return { baseOffset: before.baseOffset, lastOffset: before.lastOffset, duplicate: true };
  const { expectedEndOffset = -1, rejection } = options;
  if (rejection) throw rejection;
  if (expectedEndOffset >= 0 && expectedEndOffset !== state.logEndOffset)
    throw new KafkaError(
      'END_OFFSET_CHANGED',
      `the log ends at offset ${state.logEndOffset}, not at ${expectedEndOffset}`,
    );
  stampBatch(batch, 0, state.logEndOffset, leaderEpoch);
  if (state.config.timestampType === 'LogAppendTime') stampAppendTime(batch, 0, nowWallMs);
  // Indexes and retention trust the header, so it is corrected, as in Kafka.
  else if (header.maxTimestamp !== maxTimestamp) stampMaxTimestamp(batch, 0, maxTimestamp);
  const stamped = readBatchHeader(batch);
  state.append(stamped, batch, nowWallMs);
  return { baseOffset: stamped.baseOffset, lastOffset: state.logEndOffset - 1, duplicate: false };
}

/** Appends the end of a transaction, unless it is there already. Returns whether it was appended. */
export function appendMarker(
  state: LogState,
  marker: SentMarker,
  leaderEpoch: number,
  nowWallMs: number,
): boolean {
  if (!state.producers.checkMarker(marker)) return false;
  const batch = encodeMarker(marker, nowWallMs);
  stampBatch(batch, 0, state.logEndOffset, leaderEpoch);
  state.append(readBatchHeader(batch), batch, nowWallMs);
  return true;
}

/** Appends batches that the leader sent; returns the last offset of the log. */
export function appendFollowerRecords(state: LogState, records: Uint8Array, nowWallMs: number): number {
  for (const bytes of asKafkaErrors(() => splitBatches(records))) {
    const header = asKafkaErrors(() => verifyBatch(bytes));
    if (header.baseOffset !== state.logEndOffset) {
      throw new KafkaError(
        'CORRUPT_MESSAGE',
        `a batch at offset ${header.baseOffset} does not follow the log's end ${state.logEndOffset}`,
      );
    }
    // Epochs that began here without a record give way to what the leader has.
    if (header.partitionLeaderEpoch < state.epochs.latest) state.epochs.truncateFromEnd(state.logEndOffset);
    if (header.partitionLeaderEpoch < state.epochs.latest) {
      throw new KafkaError(
        'CORRUPT_MESSAGE',
        `a batch of epoch ${header.partitionLeaderEpoch} behind one of epoch ${state.epochs.latest}`,
      );
    }
    state.append(header, bytes, nowWallMs);
  }
  return state.logEndOffset - 1;
}

/** Checks that the bytes are one whole, undamaged batch, small enough and such that a client may send it. */
function checkClientBatch(batch: Uint8Array, config: LogConfig, nowWallMs: number): RecordBatchHeader {
  const [first] = asKafkaErrors(() => splitBatches(batch));
  if (first === undefined)
    throw new KafkaError('CORRUPT_MESSAGE', `${batch.length} bytes are not a whole record batch`);
  checkReadable(first, config, nowWallMs);
  const header = asKafkaErrors(() => verifyBatch(first));
  if (first.length < batch.length) {
    const others = batch.length - first.length;
    throw new KafkaError('INVALID_RECORD', `${others} bytes follow the one batch that a request brings`);
  }
  checkHeader(header, config);
  return header;
}

function checkHeader(header: RecordBatchHeader, config: LogConfig): void {
  if (header.sizeBytes > config.maxMessageBytes) {
    throw new KafkaError(
      'MESSAGE_TOO_LARGE',
      `a batch of ${header.sizeBytes} bytes; max.message.bytes is ${config.maxMessageBytes}`,
    );
  }
  if (header.recordCount === 0 || header.recordCount !== header.lastOffsetDelta + 1) {
    const { recordCount, lastOffsetDelta } = header;
    throw new KafkaError('INVALID_RECORD', `${recordCount} records up to offset +${lastOffsetDelta}`);
  }
  if ((header.attributes & ATTRIBUTE.control) !== 0) {
    throw new KafkaError('INVALID_RECORD', 'a client cannot write control batches');
  }
  const compression = header.attributes & ATTRIBUTE.compressionMask;
  if (compression > COMPRESSION.zstd) {
    throw new KafkaError('UNSUPPORTED_COMPRESSION_TYPE', `there is no compression of the id ${compression}`);
  }
  if ((header.attributes & ATTRIBUTE.transactional) !== 0 && header.producerId < 0) {
    throw new KafkaError('INVALID_RECORD', 'a transactional batch without a producer id');
  }
  if (header.producerId >= 0 && (header.baseSequence < 0 || header.producerEpoch < 0)) {
    throw new KafkaError('INVALID_RECORD', 'a batch with a producer id but without epoch or sequence');
  }
  if (!Number.isSafeInteger(lastOffsetOf(header))) throw new KafkaError('INVALID_RECORD', 'offset overflow');
}

/**
 * Refuses times beyond 2^53, which make a header unreadable. Reported as damage on the way, they would make
 * the client send the batch again and again.
 */
function checkReadable(batch: Uint8Array, config: LogConfig, nowWallMs: number): void {
  const latest = Math.max(readInt64(batch, FIELD.baseTimestamp), readInt64(batch, FIELD.maxTimestamp));
  if (latest <= Number.MAX_SAFE_INTEGER) return;
  if (crc32c(batch, FIELD.attributes) === readUint32(batch, FIELD.crc))
    throw new KafkaError('INVALID_TIMESTAMP', tooFarAhead(latest, config, nowWallMs));
}

function asKafkaErrors<T>(act: () => T): T {
  try {
    return act();
  } catch (error) {
    if (error instanceof RecordBatchError)
      throw new KafkaError('CORRUPT_MESSAGE', error.message, { cause: error });
    throw error;
  }
}
