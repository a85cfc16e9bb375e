/**
 * Turns fetched batches into those of the copy, without decompressing them. Pure: no I/O.
 *
 * Transactional batches and their markers get a producer id that the target never issues, and other batches lose
 * their producer. Empty batches cover the offsets that compaction has removed, because a log has no gaps.
 */

import { addView } from '../../backups/runner/restore/partition-restorer.ts';
import { assert } from '../../core/platform/assert.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { readInt16, readInt32, readInt64, readUint32, writeInt16 } from '../../core/protocol/bytes/bytes.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { mirroredProducerId } from '../../core/protocol/records/producer-id-ranges.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  type RecordBatchHeader,
  readBatchHeader,
  stampBatch,
  stampProducer,
  verifyBatch,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { encodeMarker } from '../../core/protocol/records/transaction-marker.ts';
import { BatchPacker, isErased } from '../../core/storage/log/compaction/batch-packer.ts';
import type { CopiedLog } from '../protocol/messages/mirror.ts';

/** The source's log can no longer be continued in the copy, so the topic stops. */
export class Diverged extends Error {
  override readonly name = 'Diverged';
}
registerTwin('Diverged', Diverged);

/** Consecutive batches for one append, all from the same leader epoch of the source. */
export interface MirrorChunk {
  readonly records: Uint8Array[];
  endOffset: number;
  leaderEpoch: number;
  /** True if compaction has removed records from these offsets. */
  isCompacted: boolean;
}

export interface Batch {
  readonly batch: Uint8Array;
  readonly header: RecordBatchHeader;
}

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 };
/** A chunk ends at the first batch that starts this far on, which keeps it below `RESTORE_OFFSETS_MAX`. */
const SPAN_MAX = 2 ** 31 - 1;

/** Yields the complete batches of a fetch, with verified checksums. @throws RecordBatchError, Diverged */
export function* batchesOf(runs: readonly Uint8Array[]): Generator<Batch> {
  for (const run of runs)
    for (let at = 0; at + FIELD.magic < run.length;) {
      const end = at + FIELD.partitionLeaderEpoch + readInt32(run, at + FIELD.length);
      // Kafka truncates the last batch at the size limit of the fetch.
      if (end > run.length) return;
      const problem = unsupported(run.subarray(at, Math.max(end, at + FIELD.crc)));
      // The next fetch starts at this batch, so that the records before it are copied.
      if (problem && (at > 0 || run !== runs[0])) return;
      if (problem) throw new Diverged(`offset ${readInt64(run, at)} has ${problem}`);
      const header = verifyBatch(run, at);
      yield { batch: run.subarray(at, at + header.sizeBytes), header };
      at += header.sizeBytes;
    }
}

/**
 * Splits fetched batches into slices of up to `bytesMax`, or of one larger batch. `endOffset` is the offset after a
 * slice, and -1 for the last one, which also has whatever is incomplete or corrupt.
 */
export function* slicesOf(
  runs: readonly Uint8Array[],
  bytesMax: number,
): Generator<{ records: Uint8Array[]; endOffset: number }> {
  if (runs.reduce((sum, { length }) => sum + length, 0) <= bytesMax)
    return yield { records: [...runs], endOffset: -1 };
  let [records, bytes, endOffset]: [Uint8Array[], number, number] = [[], 0, -1];
  for (const run of runs) {
    let from = 0;
    for (let at = 0; at + RECORD_BATCH_HEADER_BYTES <= run.length;) {
      const size = FIELD.partitionLeaderEpoch + readInt32(run, at + FIELD.length);
      if (size < RECORD_BATCH_HEADER_BYTES || at + size > run.length) break;
      if (bytes > 0 && bytes + size > bytesMax) {
        yield { records: at > from ? [...records, run.subarray(from, at)] : records, endOffset };
        [records, bytes, from] = [[], 0, at];
      }
      endOffset = readInt64(run, at) + readInt32(run, at + FIELD.lastOffsetDelta) + 1;
      bytes += size;
      at += size;
    }
    records.push(run.subarray(from));
  }
  yield { records, endOffset: -1 };
}

