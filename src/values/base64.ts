/** Base64 (RFC 4648) for Node.js and browsers. */

import { base64Decode, base64Encode } from '@bufbuild/protobuf/wire';

export const base64Of = (bytes: Uint8Array): string => base64Encode(bytes);

/**
 * Decodes base64. Returns undefined unless the text is exactly what `base64Of` would print, so that plain
 * text is rarely mistaken for base64.
 */
export function bytesOfBase64(text: string): Uint8Array | undefined {
  if (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(text)) return undefined;
  const bytes = base64Decode(text);
  const tail = bytes.subarray(bytes.length - (bytes.length % 3));
  return text.endsWith(base64Encode(tail)) ? bytes : undefined;
}
