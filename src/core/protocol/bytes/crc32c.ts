/**
 * CRC-32C (Castagnoli), the checksum of record batches. It is computed in JavaScript with slicing-by-8,
 * unless `setCrc32c` installs a native implementation.
 */

/**
 * Computes the CRC-32C of `bytes[start, end)` as an unsigned 32-bit number. `before` is the checksum to
 * continue from, or 0.
 */
export type Crc32c = (bytes: Uint8Array, start: number, end: number, before: number) => number;

/** The polynomial 0x1EDC6F41, bits reversed. */
const POLYNOMIAL = 0x82f63b78;

/**
 * The eight 256-entry lookup tables of the slicing-by-8 algorithm, in one array. Entry b of table k is the
 * CRC of the byte b followed by k zero bytes.
 */
const TABLES = buildTables();

function buildTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[byte] = crc;
  }
  for (let i = 256; i < tables.length; i++) {
    const previous = tables[i - 256] as number;
    tables[i] = (previous >>> 8) ^ (tables[previous & 0xff] as number);
  }
  return tables;
}

/** Computes CRC-32C in JavaScript. Native implementations are tested against this function. */
export function crc32cJs(bytes: Uint8Array, start: number, end: number, before = 0): number {
  const t = TABLES;
  let crc = ~before;
  let i = start;
  for (const last = end - 8; i <= last; i += 8) {
    const low =
      crc ^
      ((bytes[i] as number) |
        ((bytes[i + 1] as number) << 8) |
        ((bytes[i + 2] as number) << 16) |
        ((bytes[i + 3] as number) << 24));
    crc =
      (t[1792 + (low & 0xff)] as number) ^
      (t[1536 + ((low >>> 8) & 0xff)] as number) ^
      (t[1280 + ((low >>> 16) & 0xff)] as number) ^
      (t[1024 + (low >>> 24)] as number) ^
      (t[768 + (bytes[i + 4] as number)] as number) ^
      (t[512 + (bytes[i + 5] as number)] as number) ^
      (t[256 + (bytes[i + 6] as number)] as number) ^
      (t[bytes[i + 7] as number] as number);
  }
  for (; i < end; i++) crc = (crc >>> 8) ^ (t[(crc ^ (bytes[i] as number)) & 0xff] as number);
  return ~crc >>> 0;
}

let implementation: Crc32c = crc32cJs;

/** Replaces the CRC-32C implementation for the whole process. The caller must have tested `native`. */
export function setCrc32c(native: Crc32c): void {
  implementation = native;
}

/**
 * Returns the unsigned CRC-32C of `bytes[start, end)`. Pass the checksum of preceding data as `before` to
 * continue it.
 */
export function crc32c(bytes: Uint8Array, start = 0, end = bytes.length, before = 0): number {
  return implementation(bytes, start, end, before);
}
