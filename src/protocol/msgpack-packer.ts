/** The msgpack encoder for Node.js. The browser bundles use `msgpack-packer.browser.ts` instead. */

import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack';

const PACKR_OPTIONS = { useRecords: false, moreTypes: false } as const;
/**
 * The msgpack encoder (`Packr`) never shrinks its internal buffer. After a message larger than this, the
 * encoder is replaced so that the buffer can be freed.
 */
const KEPT_BUFFER_BYTES_MAX = 1024 * 1024;

let packr = new Packr(PACKR_OPTIONS);

/** Encodes nested arrays into a new buffer that starts with `reservedBytes` zero bytes. */
export function packArrays(tree: unknown, reservedBytes = 0): Uint8Array {
  // Copy the result, since the next `pack` overwrites it. An exact-size copy also avoids pinning a larger
  // buffer.
  const packed = packr.pack(tree, RESET_BUFFER_MODE);
  const bytes = new Uint8Array(reservedBytes + packed.length);
  bytes.set(packed, reservedBytes);
  if (packed.length > KEPT_BUFFER_BYTES_MAX) packr = new Packr(PACKR_OPTIONS);
  return bytes;
}
