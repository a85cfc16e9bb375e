/**
 * Tells bit rot from a torn write in checksummed data that has holes: sectors of zeros, which are either unwritten or
 * part of the data. CRC-32C is linear, so the difference between the stored and the computed checksum shows which single
 * byte would have to change. An unwritten sector leaves a random difference, which rarely points at a byte.
 */

import { type Hole, hasHole } from '../../platform/disk/blocks.ts';
import { readUint32 } from './bytes.ts';
import { crc32c } from './crc32c.ts';

/** The polynomial of CRC-32C, bits reversed. */
const POLYNOMIAL = 0x82f63b78;
const CRC_BYTES = 4;
/** Up to these sizes, a changed byte or bit explains the checksum of at most 1 in 500 torn writes by chance. */
const BYTE_SEARCH_BYTES_MAX = 32 * 2 ** 10;
const BIT_SEARCH_BYTES_MAX = 2 ** 20;
/** Valid data often ends in a few zeros, so smaller holes are more likely part of the data than unwritten. */
const LIKELY_UNWRITTEN_BYTES_MIN = 16;

/**
 * Returns whether unwritten sectors are the likely reason why the checksum at `crcAt` does not match the bytes from
 * there to `end`. That requires a hole, and that no changed byte outside the holes explains the checksum.
 */
export function isChecksumTorn(
  bytes: Uint8Array,
  crcAt: number,
  end: number,
  holes: readonly Hole[],
): boolean {
  const inside = holes.filter((hole) => hole.start < end && hole.end > crcAt);
  if (inside.length === 0) return false;
  const changes = changedBytes(bytes, crcAt, end);
  if (changes.some(({ at }) => hasHole(inside, at, at + 1))) return true;
  const sizeBytes = end - crcAt;
  const areHolesSmall = inside.every((hole) => hole.end - hole.start < LIKELY_UNWRITTEN_BYTES_MIN);
  const isCredible = (mask: number) =>
    areHolesSmall || sizeBytes <= ((mask & (mask - 1)) === 0 ? BIT_SEARCH_BYTES_MAX : BYTE_SEARCH_BYTES_MAX);
  return !changes.some(({ mask }) => isCredible(mask));
}

/** Returns each change of a single byte that would make the checksum match. */
function changedBytes(bytes: Uint8Array, crcAt: number, end: number): { at: number; mask: number }[] {
  const changes = [];
  let difference = crc32c(bytes, crcAt + CRC_BYTES, end) ^ readUint32(bytes, crcAt);
  for (let i = 0; i < CRC_BYTES; i++) {
    const shift = 8 * (CRC_BYTES - 1 - i);
    if ((difference & ~(0xff << shift)) === 0) changes.push({ at: crcAt + i, mask: difference >>> shift });
  }
  // Run the CRC register backwards. At the changed byte, it holds nothing but the flipped bits.
  for (let at = end - 1; at >= crcAt + CRC_BYTES; at--) {
    for (let bit = 0; bit < 8; bit++)
      difference = difference < 0 ? ((difference ^ POLYNOMIAL) << 1) | 1 : difference << 1;
    if (difference >>> 8 === 0) changes.push({ at, mask: difference });
  }
  return changes;
}