/**
 * Returns the next append of a copy that ends at `fromOffset`, and modifies the batches in place. If the first
 * batch starts before that offset, its compressor must be loaded.
 */
export function chunkOf(runs: readonly Uint8Array[], fromOffset: number): MirrorChunk {
  const chunk: MirrorChunk = { records: [], endOffset: fromOffset, leaderEpoch: -1, isCompacted: false };
  for (const { batch, header } of batchesOf(runs)) {
    const { baseOffset, partitionLeaderEpoch, recordCount } = header;
    const endOffset = lastOffsetOf(header) + 1;
    if (endOffset <= chunk.endOffset) continue;
    if (chunk.records.length > 0 && partitionLeaderEpoch !== chunk.leaderEpoch) break;
    chunk.leaderEpoch = partitionLeaderEpoch;
    const hasHoles = recordCount < endOffset - baseOffset && !isSkip(header);
    chunk.isCompacted ||= baseOffset > chunk.endOffset || hasHoles;
    cover(chunk, Math.min(baseOffset, fromOffset + SPAN_MAX));
    if (baseOffset >= fromOffset + SPAN_MAX) break;
    // An empty batch only preserves the state of its producer. It must not open a transaction in the copy.
    if (recordCount === 0 && !isErased(header)) cover(chunk, endOffset);
    else if (baseOffset < chunk.endOffset) addPart(chunk, batch, header, endOffset);
    else {
      if (header.producerId >= 0) setProducer(batch, header);
      addView(chunk.records, batch);
      chunk.endOffset = endOffset;
    }
  }
  assert(
    chunk.records.length > 0 === chunk.endOffset > fromOffset,
    'an append advances exactly if it has batches',
  );
  return chunk;
}

/**
 * Returns an append that stands in for offsets which the source has deleted. They may include the markers of the
 * copy's open transactions, so it ends those. A transaction that continues after the gap begins again there.
 */
export function gapChunk({ endOffset, openTransactions }: CopiedLog, toOffset: number): MirrorChunk {
  if (openTransactions.length > toOffset - endOffset)
    throw new Diverged(
      `the source deleted the offsets from ${endOffset} on before they were copied, and with them the outcome of a transaction`,
    );
  const chunk: MirrorChunk = { records: [], endOffset, leaderEpoch: -1, isCompacted: false };
  for (const open of openTransactions) addMarker(chunk, { ...open, isCommit: false });
  cover(chunk, Math.min(toOffset, endOffset + SPAN_MAX));
  assert(chunk.endOffset <= toOffset, 'a gap covers only deleted offsets', { endOffset, toOffset });
  return chunk;
}

/** An open transaction of the copy, with the outcome that it had on the source. */
export type Ended = CopiedLog['openTransactions'][number] & { readonly isCommit: boolean };

/**
 * Ends a chunk with a marker for one transaction whose own marker compaction may have removed. It takes the first
 * offset that has no record, or only a marker of that producer. The compressors of the batches must be loaded.
 * @throws Diverged
 */
