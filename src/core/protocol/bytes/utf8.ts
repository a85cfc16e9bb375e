/**
 * UTF-8 helpers that avoid TextEncoder and TextDecoder allocations when measuring strings and for short ASCII
 * strings.
 */

const encoder = new TextEncoder();
// Preserve a leading byte order mark instead of stripping it.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const ASCII_FAST_BYTES_MAX = 32;

/** Returns the UTF-8 length of a string. A lone surrogate counts as U+FFFD, as in TextEncoder. */
export function utf8Bytes(text: string): number {
  let count = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) continue;
    if (unit < 0x800) count += 1;
    else {
      count += 2;
      // A surrogate pair is two UTF-16 code units and four UTF-8 bytes. `count` already includes all four, so
      // skip the second code unit.
      if (isSurrogatePair(text, i)) i++;
    }
  }
  return count;
}

function isSurrogatePair(text: string, i: number): boolean {
  return (text.charCodeAt(i) & 0xfc00) === 0xd800 && (text.charCodeAt(i + 1) & 0xfc00) === 0xdc00;
}

/** Writes a string and returns the end position. The caller must ensure that it fits. */
export function writeUtf8(bytes: Uint8Array, position: number, text: string): number {
  const { length } = text;
  if (length <= ASCII_FAST_BYTES_MAX) {
    let i = 0;
    for (; i < length; i++) {
      const unit = text.charCodeAt(i);
      if (unit >= 0x80) break;
      bytes[position + i] = unit;
    }
    if (i === length) return position + length;
  }
  return position + encoder.encodeInto(text, bytes.subarray(position)).written;
}

/** Decodes `bytes[start, end)`. */
export function readUtf8(bytes: Uint8Array, start = 0, end = bytes.length): string {
  const length = end - start;
  if (length > ASCII_FAST_BYTES_MAX) return decoder.decode(bytes.subarray(start, end));
  const units: number[] = new Array(length);
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i] as number;
    if (byte >= 0x80) return decoder.decode(bytes.subarray(start, end));
    units[i] = byte;
  }
  // Create the string in one call. Appending characters one by one is three times as slow, because V8 builds
  // a chain of partial strings.
  return String.fromCharCode.apply(undefined, units);
}
