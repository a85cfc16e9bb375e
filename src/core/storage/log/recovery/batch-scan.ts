/**
 * The rules of crash recovery, without I/O: where the valid batches of a log end, and whether the bytes after
 * them are a torn tail or corruption. A torn tail is left by a write that never completed, so its records
 * were never acknowledged.
 */

import { type Hole, hasHole } from '../../../platform/disk/blocks.ts';
import { readInt32, readUint32, writeInt64 } from '../../../protocol/bytes/bytes.ts';
import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import { isChecksumTorn } from '../../../protocol/bytes/torn-checksum.ts';
import {
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';

/** Size of the base offset and length fields, which a batch's length field does not include. */
const LENGTH_END = 12;

export interface ScanResult {
  /** Total size of the valid batches at the start of the buffer. */
  readonly consumedBytes: number;
  readonly nextOffset: number;
  /**
   * Why the scan stopped. `more`: the next batch is incomplete and needs `neededBytes`. `broken`: it is
   * invalid.
   */
  readonly stop: 'more' | 'broken';
  readonly neededBytes: number;
  /** The reason why the batch is invalid. Empty unless `stop` is `broken`. */
  readonly problem: string;
}

/** Visits the valid batches at the start of `bytes`. Their offsets must be contiguous from `expectedOffset`. */
export function scanBatches(
  bytes: Uint8Array,
  expectedOffset: number,
  visit: (header: RecordBatchHeader, position: number) => void,
): ScanResult {
  let position = 0;
  let nextOffset = expectedOffset;
  for (;;) {
    const step = checkBatch(bytes, position, nextOffset);
    if (step.header === undefined) return { consumedBytes: position, nextOffset, ...step };
    visit(step.header, position);
    position += step.header.sizeBytes;
    nextOffset = lastOffsetOf(step.header) + 1;
  }
}

function checkBatch(
  bytes: Uint8Array,
  position: number,
  offset: number,
):
  | { readonly header: RecordBatchHeader }
  | ({ readonly header?: never } & Pick<ScanResult, 'stop' | 'neededBytes' | 'problem'>) {
  const more = (neededBytes: number) => ({ stop: 'more', neededBytes, problem: '' }) as const;
  const broken = (problem: string) => ({ stop: 'broken', neededBytes: 0, problem }) as const;
  if (bytes.length - position < RECORD_BATCH_HEADER_BYTES) return more(RECORD_BATCH_HEADER_BYTES);
  try {
    const { baseOffset, sizeBytes, magic } = readBatchHeader(bytes, position);
    if (baseOffset !== offset)
      return broken(`found a batch at offset ${baseOffset}, expected offset ${offset}`);
    if (magic !== RECORD_BATCH_MAGIC) return broken(`record format ${magic} is not supported`);
    if (sizeBytes > bytes.length - position) return more(sizeBytes);
    return { header: verifyBatch(bytes, position) };
  } catch (error) {
    if (error instanceof RecordBatchError) return broken(error.message);
    throw error;
  }
}

/**
 * Returns the position of the first complete, valid batch at or after `position` whose offset is greater than
 * `brokenOffset`, or -1. Every byte position is tried, because the length field of a corrupt batch cannot be
 * trusted.
 */
export function findValidBatch(bytes: Uint8Array, position: number, brokenOffset: number): number {
  for (let at = position; at + RECORD_BATCH_HEADER_BYTES <= bytes.length; at++) {
    if (bytes[at + FIELD.magic] !== RECORD_BATCH_MAGIC) continue;
    try {
      const header = readBatchHeader(bytes, at);
      if (header.baseOffset <= brokenOffset || header.sizeBytes > bytes.length - at) continue;
      verifyBatch(bytes, at);
      return at;
    } catch (error) {
      if (!(error instanceof RecordBatchError)) throw error;
    }
  }
  return -1;
}

/**
 * Returns whether the file ends in the middle of the batch at `offset`. `bytes` must run from the start of
 * that batch to the end of the file.
 */
export function isIncomplete(bytes: Uint8Array, offset: number): boolean {
  if (bytes.length < RECORD_BATCH_HEADER_BYTES) return true;
  // An interrupted write leaves the start of the batch intact. A wrong base offset or magic byte therefore
  // means that the batch is corrupt, not merely incomplete.
  if (wrongOffsetBytes(bytes, offset).length > 0 || bytes[FIELD.magic] !== RECORD_BATCH_MAGIC) return false;
  return LENGTH_END + readInt32(bytes, FIELD.length) > bytes.length && !hasCorruptLength(bytes);
}

/**
 * Returns whether unwritten sectors explain why the batch at the start of `bytes` is invalid. Its own zeros are no
 * evidence: a batch begins with zeros, and most end with one. `offset` is its expected base offset, if that is known.
 */
export function hasUnwrittenSector(bytes: Uint8Array, holes: readonly Hole[], offset?: number): boolean {
  if (bytes.length < RECORD_BATCH_HEADER_BYTES) return false;
  // A hole here has cleared the whole base offset or the magic byte.
  if (hasHole(holes, FIELD.length - 1, FIELD.magic + 1)) return true;
  const wrong = offset === undefined ? [] : wrongOffsetBytes(bytes, offset);
  if (wrong.length > 0) return wrong.every((at) => hasHole(holes, at, at + 1));
  const sizeBytes = LENGTH_END + readInt32(bytes, FIELD.length);
  const isWhole = sizeBytes >= RECORD_BATCH_HEADER_BYTES && sizeBytes <= bytes.length;
  if (!isWhole || bytes[FIELD.magic] !== RECORD_BATCH_MAGIC || hasCorruptLength(bytes)) return false;
  return isChecksumTorn(bytes, FIELD.crc, sizeBytes, holes);
}

/** Returns the positions at which a batch's base offset differs from `offset`. */
function wrongOffsetBytes(bytes: Uint8Array, offset: number): number[] {
  const expected = new Uint8Array(FIELD.length);
  writeInt64(expected, 0, offset);
  return [...expected.keys()].filter((at) => bytes[at] !== expected[at]);
}

/**
 * Returns whether a batch is complete although its length field, which the checksum omits, says otherwise. The checksum
 * then matches at the end of `bytes`, or at a length that differs from the field in one byte.
 */
function hasCorruptLength(bytes: Uint8Array): boolean {
  const length = readInt32(bytes, FIELD.length);
  const ends = [bytes.length];
  for (let shift = 0; shift < 32; shift += 8)
    for (let mask = 1; mask <= 0xff; mask++) {
      const end = LENGTH_END + (length ^ (mask << shift));
      if (end >= RECORD_BATCH_HEADER_BYTES && end < bytes.length) ends.push(end);
    }
  let crc = 0;
  let position: number = FIELD.attributes;
  for (const end of Uint32Array.from(ends).sort()) {
    crc = crc32c(bytes, position, end, crc);
    position = end;
    if (crc === readUint32(bytes, FIELD.crc)) return true;
  }
  return false;
}

/** Describes the point where the valid batches end before the expected end of the log. */
export interface Corruption {
  readonly offset: number;
  readonly recoveryPoint: number;
  /** True if a valid batch with a later offset follows the invalid bytes, in the same segment or a later one. */
  readonly validAfter: boolean;
  /** True if the segment file ends in the middle of the invalid batch. */
  readonly isIncomplete: boolean;
  /** True if the rest of the file is the padding that a direct (`O_DIRECT`) write adds after its last batch. */
  readonly isPadding: boolean;
  /** True if a disk sector that was never written explains why the batch is invalid. */
  readonly unwrittenSector: boolean;
  /**
   * True if the machine has restarted since the log was last open, so unsynced writes may be only partly on
   * disk.
   */
  readonly pageCacheLost: boolean;
  readonly flush: 'sync' | 'os';
}

export interface Verdict {
  readonly verdict: 'padding' | 'torn' | 'corrupt';
  readonly reason: string;
}

/**
 * Classifies invalid bytes as padding, a torn tail or corruption. The first matching rule applies. See
 * "Protocol-Aware Recovery" (FAST'18) for why assuming a torn tail loses data.
 */
export function classifyCorruption(corruption: Corruption): Verdict {
  if (corruption.offset < corruption.recoveryPoint) {
    return { verdict: 'corrupt', reason: 'below the synced checkpoint' };
  }
  if (!corruption.validAfter && corruption.isPadding)
    return { verdict: 'padding', reason: 'it fills the last block' };
  if (!corruption.validAfter && corruption.isIncomplete)
    return { verdict: 'torn', reason: 'the last write is incomplete' };
  if (corruption.pageCacheLost && corruption.flush === 'os') {
    // With `flush=os`, unsynced writes can reach the disk in any order. Truncating is safe, because a replica
    // that lost its page cache is not eligible for leadership (KIP-966).
    return { verdict: 'torn', reason: 'flush=os, and the page cache was lost' };
  }
  if (corruption.pageCacheLost && corruption.unwrittenSector) {
    // The write was interrupted. Its fsync never returned, so none of its batches was acknowledged.
    return { verdict: 'torn', reason: 'a sector of the last write is missing' };
  }
  // No interrupted write explains the invalid bytes, so they are corruption. Killing a process can only
  // shorten its last write, and a power loss can also leave sectors unwritten. Neither changes a written byte.
  const reason = corruption.validAfter
    ? 'a valid batch follows the invalid one'
    : 'the last batch is complete but invalid';
  return { verdict: 'corrupt', reason };
}
