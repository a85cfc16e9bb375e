/** Reads the batches of one partition from one or two backups, and skips corrupt ones if it may. */

import { readInt64 } from '../../../core/protocol/bytes/bytes.ts';
import { hasCompressor, loadCompressor } from '../../../core/protocol/codecs/compression.ts';
import {
  ATTRIBUTE,
  compressionsIn,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  readBatchHeader,
  splitBatches,
} from '../../../core/protocol/records/record-batch.ts';
import { readMarker } from '../../../core/protocol/records/transaction-marker.ts';
import type { AbortedTransaction } from '../../../core/storage/log/producers/transactions.ts';
import { scanBatches } from '../../../core/storage/log/recovery/batch-scan.ts';
import { decodeFooter, type SegmentFooter } from '../../../core/storage/log/segment-object/footer.ts';
import { readFooter, readSegmentObject } from '../../../core/storage/log/segment-object/reader.ts';
import {
  isStoreError,
  type ObjectStoreError,
  type ReadableObjectStore,
} from '../../../core/storage/object-store/object-store.ts';
import { abortedIn, type OffsetRange, type PartitionBackup, type SegmentBackup } from '../manifest.ts';
import { TransactionRanges } from './batch-rewriter.ts';

/** The offsets of a partition that are read from one backup. Its end is a batch boundary of that backup. */
export interface BackupRange extends OffsetRange {
  readonly backup: PartitionBackup;
}

/** Valid batches, which the caller may modify. */
export interface ReadBatches {
  readonly batches: Uint8Array;
  readonly aborted: TransactionRanges;
}

interface ReaderOptions {
  readonly store: ReadableObjectStore;
  readonly signal: AbortSignal | undefined;
  /** Receives the offsets that cannot be read. It throws the error to stop the read. */
  onGap(gap: OffsetRange, error: ObjectStoreError): void;
}

/** Returns the segments that hold the offsets of a range. */
export const segmentsIn = ({ backup, baseOffset, endOffset }: BackupRange): SegmentBackup[] =>
  backup.segments.filter((segment) => segment.endOffset > baseOffset && segment.baseOffset < endOffset);

/** Yields the batches that overlap a range, in order and with their codecs loaded. */
export async function* readBackupRange(
  range: BackupRange,
  options: ReaderOptions,
): AsyncGenerator<ReadBatches> {
  const onGap: ReaderOptions['onGap'] = (gap, error) => {
    const baseOffset = Math.max(gap.baseOffset, range.baseOffset);
    const endOffset = Math.min(gap.endOffset, range.endOffset);
    // A corrupt footer or leader epoch loses no record, and so leaves no gap.
    if (baseOffset < endOffset) options.onGap({ baseOffset, endOffset }, error);
  };
  for (const segment of segmentsIn(range))
    for await (const { batches: whole, aborted } of readSegment(range, segment, { ...options, onGap })) {
      const isInside = segment.baseOffset >= range.baseOffset && segment.endOffset <= range.endOffset;
      const batches = isInside ? whole : overlapping(whole, range);
      for (const id of compressionsIn(batches)) if (!hasCompressor(id)) await loadCompressor(id);
      if (batches.length > 0) yield { batches, aborted };
    }
}

const isMissingOrCorrupt = (error: unknown): error is ObjectStoreError =>
  isStoreError(error, 'corrupt') || isStoreError(error, 'not-found');

async function* readSegment(
  range: BackupRange,
  segment: SegmentBackup,
  options: ReaderOptions,
): AsyncGenerator<ReadBatches> {
  const { store, signal, onGap } = options;
  let footer: SegmentFooter;
  try {
    footer = await readFooter(store, segment, { signal });
  } catch (error) {
    if (!isMissingOrCorrupt(error)) throw error;
    return yield* readWithoutFooter(range.backup, segment, error, options);
  }
  const aborted = new TransactionRanges(abortedIn(range.backup, footer.aborted));
  const blocks = footer.blocks.filter(
    (block) => block.endOffset > range.baseOffset && block.baseOffset < range.endOffset,
  );
  for (let next = 0; next < blocks.length;) {
    try {
      const rest = { ...footer, blocks: blocks.slice(next) };
      for await (const batches of readSegmentObject(store, segment, { footer: rest, signal })) {
        next++;
        yield { batches, aborted };
      }
    } catch (error) {
      const block = blocks[next++];
      if (!block || !isStoreError(error, 'corrupt')) throw error;
      const bytes = { position: block.position, length: block.sizeBytes };
      for (const part of salvage(await store.get(segment.name, { range: bytes, signal }), block))
        if (part instanceof Uint8Array) yield { batches: part, aborted };
        else onGap(part, error);
    }
  }
}

