/** Reads and writes PostgreSQL's text forms of arrays and ranges, so that each element can be checked like a value of its own. */

import type { Value } from '../../../values/value.ts';

const QUOTED = String.raw`"(?:[^"\\]|\\.|"")*"`;
const ARRAY_TOKEN = new RegExp(String.raw`\s*(?:([{},])|(${QUOTED})|([^{},"\\]*[^{},"\\\s]))\s*`, 'gsy');
const BOUND = String.raw`${QUOTED}|[^,()[\]"\\]*`;
const RANGE = String.raw`([[(])(${BOUND}),(${BOUND})([\])])`;
const ONE_RANGE = new RegExp(`^${RANGE}$`, 's');
const EACH_RANGE = new RegExp(`${RANGE}|empty`, 'gs');
/** PostgreSQL's maximum number of array dimensions. */
const DIMENSIONS_MAX = 6;

export const quotedElement = (text: string): string => `"${text.replace(/["\\]/g, '\\$&')}"`;

const unquoted = (text: string): string => text.slice(1, -1).replace(/\\(.)|"(")/gs, '$1$2');

/** Reads `{a,"b,c",NULL}` as a list of strings. Returns undefined for other text. */
export function parseArray(text: string): Value[] | undefined {
  const open: Value[][] = [[]];
  let length = 0;
  let previous = ',';
  for (const [token, mark = '', quoted, plain = ''] of text.matchAll(ARRAY_TOKEN)) {
    length += token.length;
    const list = open.at(-1) ?? [];
    const expectsElement = previous === ',' || previous === '{';
    const isElement = mark === '' || mark === '{';
    if (isElement !== expectsElement && previous + mark !== '{}') return undefined;
    if (open.length === 1 && (mark !== '{' || list.length > 0)) return undefined;
    if (mark === '{') {
      const inner: Value[] = [];
      list.push(inner);
      if (open.push(inner) > DIMENSIONS_MAX + 1) return undefined;
    } else if (mark === '}') open.pop();
    else if (mark === '') list.push(quoted ? unquoted(quoted) : /^null$/i.test(plain) ? null : plain);
    previous = mark;
  }
  const whole = open[0]?.[0];
  return length === text.length && open.length === 1 && Array.isArray(whole) ? whole : undefined;
}

interface Range {
  readonly opening: string;
  /** The lower and upper bounds of the range. Null means that the range is unbounded on that side. */
  readonly bounds: readonly (string | null)[];
  readonly closing: string;
}

/** Reads `[2024-01-01,2024-02-01)`. Returns undefined for other text. */
export function parseRange(text: string): Range | undefined {
  const match = ONE_RANGE.exec(text.trim());
  if (!match) return undefined;
  const [, opening = '', lower = '', upper = '', closing = ''] = match;
  const bounds = [lower, upper].map((bound) =>
    bound.startsWith('"') ? unquoted(bound) : bound.trim() || null,
  );
  return { opening, bounds, closing };
}

/** Splits `{[1,2),[5,7)}` into its ranges. Returns undefined for other text. */
export function splitMultirange(text: string): string[] | undefined {
  return /^\s*\{[\s,]*\}\s*$/.test(text.replace(EACH_RANGE, '')) ? (text.match(EACH_RANGE) ?? []) : undefined;
}
