/**
 * Packs the records that compaction retains into new batches. Records keep their offsets, and each batch
 * starts where the previous one ended, so the batches also cover the offsets of removed records. Because a
 * log has no gaps, recovery and followers (including older releases) can detect lost data from the base
 * offsets, which no checksum covers.
 */

import { writeInt16, writeInt32, writeInt64 } from '../../../protocol/bytes/bytes.ts';
import { varintBytes, varlongBytes, writeVarint, writeVarlong } from '../../../protocol/bytes/varint.ts';
import { codecOf } from '../../../protocol/codecs/compression.ts';
import { NO_PRODUCER } from '../../../protocol/records/filler.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  type ProducerStamp,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  type RecordBatchHeader,
  stampProducer,
} from '../../../protocol/records/record-batch.ts';
import type { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import { addSequence } from '../producers/producer-states.ts';
import type { IndexedBatch } from '../segments/segment-index.ts';

const OFFSET_DELTA_MAX = 0x7fff_ffff;
/** The timestamp of an empty batch, chosen so that timestamp lookups skip the batch. */
const NO_TIME = 0;
/** Above this length, `Uint8Array.set` copies faster than a loop. */
const SHORT_BYTES = 64;

/** Header fields that records must have in common to share a batch. */
interface Shape {
  readonly attributes: number;
  /** The append timestamp if the batch uses `LogAppendTime`, otherwise -1. */
  readonly appendMs: number;
  /** The delete horizon: the time after which the batch's tombstones may be removed, or -1 if it is not set. */
  readonly horizonMs: number;
}

const EMPTY: Shape = { attributes: 0, appendMs: -1, horizonMs: -1 };

export const isErased = ({ attributes }: RecordBatchHeader): boolean => (attributes & ATTRIBUTE.erased) !== 0;

export class BatchPacker {
  /** The first offset that the emitted batches do not cover yet. */
  #nextOffset: number;
  /** The leader epoch of the offsets from `#nextOffset` on. */
  #epoch = -1;
  readonly #sizeBytesMax: number;
  readonly #onBatch: (batch: Uint8Array, indexed: IndexedBatch) => void;
  /** The buffer of the open batch. Its header is written when the batch is closed. */
  #bytes: Uint8Array;
  #position = RECORD_BATCH_HEADER_BYTES;
  #count = 0;
  #shape = EMPTY;
  #baseTimestamp = -1;
  #maxTimestamp = -1;
  #lastOffset = -1;

  /** `sizeBytesMax` limits the uncompressed size of a batch. A batch with a single record may exceed it. */
  constructor(
    startOffset: number,
    sizeBytesMax: number,
    onBatch: (batch: Uint8Array, indexed: IndexedBatch) => void,
  ) {
    this.#nextOffset = startOffset;
    this.#sizeBytesMax = sizeBytesMax;
    this.#bytes = new Uint8Array(sizeBytesMax);
    this.#onBatch = onBatch;
  }

  /** Call before adding the records of a source batch. Closes the open batch if the leader epoch changes. */
  enter({ baseOffset, partitionLeaderEpoch }: RecordBatchHeader): void {
    if (partitionLeaderEpoch === this.#epoch) return;
    this.coverTo(baseOffset);
    this.#epoch = partitionLeaderEpoch;
  }

  /** Adds the cursor's current record to the open batch, or to a new batch if it does not fit. */
  add(cursor: RecordCursor, horizonMs: number): void {
    const { header } = cursor;
    const isAppendTime = (header.attributes & ATTRIBUTE.logAppendTime) !== 0;
    const attributes = header.attributes & (ATTRIBUTE.compressionMask | ATTRIBUTE.logAppendTime);
    const appendMs = isAppendTime ? header.maxTimestamp : -1;
    const shape = this.#shape;
    const fits =
      shape.attributes === attributes &&
      shape.appendMs === appendMs &&
      (horizonMs < 0 || shape.horizonMs === horizonMs) &&
      this.#position + (cursor.end - cursor.start) < this.#sizeBytesMax;
    if (!fits) this.#close();
    if (cursor.offset - this.#nextOffset > OFFSET_DELTA_MAX) this.coverTo(cursor.offset);
    if (this.#count === 0) this.#shape = { attributes, appendMs, horizonMs };
    this.#write(cursor, this.#nextOffset);
  }

  /**
   * Rewrites the `source` batch with only the records that `keeps` accepts, possibly none. The new batch has
   * the same offset range, producer and sequence numbers, from `baseOffset` on.
   */
  rebuild(
    source: RecordCursor,
    attributes: number,
    horizonMs: number,
    keeps: () => boolean,
    baseOffset = source.header.baseOffset,
  ): void {
    const { header } = source;
    this.coverTo(baseOffset);
    const isAppendTime = (attributes & ATTRIBUTE.logAppendTime) !== 0;
    this.#shape = { attributes, appendMs: isAppendTime ? header.maxTimestamp : -1, horizonMs };
    while (source.next()) if (keeps()) this.#write(source, baseOffset);
    const { producerId, producerEpoch, baseSequence: first } = header;
    const baseSequence = first < 0 ? first : addSequence(first, baseOffset - header.baseOffset);
    this.#finish(baseOffset, lastOffsetOf(header), { producerId, producerEpoch, baseSequence });
  }

  /** Emits the offsets `[from, to)` of a batch with erased records, which must all stay marked. It drops the producer. */
  addErased(source: RecordCursor, from: number, to: number): void {
    if (from >= to) return;
    const { attributes, maxTimestamp } = source.header;
    this.coverTo(from);
    const appendMs = (attributes & ATTRIBUTE.logAppendTime) === 0 ? -1 : maxTimestamp;
    this.#shape = { attributes: attributes & ~ATTRIBUTE.transactional, appendMs, horizonMs: -1 };
    while (source.next()) if (source.offset >= from && source.offset < to) this.#write(source, from);
    this.#finish(from, to - 1, NO_PRODUCER);
  }

  /** Emits a batch unchanged. */
  copy(batch: Uint8Array, indexed: IndexedBatch): void {
    this.coverTo(indexed.baseOffset);
    this.#onBatch(batch, indexed);
    this.#nextOffset = indexed.lastOffset + 1;
  }

  /** Closes the open batch and fills the remaining offsets up to `endOffset` with empty batches. */
  coverTo(endOffset: number): void {
    this.#close();
    while (this.#nextOffset < endOffset) {
      this.#shape = EMPTY;
      const lastOffset = Math.min(endOffset - 1, this.#nextOffset + OFFSET_DELTA_MAX);
      this.#finish(this.#nextOffset, lastOffset, NO_PRODUCER);
    }
  }

  /**
   * Emits the batch being built, with its offset range ending at its last record. Offsets removed after that
   * record are covered by the next batch. Otherwise a fetch from a removed offset would begin with a batch
   * that has only older records, which stalls some clients.
   */
  #close(): void {
    if (this.#count > 0) this.#finish(this.#nextOffset, this.#lastOffset, NO_PRODUCER);
  }

  #write(cursor: RecordCursor, baseOffset: number): void {
    const { offset, createTimestamp: timestamp, start, end, bytes: from } = cursor;
    const { horizonMs } = this.#shape;
    if (this.#count === 0) this.#baseTimestamp = horizonMs < 0 ? timestamp : horizonMs;
    if (this.#count === 0 || timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp;
    const timestampDelta = timestamp - this.#baseTimestamp;
    const offsetDelta = offset - baseOffset;
    const bodyBytes = 1 + varlongBytes(timestampDelta) + varintBytes(offsetDelta) + end - start;
    this.#reserve(this.#position + varintBytes(bodyBytes) + bodyBytes);
    const bytes = this.#bytes;
    let at = writeVarint(bytes, this.#position, bodyBytes);
    bytes[at++] = 0; // Record attributes are unused.
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, offsetDelta);
    if (end - start > SHORT_BYTES) bytes.set(from.subarray(start, end), at);
    else for (let i = start; i < end; i++) bytes[at + i - start] = from[i] as number;
    this.#position = at + end - start;
    this.#lastOffset = offset;
    this.#count++;
  }

  #reserve(end: number): void {
    if (end <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(end, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#position));
    this.#bytes = grown;
  }

  #finish(baseOffset: number, lastOffset: number, producer: ProducerStamp): void {
    const { attributes, appendMs, horizonMs } = this.#shape;
    const hasRecords = this.#count > 0;
    const maxTimestamp = hasRecords ? (appendMs < 0 ? this.#maxTimestamp : appendMs) : NO_TIME;
    const { batch, compression } = this.#compressed(attributes & ATTRIBUTE.compressionMask);
    const others = attributes & ~ATTRIBUTE.compressionMask;
    const flags = hasRecords ? others | (horizonMs < 0 ? 0 : ATTRIBUTE.deleteHorizon) : others;
    writeInt64(batch, FIELD.baseOffset, baseOffset);
    writeInt32(batch, FIELD.length, batch.length - FIELD.partitionLeaderEpoch);
    writeInt32(batch, FIELD.partitionLeaderEpoch, this.#epoch);
    batch[FIELD.magic] = RECORD_BATCH_MAGIC;
    writeInt16(batch, FIELD.attributes, flags | compression);
    writeInt32(batch, FIELD.lastOffsetDelta, lastOffset - baseOffset);
    writeInt64(batch, FIELD.baseTimestamp, hasRecords ? this.#baseTimestamp : NO_TIME);
    writeInt64(batch, FIELD.maxTimestamp, maxTimestamp);
    writeInt32(batch, FIELD.recordCount, this.#count);
    stampProducer(batch, 0, producer);
    this.#position = RECORD_BATCH_HEADER_BYTES;
    this.#count = 0;
    this.#nextOffset = lastOffset + 1;
    this.#onBatch(batch, { baseOffset, lastOffset, sizeBytes: batch.length, maxTimestamp });
  }

  /** Returns the open batch with its records compressed, unless compression would make it larger. */
  #compressed(compression: number): { readonly batch: Uint8Array; readonly compression: number } {
    const plain = this.#bytes.subarray(0, this.#position);
    const records = plain.subarray(RECORD_BATCH_HEADER_BYTES);
    if (compression === 0 || this.#count === 0) return { batch: plain.slice(), compression: 0 };
    const body = codecOf(compression).compress(records);
    if (body.length > records.length) return { batch: plain.slice(), compression: 0 };
    const batch = new Uint8Array(RECORD_BATCH_HEADER_BYTES + body.length);
    batch.set(body, RECORD_BATCH_HEADER_BYTES);
    return { batch, compression };
  }
}
