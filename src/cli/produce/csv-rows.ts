/**
 * `--input csv` reads each row as an object keyed by the header row. Cells are strings unless a schema
 * converts them.
 */

import { isUtf8 } from 'node:buffer';
import { asError } from '../../core/platform/as-error.ts';
import { CellReader, columnType, holdsText } from '../../values/cell-reader.ts';
import { fieldsByName } from '../../values/conform.ts';
import { unescapeCell } from '../../values/csv-cells.ts';
import { excerpt } from '../../values/json.ts';
import { isNumberText } from '../../values/numbers.ts';
import { ANY, isNullable, type Type } from '../../values/type.ts';
import type { Value } from '../../values/value.ts';
import { type CsvDialect, type CsvRecord, csvRecords } from './csv-records.ts';
import type { Chunks } from './input-source.ts';
import { describePosition, type Row } from './line-record.ts';

export interface CsvInputOptions extends CsvDialect {
  /** A row of empty cells is data in the export of a database, and padding in that of a spreadsheet. */
  readonly emptyRows?: 'keep' | 'skip' | undefined;
}

interface Context {
  readonly valueType: Type | undefined;
  readonly rowBytesMax: number;
  readonly warn: (text: string) => void;
}

interface Column {
  /** The column's field name. Undefined for an untitled column, whose cells must all be empty. */
  readonly name: string | undefined;
  /** Undefined if the schema has no such field. */
  readonly type: Type | undefined;
  /** The value of an unquoted empty cell. */
  readonly empty: '' | null;
}

type Line = Pick<CsvRecord, 'line' | 'cells'>;

const SET_EMPTY_ROWS = 'set --empty-rows keep or --empty-rows skip';
const ONE_COLUMN_ADVICE =
  'use --skip-lines for a title above the header; for a single column, set --csv-separator to a character that no unquoted cell contains';
const TITLE_ADVICE =
  'use --skip-lines for a title above the header, and --csv-separator for another separator';

/**
 * Parses UTF-8 CSV text, and yields each data row as an object keyed by column name.
 * @throws Error with the number of the invalid line
 */
export async function* csvRows(
  text: Chunks,
  options: CsvInputOptions,
  context: Context,
): AsyncGenerator<Row[]> {
  const valueOfCell = cellValues(options, context.warn);
  let columns: readonly Column[] | undefined;
  let number = 0;
  const { nullMarker, backslashEscapes } = options;
  const emptyRows = options.emptyRows ?? (nullMarker !== undefined || backslashEscapes ? 'keep' : undefined);
  const ignoredSeparator = ignoredSeparatorOf(options);
  const skipped = { count: 0, firstLine: 0 };
  for await (const records of csvRecords(checkedUtf8(text), options, context.rowBytesMax)) {
    const rows: Row[] = [];
    for (const { line, separator, quoted, cells: written } of records) {
      const isBlankLine = written.length === 1 && columns?.length !== 1 && !written[0]?.trim();
      if (isBlankLine) continue;
      if (quoted.size === 0 && written.every((cell) => cell === '')) {
        if (!columns || emptyRows === 'skip') continue;
        if (emptyRows === undefined) {
          if (options.isStrict) throw new Error(`line ${line} has only empty cells; ${SET_EMPTY_ROWS}`);
          skipped.count++;
          skipped.firstLine ||= line;
          continue;
        }
      }
      const cells = written.map((cell) => unescaped(cell, line, options.spreadsheet));
      if (!columns) {
        columns = columnsOf({ line, cells }, context);
        continue;
      }
      checkRow({ line, cells }, columns);
      if (columns.length === 1 && ignoredSeparator?.test(cells[0]))
        context.warn(
          `the file is read as one column, although cells contain separators (${ONE_COLUMN_ADVICE})`,
        );
      const record = new Map<string, Value>();
      const row: Row = { unit: 'row', number: ++number, line, separator, record };
      for (const [at, column] of columns.entries()) {
        if (column.name === undefined) continue;
        try {
          record.set(column.name, quoted.has(at) ? cells[at] : valueOfCell(cells[at], column));
        } catch (cause) {
          throw new Error(`${describePosition(row)}: ${column.name}: ${asError(cause).message}`, { cause });
        }
      }
      rows.push(row);
    }
    yield rows;
  }
  if (skipped.count > 0)
    context.warn(
      `skipped ${skipped.count} empty row${skipped.count > 1 ? 's' : ''}, beginning at line ${skipped.firstLine}; ${SET_EMPTY_ROWS}`,
    );
}

