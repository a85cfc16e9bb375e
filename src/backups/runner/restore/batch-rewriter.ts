/**
 * Turns the batches of a backup into those of the restored log. Pure: no I/O.
 *
 * Records keep their offsets and timestamps. Batches lose their producer, so the restored log has no transactions
 * and cannot mistake a new batch for a retry. Empty batches cover the offsets of markers and omitted records,
 * as they do after compaction.
 */

import { addTo } from '../../../core/client/grouping.ts';
import { assert } from '../../../core/platform/assert.ts';
import { firstIndex } from '../../../core/platform/binary-search.ts';
import { writeInt16 } from '../../../core/protocol/bytes/bytes.ts';
import { fillerMarker, NO_PRODUCER } from '../../../core/protocol/records/filler.ts';
import {
  ATTRIBUTE,
  compressionOf,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  type RecordBatchHeader,
  readBatchHeader,
  splitBatches,
  stampProducer,
} from '../../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../../core/protocol/records/record-cursor.ts';
import { BatchPacker, isErased } from '../../../core/storage/log/compaction/batch-packer.ts';
import type { AbortedTransaction } from '../../../core/storage/log/producers/transactions.ts';

const REPACKED_BYTES_MAX = 64 * 1024;

/** The part of a partition's backup that is restored. Invariant: `startOffset <= plainEndOffset <= endOffset`. */
export interface Selection {
  readonly startOffset: number;
  readonly endOffset: number;
  /** Records outside transactions are omitted from this offset on. It may be inside a batch. */
  readonly plainEndOffset: number;
  /** Transactions that are omitted in addition to the aborted ones. */
  readonly omitted: readonly AbortedTransaction[];
}

/** A set of transactions in which a batch can be looked up. One producer's ranges must not overlap partly. */
export class TransactionRanges {
  readonly #byProducer = new Map<number, AbortedTransaction[]>();

  constructor(transactions: readonly AbortedTransaction[]) {
    for (const each of transactions.toSorted((a, b) => a.firstOffset - b.firstOffset))
      addTo(this.#byProducer, each.producerId, each);
  }

  /** True if the batch belongs to one of the transactions. */
  has({ producerId, baseOffset }: RecordBatchHeader): boolean {
    const ranges = this.#byProducer.get(producerId) ?? [];
    const range = ranges[firstIndex(ranges, ({ firstOffset }) => firstOffset > baseOffset) - 1];
    return range !== undefined && baseOffset <= range.lastOffset;
  }
}

/** Rewrites the batches of one partition. Its output is contiguous from `fromOffset`, the end of the new log. */
export class BatchRewriter {
  readonly #selection: Selection;
  readonly #omitted: TransactionRanges;
  /** Earlier offsets have been handled. Two backups of a compacted log can overlap within a batch. */
  #fromOffset: number;
  readonly #packer: BatchPacker;
  /** The end of the output so far. Invariant: each batch starts where the previous one ended. */
  #nextOffset: number;

  constructor(
    selection: Selection,
    fromOffset: number,
    onBatch: (batch: Uint8Array, endOffset: number) => void,
  ) {
    const { startOffset, plainEndOffset, endOffset } = selection;
    assert(
      startOffset <= plainEndOffset && plainEndOffset <= endOffset && fromOffset <= endOffset,
      'the offsets of a restore are in order',
      { startOffset, plainEndOffset, endOffset, fromOffset },
    );
    this.#selection = selection;
    this.#omitted = new TransactionRanges(selection.omitted);
    this.#fromOffset = Math.max(fromOffset, startOffset);
    this.#nextOffset = fromOffset;
    this.#packer = new BatchPacker(fromOffset, REPACKED_BYTES_MAX, (batch, { baseOffset, lastOffset }) => {
      assert(baseOffset === this.#nextOffset, 'the restored batches are contiguous');
      this.#nextOffset = lastOffset + 1;
      onBatch(batch, this.#nextOffset);
    });
  }

  /** Adds verified batches, and modifies them in place. Their compressors must be loaded. */
  add(batches: Uint8Array, aborted: TransactionRanges): void {
    for (let position = 0; position < batches.length;) {
      const header = readBatchHeader(batches, position);
      this.#addBatch(batches.subarray(position, position + header.sizeBytes), header, aborted);
      this.#fromOffset = Math.max(this.#fromOffset, lastOffsetOf(header) + 1);
      position += header.sizeBytes;
    }
  }

  /** Covers the remaining offsets, so that new records continue where the original log did. */
  end(): void {
    const lastOffset = this.#selection.endOffset - 1;
    this.#packer.coverTo(lastOffset);
    if (this.#nextOffset > lastOffset) return;
    // kafkajs would fetch a final empty batch in a tight loop, but it does advance past a marker.
    const marker = fillerMarker(lastOffset, -1);
    this.#packer.copy(marker, {
      baseOffset: lastOffset,
      lastOffset,
      sizeBytes: marker.length,
      maxTimestamp: 0,
    });
  }

  #addBatch(batch: Uint8Array, header: RecordBatchHeader, aborted: TransactionRanges): void {
    const { attributes, baseOffset, sizeBytes, maxTimestamp } = header;
    const lastOffset = lastOffsetOf(header);
    const isTransactional = (attributes & ATTRIBUTE.transactional) !== 0;
    const endOffset = isTransactional ? this.#selection.endOffset : this.#selection.plainEndOffset;
    const firstOffset = Math.max(baseOffset, this.#fromOffset);
    if (firstOffset > lastOffset || firstOffset >= endOffset) return;
    if ((attributes & ATTRIBUTE.control) !== 0 || (header.recordCount === 0 && !isErased(header))) return;
    if (isTransactional && (aborted.has(header) || this.#omitted.has(header))) return;
    if (isErased(header) && (baseOffset < firstOffset || lastOffset >= endOffset)) {
      this.#packer.addErased(
        new RecordCursor(batch, header),
        firstOffset,
        Math.min(lastOffset + 1, endOffset),
      );
      return;
    }
    if (baseOffset < this.#fromOffset || lastOffset >= endOffset) {
      this.#packer.coverTo(firstOffset);
      for (const cursor = new RecordCursor(batch, header); cursor.next();)
        if (cursor.offset >= firstOffset && cursor.offset < endOffset) this.#packer.add(cursor, -1);
      return;
    }
    if (header.producerId !== NO_PRODUCER.producerId) {
      writeInt16(batch, FIELD.attributes, attributes & ~ATTRIBUTE.transactional);
      stampProducer(batch, 0, NO_PRODUCER);
    }
    this.#packer.copy(batch, { baseOffset, lastOffset, sizeBytes, maxTimestamp });
  }
}

/** Replaces ASCII text in the records of uncompressed batches, in place, by text of the same length. */
export function replaceText(batches: Uint8Array, text: string, replacement: string): void {
  assert(text.length === replacement.length, 'a replacement does not change the size of a record');
  const encoder = new TextEncoder();
  const wanted = encoder.encode(text);
  for (const batch of splitBatches(batches)) {
    if (compressionOf(batch) !== 0) continue;
    for (let at = RECORD_BATCH_HEADER_BYTES; at < batch.length; at++)
      if (wanted.every((byte, i) => batch[at + i] === byte)) batch.set(encoder.encode(replacement), at);
    // Writing the same producer again updates the checksum.
    stampProducer(batch, 0, readBatchHeader(batch));
  }
}
