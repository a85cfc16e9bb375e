import { UsageError } from '../run.ts';
import type { BytesRecord } from './consume-records.ts';
import { headersText } from './format-string.ts';

export const GREP_PLACES = ['key', 'value', 'headers'] as const;
export type GrepPlace = (typeof GREP_PLACES)[number];

/**
 * Returns a filter that searches the given parts of a record for a text or a `/regular expression/i`.
 * @throws UsageError
 */
export function recordFilter(
  pattern: string,
  places: readonly GrepPlace[] = GREP_PLACES,
): (record: BytesRecord) => boolean {
  const isFound = finder(pattern);
  return (record) => places.some((place) => isFound(textAt(record, place)));
}

function finder(pattern: string): (text: string) => boolean {
  const [, source, flags] = /^\/(.+)\/([a-z]*)$/s.exec(pattern) ?? [];
  if (source === undefined) return (text) => text.includes(pattern);
  let regex: RegExp;
  try {
    regex = new RegExp(source, flags);
  } catch (error) {
    throw new UsageError(`--grep: ${error instanceof Error ? error.message : String(error)}`);
  }
  // With the flags g and y, a regular expression would continue where its last match ended.
  return (text) => {
    regex.lastIndex = 0;
    return regex.test(text);
  };
}

/**
 * Returns the text to search. Headers become `name=value,name=value`, and invalid UTF-8 is decoded leniently.
 */
function textAt(record: BytesRecord, place: GrepPlace): string {
  if (place === 'headers') return headersText(record);
  const bytes = record[place];
  return bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
}
