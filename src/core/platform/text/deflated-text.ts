/** Compresses small texts, with a checksum (RFC 1950). */

import { deflateSync, inflateSync } from 'node:zlib';

/** zlib clears its tables for each call, so small ones are faster. */
const OPTIONS = { level: 1, windowBits: 13, memLevel: 6, chunkSize: 4_000 };
/** Starts UTF-16, which also holds lone surrogates. It never occurs in UTF-8. */
const UTF16 = 0xff;

export function deflateText(text: string): Uint8Array {
  const isWellFormed = (text as string & { isWellFormed(): boolean }).isWellFormed();
  return deflateSync(
    isWellFormed ? text : Buffer.from(String.fromCharCode(UTF16) + text, 'utf16le'),
    OPTIONS,
  );
}

/** @throws Error if the bytes are corrupt */
export function inflateText(compressed: Uint8Array): string {
  const bytes = inflateSync(compressed, { chunkSize: 10_240 });
  return bytes[0] === UTF16 ? bytes.toString('utf16le', 2) : bytes.toString();
}
