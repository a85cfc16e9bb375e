/** Appends the batches of a backup or a mirror to a leader's log. They keep their offsets and timestamps. */

import { COMPRESSION } from '../../protocol/codecs/compression.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { fillerMarker } from '../../protocol/records/filler.ts';
import { isMirroredProducerId, mirroredProducerId } from '../../protocol/records/producer-id-ranges.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  RecordBatchError,
  readBatchHeader,
  splitBatches,
  stampBatch,
  stampProducer,
  verifyBatch,
} from '../../protocol/records/record-batch.ts';
import { readMarker } from '../../protocol/records/transaction-marker.ts';
import { RESTORE_OFFSETS_MAX } from '../../protocol/recovery/offset-gaps.ts';
import { emptyBatch } from '../log/corruption/gaps.ts';
import type { ReplicaLog } from './types.ts';

/**
 * Appends runs of batches that continue the log, and returns the new log end offset. Since every offset can be
 * written only once, a delayed or repeated request cannot duplicate records.
 * @throws KafkaError
 */
export function appendRestored(log: ReplicaLog, runs: readonly Uint8Array[], leaderEpoch: number): number {
  if (runs.length > 0 && !log.hasRoom) throw new KafkaError('KAFKA_STORAGE_ERROR', 'the disk is almost full');
  if (runs.length > 0 && log.isBehind)
    throw new KafkaError('REQUEST_TIMED_OUT', 'the disk cannot keep up; retry later');
  let endOffset = log.logEndOffset;
  try {
    for (const run of runs) endOffset = stampRun(run, endOffset, leaderEpoch);
    continueOwnTransactions(log, runs);
  } catch (error) {
    throw error instanceof RecordBatchError ? new KafkaError('INVALID_RECORD', error.message) : error;
  }
  if (endOffset - log.logEndOffset > RESTORE_OFFSETS_MAX)
    throw new KafkaError('INVALID_RECORD', `a request may span at most ${RESTORE_OFFSETS_MAX} offsets`);
  // A follower's append verifies the checksums, and accepts the sparse batches that compaction leaves.
  for (const run of runs) log.appendAsFollower(run);
  return log.logEndOffset;
}

/** Returns the batches with which a log skips the offsets from `baseOffset` up to `endOffset`, if there are any. */
export function skippingBatches(baseOffset: number, endOffset: number): Uint8Array[] {
  if (endOffset <= baseOffset) return [];
  // kafkajs would fetch a final empty batch in a tight loop, but it does advance past a marker.
  const marker = fillerMarker(endOffset - 1, -1);
  return [emptyBatch({ baseOffset, endOffset: endOffset - 1 }, -1), marker].filter(
    ({ length }) => length > 0,
  );
}

/** Validates the headers of a run, sets its leader epoch, and returns the offset at which it ends. */
function stampRun(run: Uint8Array, startOffset: number, leaderEpoch: number): number {
  let offset = startOffset;
  for (let position = 0; position < run.length;) {
    const header = readBatchHeader(run, position);
    const { baseOffset, attributes, producerId, sizeBytes } = header;
    if (baseOffset !== offset)
      throw new KafkaError(
        'END_OFFSET_CHANGED',
        `the next batch must start at offset ${offset}, not at ${baseOffset}`,
      );
    const isTransactionalData =
      (attributes & (ATTRIBUTE.transactional | ATTRIBUTE.control)) === ATTRIBUTE.transactional;
    if (isMirroredProducerId(producerId)) checkMarker(run.subarray(position), attributes);
    else if (producerId !== -1 || isTransactionalData)
      throw new KafkaError('INVALID_RECORD', 'a restored batch cannot belong to a producer or a transaction');
    if (
      position + sizeBytes > run.length ||
      header.lastOffsetDelta < 0 ||
      (attributes & ATTRIBUTE.compressionMask) > COMPRESSION.zstd
    )
      throw new KafkaError('INVALID_RECORD', `the batch at offset ${offset} is malformed`);
    stampBatch(run, position, offset, leaderEpoch);
    offset = lastOffsetOf(header) + 1;
    position += sizeBytes;
  }
  return offset;
}

/**
 * A former primary can have open transactions under the producer ids that it issued itself. Its mirror sends the rest
 * of them under their mirrored ids, whose markers would never end them.
 */
function continueOwnTransactions(log: ReplicaLog, runs: readonly Uint8Array[]): void {
  const own = new Map<number, number>();
  for (const { producerId, txnStartOffset } of log.producers())
    if (txnStartOffset >= 0 && !isMirroredProducerId(producerId))
      own.set(mirroredProducerId(producerId), producerId);
  if (own.size === 0) return;
  for (const batch of runs.flatMap(splitBatches)) {
    const header = verifyBatch(batch);
    const producerId = own.get(header.producerId);
    if (producerId === undefined) continue;
    stampProducer(batch, 0, { ...header, producerId });
    if ((header.attributes & ATTRIBUTE.control) !== 0) own.delete(header.producerId);
  }
}

/** Every replica parses the markers of a producer, so a malformed one must not reach the log. */
function checkMarker(batch: Uint8Array, attributes: number): void {
  if ((attributes & ATTRIBUTE.control) === 0) return;
  if (
    (attributes & ATTRIBUTE.compressionMask) !== 0 ||
    !readMarker(batch.subarray(0, verifyBatch(batch).sizeBytes))
  )
    throw new KafkaError('INVALID_RECORD', 'a mirrored control batch must be a transaction marker');
}
