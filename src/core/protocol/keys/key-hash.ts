import { crc32c } from '../bytes/crc32c.ts';

/**
 * Identifies a record's key in a share group by 53 bits: its CRC-32C and the top of its FNV-1a. With the CRC alone,
 * two of 10,000 tenants would share their limits in one queue of a hundred. The result is stored, so it must not change.
 */
export function keyHashOf(bytes: Uint8Array, start = 0, end = bytes.length): number {
  let fnv = 0x811c9dc5;
  for (let at = start; at < end; at++) fnv = Math.imul(fnv ^ (bytes[at] as number), 0x01000193);
  return (fnv >>> 11) * 2 ** 32 + (crc32c(bytes, start, end) >>> 0);
}
