/** Walks a segment's file in large chunks, batch by batch, checking each. */

import { hasUnwrittenSector, isPadding, PADDING_MARK } from '../platform/disk/blocks.ts';
import type { RecordBatchHeader } from '../protocol/record-batch.ts';
import { type Corruption, findValidBatch, isCutShort, scanBatches } from './batch-scan.ts';
import { isUnreadable } from './file-helpers.ts';
import type { LogFiles } from './log-files.ts';

const CHUNK_BYTES = 2 ** 20;
/**
 * The bytes that are searched at once for a valid batch behind a broken one, and the size of the largest one
 * that is surely found.
 */
const SEARCH_BYTES = 16 * 2 ** 20;
const BATCH_BYTES_MAX = 16 * 2 ** 20;

export interface SegmentScan {
  /** The position where the valid batches end. */
  readonly position: number;
  readonly nextOffset: number;
}

/** The part of a segment to scan. */
export interface ScanStart {
  readonly position: number;
  readonly offset: number;
  readonly endPosition: number;
  readonly rewriteFrom?: number | undefined;
  /** So much is read at once, unless a batch is larger. */
  readonly chunkBytes?: number;
}

export interface ReadBatch {
  readonly header: RecordBatchHeader;
  readonly batch: Uint8Array;
}

/**
 * Visits the valid batches from `position` to at most `endPosition`, each with its bytes. Their offsets must
 * go on from `offset`. If a visitor returns `'stop'`, the walk ends with the present chunk.
 *
 * With `rewriteFrom`, everything from that offset on is written again, with the very bytes that were checked,
 * so that the next sync covers it: see `FailedSync`.
 */
export async function scanSegment(
  files: LogFiles,
  baseOffset: number,
  from: ScanStart,
  visit: (header: RecordBatchHeader, position: number, batch: Uint8Array) => unknown,
): Promise<SegmentScan> {
  let { position, offset } = from;
  const chunkBytesMin = from.chunkBytes ?? CHUNK_BYTES;
  let chunkBytes = chunkBytesMin;
  for (;;) {
    const remaining = from.endPosition - position;
    const bytes = await readOrNothing(files, baseOffset, position, Math.min(chunkBytes, remaining));
    const start = position;
    let isStopped = false;
    const scan = scanBatches(bytes, offset, (header, at) => {
      const batch = bytes.subarray(at, at + header.sizeBytes);
      if (visit(header, start + at, batch) === 'stop') isStopped = true;
    });
    if (scan.nextOffset > (from.rewriteFrom ?? Number.POSITIVE_INFINITY))
      await files.write(baseOffset, position, [bytes.subarray(0, scan.consumedBytes)], 'unsynced');
    position += scan.consumedBytes;
    offset = scan.nextOffset;
    const isOver = scan.stop === 'broken' || scan.neededBytes > from.endPosition - position;
    if (isStopped || isOver || bytes.length < Math.min(chunkBytes, remaining))
      return { position, nextOffset: offset };
    chunkBytes = Math.max(chunkBytesMin, scan.neededBytes);
  }
}

/** Reads part of a segment. An unreadable sector is damage like any other, and ends the valid part there. */
async function readOrNothing(
  files: LogFiles,
  baseOffset: number,
  position: number,
  length: number,
): Promise<Uint8Array> {
  try {
    return await files.read(baseOffset, position, length);
  } catch (error) {
    if (isUnreadable(error)) return new Uint8Array(0);
    throw error;
  }
}

/**
 * Examines what lies behind the valid batches of a segment. `validAt` is the position of the next valid
 * batch; -1 if there is none.
 */
export async function inspectCorruption(
  files: LogFiles,
  baseOffset: number,
  at: { readonly position: number; readonly offset: number; readonly endPosition: number },
): Promise<
  Pick<Corruption, 'validBehind' | 'unwrittenSector' | 'isCutShort' | 'isPadding'> & { validAt: number }
> {
  let unwrittenSector = false;
  let cutShort = at.position >= at.endPosition;
  let padding = false;
  for (let position = at.position; position < at.endPosition; position += SEARCH_BYTES) {
    const length = Math.min(SEARCH_BYTES + BATCH_BYTES_MAX, at.endPosition - position);
    const bytes = await files.read(baseOffset, position, length);
    if (position === at.position && position + length === at.endPosition) {
      cutShort = isCutShort(bytes, at.offset);
      padding = isPadding(bytes, position);
    }
    // Where a direct write went over padding, a sector that it missed still has that.
    if (position === at.position && bytes[0] === PADDING_MARK) bytes[0] = 0;
    const next = findValidBatch(bytes, position === at.position ? 1 : 0, at.offset);
    unwrittenSector ||= hasUnwrittenSector(next < 0 ? bytes : bytes.subarray(0, next), position);
    if (next >= 0)
      return {
        validBehind: true,
        validAt: position + next,
        unwrittenSector,
        isCutShort: cutShort,
        isPadding: false,
      };
  }
  return { validBehind: false, validAt: -1, unwrittenSector, isCutShort: cutShort, isPadding: padding };
}
