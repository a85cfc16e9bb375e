/** Rereads offsets that were already copied from both clusters, to learn what happened on the source since. */

import { isEqual } from '../../core/protocol/access/scram.ts';
import { loadCodec } from '../../core/protocol/codecs/compression.ts';
import { type Decompressor, decompressWithin } from '../../core/protocol/codecs/decompression.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { mirroredProducerId } from '../../core/protocol/records/producer-id-ranges.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  type RecordBatchHeader,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { CopiedLog } from '../protocol/messages/mirror.ts';
import { type Batch, batchesOf, Diverged } from './batches.ts';
import { type PartitionName, type RemoteCluster, STORED_WAIT_MS, succeeded } from './remote-cluster.ts';

/** A partition in one of the two clusters. */
export interface Side {
  readonly cluster: RemoteCluster;
  readonly at: PartitionName;
}

/** Kafka does not limit the decompressed size of a batch, so this allows more than a client does. */
const decompress: Decompressor = (compression, body) =>
  decompressWithin(compression, body, 512 * 2 ** 20).records;

export async function cursorOf({ batch, header }: Batch): Promise<RecordCursor> {
  await loadCodec(compressionOf(batch));
  return new RecordCursor(batch, header, decompress);
}

/** Compares the timestamp, key, value and headers of two current records. */
export const isSameRecord = (a: RecordCursor, b: RecordCursor): boolean =>
  a.timestamp === b.timestamp && isEqual(a.bytes.subarray(a.start, a.end), b.bytes.subarray(b.start, b.end));

/**
 * Kafka does not sync its writes, and a broker that restarts after a power loss can keep its leader epoch. It may
 * then have reused offsets, which only the records reveal.
 * @throws Diverged, KafkaError
 */
export async function checkRecord(source: Side, copy: Side, offset: number): Promise<void> {
  const [original, copied] = await Promise.all([recordAt(source, offset), recordAt(copy, offset)]);
  if (original && copied && !isSameRecord(original, copied))
    throw new Diverged(
      `the source has lost records that were already copied: it now has another record at offset ${offset}`,
    );
}

async function recordAt(side: Side, offset: number): Promise<RecordCursor | undefined> {
  for await (const batch of batchesIn(side, offset, offset + 1))
    for (const cursor = await cursorOf(batch); cursor.next();) if (cursor.offset === offset) return cursor;
  return undefined;
}

/**
 * Returns the outcome of a transaction that is open in the copy, if compaction may have removed its marker on the
 * source. Compaction keeps the marker as long as it keeps a transactional batch. Before that, it removes aborted
 * records, and Odradek's turns committed ones into plain records. If no record is left, an abort has the same effect.
 */
export async function compactedOutcome(
  source: Side,
  copy: Side,
  { producerId, firstOffset }: CopiedLog['openTransactions'][number],
  endOffset: number,
): Promise<'commit' | 'abort' | undefined> {
  const isOwn = (header: RecordBatchHeader): boolean =>
    (header.attributes & ATTRIBUTE.transactional) !== 0 &&
    mirroredProducerId(header.producerId) === producerId;
  const own: RecordBatchHeader[] = [];
  for await (const { header } of batchesIn(copy, firstOffset, endOffset)) if (isOwn(header)) own.push(header);
  let isCommitted = false;
  let next = 0;
  for await (const batch of batchesIn(source, firstOffset, endOffset)) {
    if (isOwn(batch.header)) return undefined;
    for (const cursor = await cursorOf(batch); !isCommitted && cursor.next();) {
      let range = own[next];
      while (range && lastOffsetOf(range) < cursor.offset) range = own[++next];
      isCommitted = range !== undefined && range.baseOffset <= cursor.offset;
    }
  }
  return isCommitted ? 'commit' : 'abort';
}

/** Yields the batches that overlap a range of offsets below the high watermark, except those that were deleted. */
export async function* batchesIn({ cluster, at }: Side, from: number, to: number): AsyncGenerator<Batch> {
  for (let offset = Math.max(from, await cluster.offsetOf(at, 'start')); offset < to;) {
    // A fetch returns at least one batch, which is all that a single offset requires.
    const options = { waitMs: STORED_WAIT_MS, ...(to - offset === 1 && { bytesMax: 1 }) };
    const fetched = await cluster.fetchOne({ ...at, offset, lastEpoch: -1 }, options);
    const before = offset;
    // Retention, or the completion of a queue's jobs, may have deleted the records since the start was listed.
    if (fetched.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) {
      offset = Math.max(offset, await cluster.offsetOf(at, 'start'));
      if (offset > before) continue;
    }
    for (const batch of batchesOf(succeeded(fetched).records)) {
      if (batch.header.baseOffset >= to) return;
      offset = Math.max(offset, lastOffsetOf(batch.header) + 1);
      yield batch;
      if (offset >= to) return;
    }
    if (offset === before)
      throw new KafkaError(
        'OFFSET_NOT_AVAILABLE',
        `${cluster.address} returns no records at offset ${offset}`,
      );
  }
}
