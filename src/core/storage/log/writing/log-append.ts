/** Validates batches and appends them to a log's memory. Pure: no I/O, no clock. */

import { COMPRESSION } from '../../../protocol/codecs/compression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  stampAppendTime,
  stampBatch,
  stampMaxTimestamp,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';
import { checkTimestampWidth } from '../../../protocol/records/timestamp-units.ts';
import { encodeMarker } from '../../../protocol/records/transaction-marker.ts';
import type { LogConfig } from '../log-config.ts';
import type { LogState } from '../log-state.ts';
import type { CheckOptions, SentMarker } from '../producers/producer-states.ts';
import { checkRecords } from './record-checks.ts';

const SEQUENCE_ERRORS: ReadonlySet<string> = new Set(['OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID']);

export interface LeaderAppend {
  readonly baseOffset: number;
  readonly lastOffset: number;
  /** True if the batch is a retry. Nothing was appended, and the offsets are those of the original batch. */
  readonly duplicate: boolean;
}

/**
 * A batch behind one that got the `rejection` gets it too. A sequence error would be true, but makes librdkafka bump
 * its epoch or fail, although it only has to retry both.
 */
function checkProducer(
  state: LogState,
  header: RecordBatchHeader,
  options: CheckOptions,
  rejection: KafkaError | undefined,
) {
  try {
    return state.producers.check(header, options);
  } catch (error) {
    if (!(error instanceof KafkaError && SEQUENCE_ERRORS.has(error.code))) throw error;
    throw rejection ?? ((error.code === 'UNKNOWN_PRODUCER_ID' && options.earlierRejection) || error);
  }
}

/** Appends a produced batch. Only one batch is allowed, because a response has one result per partition. */
export function appendLeaderBatch(
  state: LogState,
  batch: Uint8Array,
  leaderEpoch: number,
  nowWallMs: number,
  options: CheckOptions,
): LeaderAppend {
  const header = checkClientBatch(batch, state.config, nowWallMs);
  const maxTimestamp = checkRecords(header, batch, state.config, nowWallMs, options.decompressor);
  const rejection = options.rejection ?? state.producers.rejectionOf(header.producerId, options.endUser);
  const before = header.producerId < 0 ? undefined : checkProducer(state, header, options, rejection);
  if (before !== undefined)
    return { baseOffset: before.baseOffset, lastOffset: before.lastOffset, duplicate: true };
  const { expectedEndOffset = -1 } = options;
  if (rejection) throw rejection;
  if (expectedEndOffset >= 0 && expectedEndOffset !== state.logEndOffset)
    throw new KafkaError(
      'END_OFFSET_CHANGED',
      `the log ends at offset ${state.logEndOffset}, not at ${expectedEndOffset}`,
    );
  stampBatch(batch, 0, state.logEndOffset, leaderEpoch);
  if (state.config.timestampType === 'LogAppendTime')
    stampAppendTime(batch, 0, options.appendTimeMs ?? nowWallMs);
  // Indexes and retention rely on the header's max timestamp, so a wrong value is corrected, as in Kafka.
  else if (header.maxTimestamp !== maxTimestamp) stampMaxTimestamp(batch, 0, maxTimestamp);
  const stamped = readBatchHeader(batch);
  state.append(stamped, batch, nowWallMs);
  state.producers.markLive(header.producerId);
  return { baseOffset: stamped.baseOffset, lastOffset: state.logEndOffset - 1, duplicate: false };
}

/** Appends a transaction marker, unless it is a duplicate. Returns whether it was appended. */
export function appendMarker(
  state: LogState,
  marker: SentMarker,
  leaderEpoch: number,
  nowWallMs: number,
): boolean {
  if (!state.producers.checkMarker(marker)) return false;
  const { decidedMs = -1 } = marker;
  const batch = encodeMarker(marker, decidedMs < 0 ? nowWallMs : decidedMs);
  stampBatch(batch, 0, state.logEndOffset, leaderEpoch);
  state.append(readBatchHeader(batch), batch, nowWallMs);
  return true;
}