/**
 * Salvages an object whose footer is unreadable. The markers then decide which transactions were aborted, so the
 * batches are used only up to the first transaction whose outcome is unknown.
 */
async function* readWithoutFooter(
  backup: PartitionBackup,
  segment: SegmentBackup,
  error: ObjectStoreError,
  { store, signal, onGap }: ReaderOptions,
): AsyncGenerator<ReadBatches> {
  const bytes = await store.get(segment.name, { signal }).catch((cause: unknown) => {
    if (!isMissingOrCorrupt(cause)) throw cause;
    return new Uint8Array(0);
  });
  // An object with a valid footer that the manifest does not describe was replaced, so its batches are foreign.
  if (hasValidFooter(segment.name, bytes)) return onGap(segment, error);
  const { consumedBytes, nextOffset } = scanBatches(bytes, segment.baseOffset, () => {});
  const batches = bytes.subarray(0, consumedBytes);
  const open = new Map<number, number>();
  const aborted: AbortedTransaction[] = [];
  for (const batch of splitBatches(batches)) {
    const { attributes, producerId, baseOffset } = readBatchHeader(batch);
    if ((attributes & ATTRIBUTE.transactional) === 0) continue;
    const firstOffset = open.get(producerId) ?? baseOffset;
    if ((attributes & ATTRIBUTE.control) === 0) open.set(producerId, firstOffset);
    else if (open.delete(producerId) && !readMarker(batch)?.isCommit)
      aborted.push({ producerId, firstOffset, lastOffset: baseOffset });
  }
  const unknown = nextOffset === backup.endOffset ? [] : open.values();
  const endOffset = Math.min(nextOffset, segment.endOffset, ...unknown);
  yield {
    batches: overlapping(batches, { baseOffset: segment.baseOffset, endOffset }),
    aborted: new TransactionRanges(abortedIn(backup, aborted)),
  };
  onGap({ baseOffset: endOffset, endOffset: segment.endOffset }, error);
}

function hasValidFooter(name: string, bytes: Uint8Array): boolean {
  try {
    return decodeFooter(name, bytes).dataBytes < bytes.length;
  } catch {
    return false;
  }
}

/** Splits a corrupt block into the valid batches at its start, a gap, and the valid batches at its end. */
function* salvage(bytes: Uint8Array, block: OffsetRange): Generator<Uint8Array | OffsetRange> {
  const head = scanBatches(bytes, block.baseOffset, () => {});
  yield bytes.subarray(0, head.consumedBytes);
  for (let at = head.consumedBytes + 1; at + RECORD_BATCH_HEADER_BYTES <= bytes.length; at++) {
    if (bytes[at + FIELD.magic] !== RECORD_BATCH_MAGIC) continue;
    const baseOffset = readInt64(bytes, at);
    if (!(baseOffset > head.nextOffset && baseOffset < block.endOffset)) continue;
    // No checksum covers a base offset, but only the true one leads to the end offset of the block.
    const tail = scanBatches(bytes.subarray(at), baseOffset, () => {});
    if (at + tail.consumedBytes !== bytes.length || tail.nextOffset !== block.endOffset) continue;
    yield { baseOffset: head.nextOffset, endOffset: baseOffset };
    return yield bytes.subarray(at);
  }
  yield { baseOffset: head.nextOffset, endOffset: block.endOffset };
}

/** Returns the batches that overlap the offsets. */
function overlapping(batches: Uint8Array, { baseOffset, endOffset }: OffsetRange): Uint8Array {
  let [start, end] = [0, 0];
  while (end < batches.length) {
    const header = readBatchHeader(batches, end);
    if (header.baseOffset >= endOffset) break;
    end += header.sizeBytes;
    if (lastOffsetOf(header) < baseOffset) start = end;
  }
  return batches.subarray(start, end);
}
