/**
 * The rules of crash recovery, without I/O: where the valid batches of a log end, and whether the bytes after
 * them are a torn tail or corruption. A torn tail is left by a write that never completed, so its records
 * were never acknowledged.
 */

import { crc32c } from '../../../protocol/bytes/crc32c.ts';
import {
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
  const MAGIC_AT = 16;
  for (let at = position; at + RECORD_BATCH_HEADER_BYTES <= bytes.length; at++) {
    if (bytes[at + MAGIC_AT] !== RECORD_BATCH_MAGIC) continue;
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
 * that batch to the end of the file. If the checksum matches the available bytes, the batch is complete and
 * its length field is corrupt, so the result is false.
 */
export function isIncomplete(bytes: Uint8Array, offset: number): boolean {
  const MAGIC_AT = 16;
  const CRC_AT = 17;
  const CRC_FROM = 21;
  if (bytes.length < RECORD_BATCH_HEADER_BYTES) return true;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const sizeBytes = LENGTH_END + view.getInt32(LENGTH_END - 4);
  // An interrupted write leaves the start of the batch intact. A wrong base offset or magic byte therefore
  // means that the batch is corrupt, not merely incomplete.
  if (view.getBigInt64(0) !== BigInt(offset) || bytes[MAGIC_AT] !== RECORD_BATCH_MAGIC) return false;
  return sizeBytes > bytes.length && crc32c(bytes, CRC_FROM, bytes.length) !== view.getUint32(CRC_AT);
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
  /** True if the invalid region contains a disk sector that was never written. */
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
  if (!corruption.validAfter && corruption.pageCacheLost) {
    // After a machine restart, invalid bytes at the very end are treated as an interrupted write. Truncating
    // them is safe even if that guess is wrong, because such a replica must catch up before it rejoins the
    // ISR (KIP-966).
    return { verdict: 'torn', reason: 'nothing valid follows' };
  }
  if (!corruption.validAfter && corruption.isIncomplete)
    return { verdict: 'torn', reason: 'the last write is incomplete' };
  if (corruption.pageCacheLost && corruption.flush === 'os') {
    // With `flush=os`, unsynced writes can reach the disk in any order. Truncating is safe, because a replica
    // that lost its page cache is not eligible for leadership (KIP-966).
    return { verdict: 'torn', reason: 'flush=os, and the page cache was lost' };
  }
  if (corruption.pageCacheLost && corruption.unwrittenSector) {
    // A multi-batch write was interrupted. Its fsync never returned, so none of its batches was acknowledged.
    return { verdict: 'torn', reason: 'a sector of the last write is missing' };
  }
  // No interrupted write explains the invalid bytes, so they are corruption. Killing a process can only
  // shorten its last write; it cannot change the bytes that were written.
  const reason = corruption.validAfter
    ? 'a valid batch follows the invalid one'
    : 'the last batch is complete but invalid';
  return { verdict: 'corrupt', reason };
}