/** Returns a function that resolves the null markers and the backslashes of one file. */
function cellValues(
  options: CsvInputOptions,
  warn: Context['warn'],
): (cell: string, column: Column) => string | null {
  const { nullMarker, backslashEscapes } = options;
  const reader = new CellReader(options, warn);
  let [hasNull, hasEscape] = [false, false];
  return (cell, { type, empty }) => {
    if (backslashEscapes && cell === '\\N') return null;
    if (cell === '') {
      if (nullMarker === '' && type === ANY) return null;
      // A file that has another marker for null does not quote its empty strings.
      return (nullMarker ?? backslashEscapes) && holdsText(type ?? ANY, '') ? '' : empty;
    }
    const isNull = type ? reader.isNull(cell, type) : cell === nullMarker;
    if (backslashEscapes) return isNull ? null : withoutBackslashes(cell);
    hasNull ||= isNull;
    hasEscape ||= /\\[\\nrt]/.test(cell);
    if (hasNull && hasEscape && backslashEscapes === undefined)
      warn(
        'escapes such as \\n are sent as written; --backslash-escapes decodes them, and --no-backslash-escapes keeps them',
      );
    return isNull ? null : cell;
  };
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\',
  0: '\0',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

const withoutBackslashes = (cell: string): string =>
  cell.replace(/\\(.?)/g, (sequence, letter: string) => {
    if (letter in ESCAPES) return ESCAPES[letter];
    throw new Error(`${excerpt(sequence)} is not an escape that COPY or "mysql --batch" writes`);
  });

function unescaped(cell: string, line: number, spreadsheet: boolean | undefined): string {
  const text = spreadsheet === false ? cell : unescapeCell(cell);
  if (spreadsheet || text === cell) return text;
  throw new Error(
    `line ${line}: the apostrophe in ${excerpt(cell)} may have been added for a spreadsheet; --spreadsheet removes it, and --no-spreadsheet keeps it`,
  );
}

function columnsOf({ line, cells }: Line, { valueType, warn }: Context): Column[] {
  const names = cells.map((cell) => fieldName(cell.trim(), valueType));
  const seen = new Set<string>();
  for (const name of names) {
    if (name !== '' && seen.has(name))
      throw new Error(
        `line ${line}: the header row has the column ${excerpt(name)} twice; the first row must name the columns`,
      );
    seen.add(name);
  }
  const numeric = names.find(isNumberText);
  if (numeric !== undefined)
    warn(`line ${line} is used as the header row, although "${numeric}" looks like data`);
  const fields = valueType?.kind === 'record' ? fieldsByName(valueType) : undefined;
  return names.map((name, index) => {
    const type = fields?.get(name)?.type;
    const isOptional =
      type !== undefined && (isNullable(type) || (type.kind === 'string' && type.format !== undefined));
    // Allow an untitled first column, because pandas and R write their row labels there.
    return {
      name: name === '' && index > 0 ? undefined : name,
      type: columnType(valueType ?? ANY, name),
      empty: isOptional ? null : '',
    };
  });
}

const loosely = (name: string): string => name.toLowerCase().replace(/[ _-]/g, '');

/**
 * Matches a column title such as `Order ID` to the field `order_id`. If the schema allows additional fields,
 * titles are used unchanged.
 */
function fieldName(title: string, type: Type | undefined): string {
  if (type?.kind !== 'record' || type.isOpen || fieldsByName(type).has(title)) return title;
  const [field, another] = type.fields.filter(({ name }) => loosely(name) === loosely(title));
  return field && !another ? field.name : title;
}

function checkRow({ line, cells }: Line, columns: readonly Column[]): void {
  const names = columns.filter(({ name }) => name !== undefined).length;
  const misfit = () => {
    const cause =
      cells.length > names && names > 1
        ? 'quote a cell that contains the separator or a decimal comma; '
        : '';
    return new Error(
      `line ${line} has ${cells.length} cells, and the header row has ${names} (${columns.length === 1 ? ONE_COLUMN_ADVICE : cause + TITLE_ADVICE})`,
    );
  };
  for (let index = 0; index < Math.max(cells.length, columns.length); index++) {
    const [column, cell] = [columns[index], cells[index]];
    if (column?.name === undefined ? cell : cell === undefined) throw misfit();
  }
  // Reject a data row that repeats the header row, which indicates concatenated CSV files. The repeated
  // header may start with a byte order mark, which `trim` removes.
  if (names > 1 && columns.every(({ name }, index) => (name ?? '') === (cells[index]?.trim() ?? '')))
    throw new Error(`line ${line} repeats the header row; send each file separately`);
}

/** Rejects invalid UTF-8, which the CSV parser would silently replace with U+FFFD. */
async function* checkedUtf8(text: Chunks): Chunks {
  let line = 1;
  let rest: Uint8Array = new Uint8Array(0);
  const checked = (bytes: Buffer): Buffer => {
    const valid = isUtf8(bytes) ? bytes.toString('latin1') : bytes.toString().split('\ufffd', 1).join();
    line += valid.match(/\r\n|\n|\r/g)?.length ?? 0;
    if (isUtf8(bytes)) return bytes;
    throw new Error(`line ${line} is not UTF-8 (name the encoding, such as --encoding windows-1252)`);
  };
  for await (const chunk of text) {
    const bytes = Buffer.concat([rest, chunk]);
    // Carry a possibly incomplete UTF-8 character or CRLF over to the next chunk.
    const last = bytes.findLastIndex((byte) => byte < 0x80 || byte >= 0xc0);
    const end =
      last >= 0 && last >= bytes.length - 4 && (bytes[last] === 0x0d || (bytes[last] as number) >= 0xc0)
        ? last
        : bytes.length;
    rest = bytes.subarray(end);
    yield checked(bytes.subarray(0, end));
  }
  yield checked(Buffer.from(rest));
}

/** Matches a cell that only the options have kept from being split, so that the header may be a title. */
function ignoredSeparatorOf(options: CsvInputOptions): RegExp | undefined {
  if (options.backslashEscapes || options.csvSeparator !== undefined) return undefined;
  if (options.decimalMark === 'comma') return /\D,|,\D/;
  return options.nullMarker === undefined ? undefined : /[;\t|]/;
}
