/** Detects input that is being read as lines but appears to be in another format, such as CSV. */

import { isGzip } from './input-source.ts';

const COLUMN_NAME = /^ *"?([\p{L}_#][\p{L}\p{N}_ .()/%$#-]{0,63})?"? *$/u;

/**
 * Returns a warning if the input looks like another format than plain lines, otherwise undefined.
 * @param head the first bytes of the input
 */
export function lookalike(head: Buffer, path = ''): string | undefined {
  const [format, advice] = formatOf(head, path) ?? [];
  return (
    format &&
    `the input looks like ${format}, but is read as lines; ${advice} (--input lines hides this warning)`
  );
}

function formatOf(head: Buffer, path: string): [format: string, advice: string] | undefined {
  const magic = head.toString('latin1', 0, 4);
  if (magic === 'PAR1') return ['a Parquet file', 'use --input parquet'];
  if (magic === 'Obj\x01') return ['an Avro container file', 'use --input avro'];
  if (magic === 'PK\x03\x04') return ['a ZIP or Excel file', 'unpack it, or save it as CSV'];
  if (isGzip(head)) return ['gzip', 'decompress it first'];
  // Strip zero bytes and the byte order mark, so that the checks below also work on UTF-16 input.
  const text = head
    .toString()
    .replaceAll('\0', '')
    .replace(/^[\ufeff\ufffd\s]+/, '');
  const lines = text.split(/\r\n|\n|\r/, 4);
  const [first = '', second = ''] = lines;
  if (/^\[\s*$/.test(first) || (/^\[\s*\{/.test(first) && !second.startsWith('[')))
    return ['a JSON array', 'use --input json-array'];
  if (first.startsWith('{') && !first.trimEnd().endsWith('}') && /^\s*["}]/.test(second))
    return ['indented JSON', 'use --input json-array'];
  if (/\.[ct]sv(\.gz)?$/i.test(path) || /^sep=.$/.test(first) || isTable(lines))
    return ['CSV', 'use --input csv'];
  if (!text.includes('\n') && second !== '') return ['text whose lines end with CR', "use --delimiter '\\r'"];
  return undefined;
}

/** Returns true if the first line looks like column names and the second has the same number of cells. */
function isTable([header = '', row = '']: readonly string[]): boolean {
  return [',', ';', '\t'].some((separator) => {
    const names = header.split(separator);
    const cells = row.replace(/"[^"]*("|$)/g, '').split(separator);
    return names.length > 1 && names.length === cells.length && names.every((name) => COLUMN_NAME.test(name));
  });
}
