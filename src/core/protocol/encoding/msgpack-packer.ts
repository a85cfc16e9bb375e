/** The msgpack encoder for Node.js. The browser bundles use `msgpack-packer.browser.ts` instead. */

import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack';
import { messageBytes } from './message-bytes.ts';

const PACKR_OPTIONS = { useRecords: false, moreTypes: false } as const;
/**
 * The msgpack encoder (`Packr`) never shrinks its internal buffer. After a message larger than this, the
 * encoder is replaced so that the buffer can be freed.
 */
const KEPT_BUFFER_BYTES_MAX = 1024 * 1024;

let packr = new Packr(PACKR_OPTIONS);

/**
 * Encodes nested arrays after `reservedBytes` zero bytes. Only messages reserve bytes, and small ones share a buffer.
 * Other results may be kept, so they get a buffer of their own.
 */
export function packArrays(tree: unknown, reservedBytes = 0): Uint8Array {
  // Copy the result, since the next `pack` overwrites it.
  const packed = packr.pack(tree, RESET_BUFFER_MODE);
  const bytes =
    reservedBytes > 0 ? messageBytes(reservedBytes + packed.length) : new Uint8Array(packed.length);
  bytes.set(packed, reservedBytes);
  if (packed.length > KEPT_BUFFER_BYTES_MAX) packr = new Packr(PACKR_OPTIONS);
  return bytes;
}
