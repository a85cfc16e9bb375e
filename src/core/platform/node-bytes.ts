/** Operations on bytes for which Node.js is much faster than the standard library. Clients must not import them. */

/** Returns uninitialized bytes. Small arrays share a pool, which saves one native allocation each. */
export const pooledBytes = (length: number): Uint8Array => Buffer.allocUnsafe(length);

/** Returns a function that reads a range of `bytes` as a string with one character per byte. */
export function latin1Reader(bytes: Uint8Array): (start: number, end: number) => string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return (start, end) => buffer.toString('latin1', start, end);
}

/** True for a Buffer. Code that preserves values exactly must tell it from a plain Uint8Array. */
export const isNodeBytes = (value: unknown): boolean =>
  typeof Buffer !== 'undefined' && Buffer.isBuffer(value);

/** Copies bytes into a Buffer, or into a Uint8Array where there is no such class. */
export const nodeBytesOf = (bytes: Uint8Array): Uint8Array =>
  typeof Buffer === 'undefined' ? new Uint8Array(bytes) : Buffer.from(bytes);
