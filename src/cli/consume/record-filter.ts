import { UsageError } from '../run.ts';
import type { BytesRecord } from './consume-records.ts';
import { headersText } from './format-string.ts';

export const GREP_PARTS = ['key', 'value', 'headers'] as const;
export type GrepPart = (typeof GREP_PARTS)[number];

/**
 * Returns a filter that searches the given parts of a record for a text or a `/regular expression/i`.
 * @throws UsageError
 */
export function recordFilter(
  pattern: string,
  parts: readonly GrepPart[] = GREP_PARTS,
): (record: BytesRecord) => boolean {
  const isFound = finder(pattern);
  return (record) => parts.some((part) => isFound(textAt(record, part)));
}

/** Distinguishes `/source/flags` from a path such as `/api/users` or `/api/v`. */
function isExpression(source: string, flags: string): boolean {
  // `d` and `v` are of no use without operators, so after plain text they are the end of a path.
  const allowed = /[\\[(|^$*+?{]/.test(source) ? /^[dgimsuvy]*$/ : /^[gimsuy]*$/;
  return allowed.test(flags) && new Set(flags).size === flags.length;
}

function finder(pattern: string): (text: string) => boolean {
  const [, source, flags = ''] = /^\/(.+)\/([a-z]*)$/s.exec(pattern) ?? [];
  if (source === undefined || !isExpression(source, flags)) return (text) => text.includes(pattern);
  let regex: RegExp;
  try {
    regex = new RegExp(source, flags);
  } catch (error) {
    throw new UsageError(`--grep: ${error instanceof Error ? error.message : String(error)}`);
  }
  // Reset `lastIndex` before each test. With the `g` or `y` flag, the search would otherwise start at the
  // position where the previous match ended.
  return (text) => {
    regex.lastIndex = 0;
    return regex.test(text);
  };
}

/**
 * Returns the text to search. Headers become `name=value,name=value`, and invalid UTF-8 is decoded leniently.
 */
function textAt(record: BytesRecord, part: GrepPart): string {
  if (part === 'headers') return headersText(record);
  const bytes = record[part];
  return bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
}
