/** Shortens the description of a failure, so that it never keeps a dead letter out of its topic. */

import { utf8Bytes } from '../bytes/utf8.ts';
import { type RecordHeader, type RecordInput, sizeAsBatch } from '../records/record-batch-builder.ts';

type Content = Omit<RecordInput, 'timestamp'>;

const ELLIPSIS = new TextEncoder().encode('…');
const NEWLINE = 0x0a;

/**
 * Shortens the named text headers, in their order, until a batch with the record has at most `bytesMax` bytes.
 * A record that has failed before repeats a name, and its newest header comes first. A header that has no room is removed.
 * Returns the same object if the record fits already.
 */
export function withErrorFitted<R extends Content>(record: R, bytesMax: number, names: readonly string[]): R {
  let excess = sizeAsBatch(record) - bytesMax;
  if (excess <= 0) return record;
  const headers: (RecordHeader | undefined)[] = [...(record.headers ?? [])];
  for (const key of names)
    for (let at = headers.length - 1; at >= 0 && excess > 0; at--) {
      const text = headers[at]?.key === key ? headers[at]?.value : undefined;
      if (!text) continue;
      const value = shortenedText(text, text.length - excess);
      headers[at] = value && { key, value };
      // A header also has two lengths of at least one byte each.
      excess -= value ? text.length - value.length : text.length + utf8Bytes(key) + 2;
    }
  return { ...record, headers: headers.filter((header) => header !== undefined) };
}

/**
 * Truncates UTF-8 text to `bytesMax`, including a final ellipsis. It keeps whole lines if the first line fits, and
 * whole characters otherwise. Returns undefined if there is no room for the ellipsis.
 */
export function shortenedText(text: Uint8Array, bytesMax: number): Uint8Array | undefined {
  if (text.length <= bytesMax) return text;
  let end = bytesMax - ELLIPSIS.length;
  if (end < 0) return undefined;
  end = text.subarray(0, end).lastIndexOf(NEWLINE) + 1 || end;
  // The continuation bytes of a character have the form 10xxxxxx.
  while (end > 0 && ((text[end] as number) & 0xc0) === 0x80) end--;
  const result = new Uint8Array(end + ELLIPSIS.length);
  result.set(text.subarray(0, end));
  result.set(ELLIPSIS, end);
  return result;
}
