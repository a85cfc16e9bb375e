/**
 * Decodes the strings of messages. Most are client ids, topic names and topic ids that every request repeats. A string
 * from the cache needs no allocation, and a Map already knows its hash. Browser bundles use `names.browser.ts` instead.
 */

import { readUtf8 } from './utf8.ts';

const SLOTS = 1024;
const CACHED_BYTES_MAX = 64;
/** Holds only ASCII strings, whose characters equal their bytes. */
const cache: string[] = Array.from({ length: SLOTS }, () => '');

/** Returns the same as `readUtf8`. */
export function readName(bytes: Uint8Array, start: number, end: number): string {
  const length = end - start;
  if (length > CACHED_BYTES_MAX) return readUtf8(bytes, start, end);
  let hash = 0;
  let bits = 0;
  for (let at = start; at < end; at++) {
    hash = (Math.imul(hash, 31) + (bytes[at] as number)) | 0;
    bits |= bytes[at] as number;
  }
  if (bits >= 0x80) return readUtf8(bytes, start, end);
  const slot = hash & (SLOTS - 1);
  const known = cache[slot] as string;
  if (known.length === length) {
    let same = 0;
    while (same < length && known.charCodeAt(same) === bytes[start + same]) same++;
    if (same === length) return known;
  }
  const text = readUtf8(bytes, start, end);
  cache[slot] = text;
  return text;
}