/** Appends batches that the leader sent; returns the last offset of the log. */
export function appendFollowerRecords(state: LogState, records: Uint8Array, nowWallMs: number): number {
  for (const bytes of asKafkaErrors(splitBatches, records)) {
    const header = asKafkaErrors(verifyBatch, bytes);
    if (header.baseOffset !== state.logEndOffset) {
      throw new KafkaError(
        'CORRUPT_MESSAGE',
        `a batch at offset ${header.baseOffset} does not follow the log's end ${state.logEndOffset}`,
      );
    }
    // The leader's batch may be from an older epoch than the newest local one. That is valid if the newer
    // local epochs contain no records, so drop such empty epochs and check again.
    if (header.partitionLeaderEpoch < state.epochs.latest) state.epochs.truncateFromEnd(state.logEndOffset);
    if (header.partitionLeaderEpoch < state.epochs.latest) {
      throw new KafkaError(
        'CORRUPT_MESSAGE',
        `a batch of leader epoch ${header.partitionLeaderEpoch} follows one of the newer epoch ${state.epochs.latest}`,
      );
    }
    state.append(header, bytes, nowWallMs);
  }
  return state.logEndOffset - 1;
}

/**
 * Checks that the bytes are exactly one valid batch, within the size limit and of a kind that clients may
 * write.
 */
function checkClientBatch(batch: Uint8Array, config: LogConfig, nowWallMs: number): RecordBatchHeader {
  const first = asKafkaErrors(splitBatches, batch)[0];
  if (first === undefined)
    throw new KafkaError('CORRUPT_MESSAGE', `${batch.length} bytes are not a complete record batch`);
  checkTimestampWidth(first, nowWallMs);
  const header = asKafkaErrors(verifyBatch, first);
  if (first.length < batch.length) {
    const others = batch.length - first.length;
    throw new KafkaError(
      'INVALID_RECORD',
      `${others} bytes follow the first batch; a request may contain only one batch per partition`,
    );
  }
  checkHeader(header, config);
  return header;
}

function checkHeader(header: RecordBatchHeader, config: LogConfig): void {
  if (header.sizeBytes > config.maxMessageBytes) {
    throw new KafkaError(
      'MESSAGE_TOO_LARGE',
      `the batch has ${header.sizeBytes} bytes, but max.message.bytes is ${config.maxMessageBytes}`,
    );
  }
  if (header.recordCount === 0 || header.recordCount !== header.lastOffsetDelta + 1) {
    const { recordCount, lastOffsetDelta } = header;
    throw new KafkaError(
      'INVALID_RECORD',
      `the record count ${recordCount} is invalid for the last offset delta ${lastOffsetDelta}`,
    );
  }
  if ((header.attributes & ATTRIBUTE.control) !== 0) {
    throw new KafkaError('INVALID_RECORD', 'a client cannot write control batches');
  }
  if ((header.attributes & ATTRIBUTE.erased) !== 0) {
    throw new KafkaError(
      'INVALID_RECORD',
      'a client cannot set bit 14 of the batch attributes, which marks erased records',
    );
  }
  const compression = header.attributes & ATTRIBUTE.compressionMask;
  if (compression > COMPRESSION.zstd) {
    throw new KafkaError('UNSUPPORTED_COMPRESSION_TYPE', `unknown compression type ${compression}`);
  }
  if ((header.attributes & ATTRIBUTE.transactional) !== 0 && header.producerId < 0) {
    throw new KafkaError('INVALID_RECORD', 'a transactional batch requires a producer id');
  }
  if (header.producerId >= 0 && (header.baseSequence < 0 || header.producerEpoch < 0)) {
    throw new KafkaError(
      'INVALID_RECORD',
      'a batch with a producer id requires a producer epoch and a sequence number',
    );
  }
  if (!Number.isSafeInteger(lastOffsetOf(header))) throw new KafkaError('INVALID_RECORD', 'offset overflow');
}

function asKafkaErrors<T>(read: (bytes: Uint8Array) => T, bytes: Uint8Array): T {
  try {
    return read(bytes);
  } catch (error) {
    if (error instanceof RecordBatchError)
      throw new KafkaError('CORRUPT_MESSAGE', error.message, { cause: error });
    throw error;
  }
}
