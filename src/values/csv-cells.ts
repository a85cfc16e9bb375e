/** Escapes CSV cells with apostrophes, so that spreadsheets treat them as text. Runs in browsers too. */

/** The unquoted cells that an import may read as null, so an export quotes them. */
export const NULL_MARKERS: readonly string[] = ['NULL', '\\N'];

/** The characters that begin a spreadsheet formula, including their full-width Unicode forms. */
const FORMULA = '[=+\\-@\uff1d\uff0b\uff0d\uff20]';
const STARTS_FORMULA = new RegExp(`^[\\s"]*${FORMULA}`);
/**
 * Matches a formula after a separator inside a cell. A spreadsheet that expects a different separator ignores
 * the cell's quotes and would start a new cell there.
 */
const INNER_FORMULA = new RegExp(`([,;\\t\\r\\n])('*[ "]*${FORMULA})`, 'g');
const ESCAPED_INNER_FORMULA = new RegExp(`([,;\\t\\r\\n])'('*[ "]*${FORMULA})`, 'g');
const DIGITS_KEPT = 15;

export const hasTooManyDigits = (number: string): boolean => number.replace(/\D/g, '').length > DIGITS_KEPT;

/**
 * True if a spreadsheet would evaluate the cell as a formula, or reformat it as it does `007`, `1E5` and long
 * ids.
 */
function isAtRisk(cell: string): boolean {
  const text = cell.replace(/^'+/, '');
  if (text.trim() === '' || !Number.isFinite(Number(text))) return STARTS_FORMULA.test(text);
  return String(Number(text)) !== text || text.includes('e') || hasTooManyDigits(text);
}

/**
 * Escapes a cell. Text that already looks escaped gets another apostrophe, so that `unescapeCell` can restore
 * any input.
 */
export const escapeCell = (text: string): string =>
  `${isAtRisk(text) ? "'" : ''}${text.replace(INNER_FORMULA, "$1'$2")}`;

export function unescapeCell(cell: string): string {
  if (!cell.includes("'")) return cell;
  const text = cell.replace(ESCAPED_INNER_FORMULA, '$1$2');
  return text.startsWith("'") && isAtRisk(text) ? text.slice(1) : text;
}
