/** Reads a segment file in large chunks and validates each batch. */

import {
  BLOCK_BYTES,
  type Hole,
  holesIn,
  isPadding,
  PADDING_MARK,
  SECTOR_BYTES,
} from '../../../platform/disk/blocks.ts';
import type { RecordBatchHeader } from '../../../protocol/records/record-batch.ts';
import { isUnreadable } from '../files/file-helpers.ts';
import type { LogFiles } from '../files/log-files.ts';
import {
  type Corruption,
  findValidBatch,
  hasUnwrittenSector,
  isIncomplete,
  scanBatches,
} from '../recovery/batch-scan.ts';

const CHUNK_BYTES = 2 ** 20;
/**
 * The window size of the search for a valid batch after a corrupt one. Windows overlap by `BATCH_BYTES_MAX`,
 * so any batch up to that size is found.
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
  /** The number of bytes per disk read. The scan reads more when a single batch is larger. */
  readonly chunkBytes?: number;
}

export interface ReadBatch {
  readonly header: RecordBatchHeader;
  readonly batch: Uint8Array;
}

/**
 * Visits the valid batches between `position` and `endPosition`. Their offsets must be contiguous from
 * `offset`. If the visitor returns `'stop'`, the scan ends after the current chunk.
 *
 * If `rewriteFrom` is set, the validated bytes from that offset on are written back, so that the next fsync
 * covers them (see `FailedSync`).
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

/**
 * Reads part of a segment. Returns no bytes for an unreadable sector, so that the scan treats it as
 * corruption.
 */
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
 * Examines the bytes after the valid batches of a segment. `validAt` is the position of the next valid batch,
 * or -1.
 */
export async function inspectCorruption(
  files: Pick<LogFiles, 'read'>,
  baseOffset: number,
  at: { readonly position: number; readonly offset: number; readonly endPosition: number },
): Promise<
  Pick<Corruption, 'validAfter' | 'unwrittenSector' | 'isIncomplete' | 'isPadding'> & { validAt: number }
> {
  let unwrittenSector = false;
  let incomplete = at.position >= at.endPosition;
  let padding = false;
  for (let position = at.position; position < at.endPosition; position += SEARCH_BYTES) {
    const length = Math.min(SEARCH_BYTES + BATCH_BYTES_MAX, at.endPosition - position);
    const bytes = await files.read(baseOffset, position, length);
    if (position === at.position && position + length === at.endPosition) {
      incomplete = isIncomplete(bytes, at.offset);
      padding = isPadding(bytes, position);
    }
    if (position === at.position)
      unwrittenSector = hasUnwrittenSector(bytes, holesOfSegment(bytes, position), at.offset);
    const next = findValidBatch(bytes, position === at.position ? 1 : 0, at.offset);
    if (next >= 0)
      return {
        validAfter: true,
        validAt: position + next,
        unwrittenSector,
        isIncomplete: incomplete,
        isPadding: false,
      };
  }
  return { validAfter: false, validAt: -1, unwrittenSector, isIncomplete: incomplete, isPadding: padding };
}

/**
 * Returns the holes in the end of a segment. Where an interrupted write has not replaced the padding of the previous
 * direct write, that padding is a hole too.
 */
function holesOfSegment(bytes: Uint8Array, position: number): Hole[] {
  const holes = holesIn(bytes, position);
  if (bytes[0] === PADDING_MARK) {
    const firstSector = Uint8Array.of(0, ...bytes.subarray(1, SECTOR_BYTES - (position % SECTOR_BYTES)));
    holes.push(...holesIn(firstSector, position));
  }
  const zerosFrom = bytes.findLastIndex((byte) => byte !== 0) + 1;
  if ((position + bytes.length) % BLOCK_BYTES === 0 && zerosFrom < bytes.length)
    holes.push({ start: zerosFrom, end: bytes.length });
  return holes;
}
