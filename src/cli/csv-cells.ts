/** What CSV input and output share: the separator, and the apostrophes that keep a cell text in a spreadsheet. */

import { optional } from './options.ts';
import { UsageError } from './run.ts';

export const csvSeparatorOption = {
  type: 'string',
  nargs: 1,
  coerce: optional('--csv-separator', (text) => {
    if (text === 'tab' || text === '\\t') return '\t';
    if (/^[^"'\w\r\n]$/.test(text)) return text;
    throw new UsageError(`--csv-separator is one character, such as ";" or "tab", not "${text}"`);
  }),
  describe: 'What separates the cells of CSV, such as ";" or "tab"',
} as const;

/** The characters that begin a formula, with their full-width forms. */
const FORMULA = '[=+\\-@\uff1d\uff0b\uff0d\uff20]';
const STARTS_FORMULA = new RegExp(`^\\s*${FORMULA}`);
/** A spreadsheet that expects another separator ignores our quotes, and begins a cell at its own separator. */
const INNER_FORMULA = new RegExp(`([,;\\t\\r\\n])('*[ "]*${FORMULA})`, 'g');
const ESCAPED_INNER_FORMULA = new RegExp(`([,;\\t\\r\\n])'('*[ "]*${FORMULA})`, 'g');
const DIGITS_KEPT = 15;

export const hasTooManyDigits = (number: string): boolean => number.replace(/\D/g, '').length > DIGITS_KEPT;

/** Whether a spreadsheet would run a text, or change it as it does `007`, `1E5` and long ids. */
function isAtRisk(cell: string): boolean {
  const text = cell.replace(/^'+/, '');
  if (text.trim() === '' || !Number.isFinite(Number(text))) return STARTS_FORMULA.test(text);
  return String(Number(text)) !== text || text.includes('e') || hasTooManyDigits(text);
}

/** Adds apostrophes, also to those that are already there, so that `unescapeCell` restores any text. */
export const escapeCell = (text: string): string =>
  `${isAtRisk(text) ? "'" : ''}${text.replace(INNER_FORMULA, "$1'$2")}`;

export function unescapeCell(cell: string): string {
  if (!cell.includes("'")) return cell;
  const text = cell.replace(ESCAPED_INNER_FORMULA, '$1$2');
  return text.startsWith("'") && isAtRisk(text) ? text.slice(1) : text;
}
