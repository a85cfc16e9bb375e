import { asError } from '../../core/platform/as-error.ts';
import { UsageError } from '../run.ts';
import type { BytesRecord } from './consume-records.ts';
import { headersText } from './format-string.ts';

export const GREP_PARTS = ['key', 'value', 'headers'] as const;
export type GrepPart = (typeof GREP_PARTS)[number];

/**
 * Returns a filter that searches the given parts of a record for a text or a `/regular expression/i`.
 * Calls `note` if the pattern may have been meant the other way.
 * @throws UsageError
 */
export function recordFilter(
  pattern: string,
  note: (text: string) => void,
  parts: readonly GrepPart[] = GREP_PARTS,
): (record: BytesRecord) => boolean {
  const isFound = finder(pattern, note);
  return (record) => parts.some((part) => isFound(textAt(record, part)));
}

/** The operators of a regular expression, except the dot, which is also common in paths. */
const OPERATOR = /[\\[(|^$*+?{]/;
const UNESCAPED_SLASH = /(?<!\\)\//;

function finder(pattern: string, note: (text: string) => void): (text: string) => boolean {
  const regex = expressionOf(pattern, note);
  if (regex === undefined) return (text) => text.includes(pattern);
  // Reset `lastIndex` before each test. With the `g` or `y` flag, the search would otherwise start at the
  // position where the previous match ended.
  return (text) => {
    regex.lastIndex = 0;
    return regex.test(text);
  };
}

/** Distinguishes `/source/flags` from a path such as `/api/users`. Returns undefined for text. */
function expressionOf(pattern: string, note: (text: string) => void): RegExp | undefined {
  const [, source, flags = ''] = /^\/(.+)\/([a-z]*)$/s.exec(pattern) ?? [];
  if (source === undefined) return undefined;
  const isPlain = !OPERATOR.test(source);
  if (!areFlags(flags)) {
    if (!isPlain)
      note(
        `--grep ${pattern} is read as text, because "${flags}" is not a valid set of flags. For a regular expression, correct the flags; to confirm the text, write ${asText(pattern)}`,
      );
    return undefined;
  }
  const regex = compiled(pattern, source, flags);
  // The flag `v` alone is of no use without operators, so there it is the end of a path.
  const isText = flags === 'v' && isPlain && !source.includes('.');
  // `/word/i` is the documented way to ignore case, so it surprises nobody.
  if (UNESCAPED_SLASH.test(source) || (isPlain && flags !== 'i')) {
    const reading = isText ? 'text' : `a regular expression that searches for ${source}`;
    const expression = shellQuoted(`/(?:${regex.source})/${flags}`);
    note(
      `--grep ${pattern} is read as ${reading}. For the whole text, write ${asText(pattern)}; for the regular expression, write ${expression}`,
    );
  }
  return isText ? undefined : regex;
}

const areFlags = (flags: string): boolean =>
  /^([dgimsuy]*|[dgimsvy]*)$/.test(flags) && new Set(flags).size === flags.length;

function compiled(pattern: string, source: string, flags: string): RegExp {
  try {
    return new RegExp(source, flags);
  } catch (error) {
    throw new UsageError(
      `--grep: ${asError(error).message}. To search for the text, write ${asText(pattern)}`,
    );
  }
}

/** Returns the argument that searches for a text, whatever it contains. */
const asText = (text: string): string => shellQuoted(`/${text.replace(/[\\/.*+?^$|()[\]{}]/g, '\\$&')}/`);

const shellQuoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/**
 * Returns the text to search. Headers become `name=value,name=value`, and invalid UTF-8 is decoded leniently.
 */
function textAt(record: BytesRecord, part: GrepPart): string {
  if (part === 'headers') return headersText(record);
  const bytes = record[part];
  return bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
}