export function withMarker(
  chunk: MirrorChunk,
  fromOffset: number,
  ended: readonly [Ended, ...Ended[]],
): MirrorChunk {
  const batches = [...batchesOf(chunk.records)];
  const ownerOf = ({ header }: Batch) => ended.find(({ producerId }) => producerId === header.producerId);
  const isMarker = ({ header }: Batch) => (header.attributes & ATTRIBUTE.control) !== 0;
  // A transaction must end before its producer's next one begins, so the most urgent one comes first.
  const urgent =
    batches
      .filter((each) => !isMarker(each))
      .map(ownerOf)
      .find(Boolean) ?? ended[0];
  const head: MirrorChunk = { ...chunk, records: [], endOffset: fromOffset };
  for (const each of batches) {
    const { batch, header } = each;
    const owner = ownerOf(each);
    if (owner && !isMarker(each))
      throw new Diverged(
        `the source was compacted while the lag exceeded delete.retention.ms, so the outcome of the transaction at offset ${owner.firstOffset} is unknown`,
      );
    if (!owner && header.recordCount > header.lastOffsetDelta) {
      head.records.push(batch);
      head.endOffset = lastOffsetOf(header) + 1;
      continue;
    }
    let free = header.baseOffset;
    for (const cursor = new RecordCursor(batch, header); !owner && cursor.next() && cursor.offset === free;)
      free++;
    addPart(head, batch, header, free);
    addMarker(head, owner ?? urgent);
    break;
  }
  return head;
}

function addMarker(chunk: MirrorChunk, { producerId, producerEpoch, isCommit }: Ended): void {
  const marker = encodeMarker({ producerId, producerEpoch, isCommit, coordinatorEpoch: 0 }, 0);
  stampBatch(marker, 0, chunk.endOffset++, -1);
  chunk.records.push(marker);
}

/** True for an empty batch that is too long for compaction to have left it, and so is part of an offset gap. */
const isSkip = ({ recordCount, lastOffsetDelta }: RecordBatchHeader): boolean =>
  recordCount === 0 && lastOffsetDelta >= 2 ** 29;

/** Describes what a valid batch of Kafka has that no log of Odradek can store. */
function unsupported(batch: Uint8Array): string | undefined {
  const magic = batch[FIELD.magic] as number;
  if (magic < RECORD_BATCH_MAGIC)
    return `the message format v${magic} of Kafka 0.10 or older; copy this topic with MirrorMaker 2`;
  const isTooLate =
    batch.length >= RECORD_BATCH_HEADER_BYTES &&
    readInt64(batch, FIELD.maxTimestamp) > Number.MAX_SAFE_INTEGER;
  if (!isTooLate || crc32c(batch, FIELD.attributes) !== readUint32(batch, FIELD.crc)) return undefined;
  return 'a timestamp above 2^53, probably in nanoseconds, which Odradek cannot store; delete the records up to it on the source';
}

function cover(chunk: MirrorChunk, endOffset: number): void {
  if (endOffset <= chunk.endOffset) return;
  new BatchPacker(chunk.endOffset, RECORD_BATCH_HEADER_BYTES, (empty) => chunk.records.push(empty)).coverTo(
    endOffset,
  );
  chunk.endOffset = endOffset;
}

/** Adds a batch from the end of the chunk to `toOffset`. The log start, or the end of the copy, can be inside a batch. */
function addPart(chunk: MirrorChunk, batch: Uint8Array, header: RecordBatchHeader, toOffset: number): void {
  const packer = new BatchPacker(chunk.endOffset, 64 * 1024, (packed) => {
    if (readBatchHeader(packed).recordCount > 0 || isErased(header)) setProducer(packed, header);
    chunk.records.push(packed);
  });
  const cursor = new RecordCursor(batch, header);
  if (isErased(header)) packer.addErased(cursor, chunk.endOffset, toOffset);
  else
    while (cursor.next())
      if (cursor.offset >= chunk.endOffset && cursor.offset < toOffset) packer.add(cursor, -1);
  chunk.endOffset = toOffset;
  packer.coverTo(chunk.endOffset);
}

function setProducer(
  batch: Uint8Array,
  { attributes, producerId, producerEpoch, baseSequence }: RecordBatchHeader,
): void {
  const transactional = attributes & ATTRIBUTE.transactional;
  writeInt16(batch, FIELD.attributes, readInt16(batch, FIELD.attributes) | transactional);
  stampProducer(
    batch,
    0,
    transactional ? { producerId: mirroredProducerId(producerId), producerEpoch, baseSequence } : NO_PRODUCER,
  );
}
