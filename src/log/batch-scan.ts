/**
 * Decides, without I/O, how a log is read back after a crash: how far its batches are valid, and whether what
 * follows them is a torn tail or corruption. A torn tail comes from a write that never completed, so nobody
 * was promised its records.
 */

import { crc32c } from '../protocol/crc32c.ts';
import {
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  verifyBatch,
} from '../protocol/record-batch.ts';

/** The bytes of the base offset and of the length field itself, which the length does not count. */
const LENGTH_END = 12;

export interface ScanResult {
  /** Bytes of valid batches from the start. */
  readonly consumedBytes: number;
  readonly nextOffset: number;
  /** `more`: the next batch is not complete here and needs `neededBytes`. `broken`: it is wrong. */
  readonly stop: 'more' | 'broken';
  readonly neededBytes: number;
  /** Says what is wrong with a broken batch; empty otherwise. */
  readonly problem: string;
}

/** Visits the valid batches at the start of `bytes`. Their offsets must go on from `expectedOffset`. */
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
    if (baseOffset !== offset) return broken(`a batch of offset ${baseOffset} where ${offset} is due`);
    if (magic !== RECORD_BATCH_MAGIC) return broken(`record format ${magic} is not supported`);
    if (sizeBytes > bytes.length - position) return more(sizeBytes);
    return { header: verifyBatch(bytes, position) };
  } catch (error) {
    if (error instanceof RecordBatchError) return broken(error.message);
    throw error;
  }
}

/**
 * Returns the position of the first batch at or after `position` that is whole, valid and of a later offset
 * than `brokenOffset`; -1 if there is none. It tries every byte, since a broken length does not tell where
 * the next batch begins.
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
 * Returns whether the file ends within the batch of `offset`, which begins at the start of `bytes`. `bytes`
 * must reach to the end of the file. A length that is too large may itself be the damage: then the checksum
 * fits the bytes that are there, and the batch was not cut short.
 */
export function isCutShort(bytes: Uint8Array, offset: number): boolean {
  const MAGIC_AT = 16;
  const CRC_AT = 17;
  const CRC_FROM = 21;
  if (bytes.length < RECORD_BATCH_HEADER_BYTES) return true;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const sizeBytes = LENGTH_END + view.getInt32(LENGTH_END - 4);
  // A write that was cut short still has its beginning intact.
  if (view.getBigInt64(0) !== BigInt(offset) || bytes[MAGIC_AT] !== RECORD_BATCH_MAGIC) return false;
  return sizeBytes > bytes.length && crc32c(bytes, CRC_FROM, bytes.length) !== view.getUint32(CRC_AT);
}

/** Describes the place where the valid batches end although the log goes on. */
export interface Corruption {
  readonly offset: number;
  readonly recoveryPoint: number;
  /** A valid batch of a later offset follows, in this segment or a later one. */
  readonly validBehind: boolean;
  /** The file ends within the batch. */
  readonly isCutShort: boolean;
  /** The rest of the file is what a direct write leaves behind its last batch. */
  readonly isPadding: boolean;
  /** A sector of the broken part was never written. */
  readonly unwrittenSector: boolean;
  /** The machine lost power since the log was open, so that unsynced writes may be there in part. */
  readonly pageCacheLost: boolean;
  readonly flush: 'sync' | 'os';
}

export interface Verdict {
  readonly verdict: 'padding' | 'torn' | 'corrupt';
  readonly reason: string;
}

/** The first case that fits wins. Protocol-aware recovery (FAST'18) tells why guessing `torn` loses data. */
export function classifyCorruption(damage: Corruption): Verdict {
  if (damage.offset < damage.recoveryPoint) {
    return { verdict: 'corrupt', reason: 'below the synced checkpoint' };
  }
  if (!damage.validBehind && damage.isPadding)
    return { verdict: 'padding', reason: 'it fills the last block' };
  if (!damage.validBehind && damage.pageCacheLost) {
    // A replica that lost its page cache proves nothing by what it still has: it enters the ISR by catching
    // up (KIP-966).
    return { verdict: 'torn', reason: 'nothing valid follows' };
  }
  if (!damage.validBehind && damage.isCutShort)
    return { verdict: 'torn', reason: 'the last write was cut short' };
  if (damage.pageCacheLost && damage.flush === 'os') {
    // Many writes may be unsynced at once and reach the disk in any order. Such a replica is not trusted to
    // lead (KIP-966).
    return { verdict: 'torn', reason: 'unsynced by config, lost with the page cache' };
  }
  if (damage.pageCacheLost && damage.unwrittenSector) {
    // One write of several batches was interrupted. Its sync never returned, so nobody was promised any.
    return { verdict: 'torn', reason: 'a sector of the last write is missing' };
  }
  // A killed process leaves the beginning of its last write, never different content.
  const reason = damage.validBehind
    ? 'a valid batch follows the broken one'
    : 'the last batch is wrong, and whole';
  return { verdict: 'corrupt', reason };
}
