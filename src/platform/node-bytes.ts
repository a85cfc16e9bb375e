/** Operations on bytes for which Node.js is much faster than the standard library. Clients must not import them. */

/** Returns uninitialized bytes. Small arrays share a pool, which saves one native allocation each. */
export const pooledBytes = (length: number): Uint8Array => Buffer.allocUnsafe(length);

/** Returns a function that reads a range of `bytes` as a string with one character per byte. */
export function latin1Reader(bytes: Uint8Array): (start: number, end: number) => string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return (start, end) => buffer.toString('latin1', start, end);
}
