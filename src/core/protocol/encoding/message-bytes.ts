/** Allocates the bytes of outgoing messages. An ArrayBuffer costs a native allocation, so small messages share one. */

const POOL_BYTES = 8 * 1024;
const POOLED_BYTES_MAX = 1024;

let pool = new ArrayBuffer(0);
let freeBytes = 0;

/** Returns zeros that are never reused. They keep their whole pool in memory, so they must not be kept for long. */
export function messageBytes(length: number): Uint8Array {
  if (length > POOLED_BYTES_MAX) return new Uint8Array(length);
  if (length > freeBytes) {
    pool = new ArrayBuffer(POOL_BYTES);
    freeBytes = POOL_BYTES;
  }
  freeBytes -= length;
  return new Uint8Array(pool, freeBytes, length);
}
