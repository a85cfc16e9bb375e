/** Splits CSV text into lists of cells (RFC 4180), with the separator that its header row uses. */

import { CsvError, type Options, Parser } from 'csv-parse';
import { parse } from 'csv-parse/sync';
import type { CellOptions } from '../../values/cell-reader.ts';
import { NULL_MARKERS } from '../../values/csv-cells.ts';
import { type Chunks, peek } from './input-source.ts';

export interface CsvRecord {
  /** The line on which the record begins. */
  readonly line: number;
  readonly separator: string;
  readonly cells: readonly string[];
  /** The indexes of the quoted cells among those that are empty or look like a null marker. */
  readonly quoted: ReadonlySet<number>;
}

export interface CsvDialect extends CellOptions {
  readonly csvSeparator?: string | undefined;
  readonly skipLines?: number | undefined;
}

export const SEPARATORS = [',', ';', '\t'];
const LINE_ENDS = ['\r\n', '\n', '\r'];
const LINE_END = /\r\n|\n|\r/g;
/** Matches Excel's separator hint, such as `sep=;`, on the line above the header row. */
const SEPARATOR_LINE = /^"?sep=(.)"?[,;\t]*(\r\n|\n|\r)/i;
const HEAD_BYTES_MAX = 1024 * 1024;

/**
 * Parses a stream of UTF-8 text as CSV, and yields the rows in batches.
 * @throws Error with the number of the invalid line
 */
export async function* csvRecords(
  text: Chunks,
  dialect: CsvDialect,
  recordBytesMax: number,
): AsyncGenerator<CsvRecord[]> {
  const { csvSeparator, skipLines = 0, nullMarker, backslashEscapes } = dialect;
  const { head, chunks } = await peek(
    text,
    (bytes) => bytes.length > HEAD_BYTES_MAX || preambleOf(bytes, skipLines).sample.length > 2,
  );
  const preamble = preambleOf(head, skipLines);
  const separator = csvSeparator ?? (backslashEscapes ? '\t' : preamble.separator);
  const separators = separator === undefined ? separatorsOf(preamble.sample, dialect) : [separator];
  const layout: Options = {
    delimiter: separators,
    ltrim: isPadded(preamble.sample[0] ?? '', separators),
    record_delimiter: LINE_ENDS,
    relax_column_count: true,
    quote: backslashEscapes ? false : '"',
  };
  const markers = ['', ...(nullMarker === undefined ? NULL_MARKERS : [nullMarker])];
  let line = preamble.lines + 1;
  let records: CsvRecord[] = [];
  const parser = new Parser({
    ...layout,
    relax_quotes: true,
    raw: true,
    max_record_size: recordBytesMax,
    on_record: (parsed: unknown) => {
      const { record, raw } = parsed as { readonly record: string[]; readonly raw: string };
      records.push({
        line,
        separator: separators[0],
        cells: record,
        quoted: quotedIn(record, raw, layout, markers),
      });
      line += 1 + record.reduce((sum, cell) => sum + (cell.match(LINE_END)?.length ?? 0), 0);
      return null;
    },
  });
  // Register an empty listener, because an unhandled `error` event would crash the process. Parse errors are
  // handled in the callbacks of `write` and `end`.
  parser.on('error', () => {});
  const feed = async (chunk?: Uint8Array): Promise<CsvRecord[]> => {
    const error = await new Promise((done) => (chunk ? parser.write(chunk, done) : parser.end(done)));
    if (error) throw new Error(`line ${line}: ${reasonOf(error, recordBytesMax)}`, { cause: error });
    const taken = records;
    records = [];
    return taken;
  };
  let skipBytes = preamble.bytes;
  for await (const chunk of chunks) {
    yield await feed(chunk.subarray(skipBytes));
    skipBytes = 0;
  }
  yield await feed();
}

/**
 * Finds how much of a CSV file precedes the header row (skipped lines and Excel's `sep=` line). It also
 * returns the first rows for separator detection, with quoted text masked so that separators inside quotes
 * are not counted.
 */
function preambleOf(head: Buffer, skipLines: number) {
  const text = head.toString('latin1');
  const ends = Array.from(text.matchAll(LINE_END), (match) => match.index + match[0].length);
  const skipped = skipLines === 0 ? 0 : (ends[skipLines - 1] ?? text.length);
  const [named = '', separator] = SEPARATOR_LINE.exec(text.slice(skipped)) ?? [];
  const bytes = skipped + named.length;
  const rows = text
    .slice(bytes)
    .replace(/"[^"]*("|$)/g, '_')
    .split(LINE_END);
  const sample = rows.filter((row, index) => /[^\s,;]/.test(row) || index === rows.length - 1).slice(0, 3);
  return { bytes, lines: skipLines + (named ? 1 : 0), separator, sample };
}

/**
 * Detects the CSV separator from the header row, because column names, unlike data, rarely contain commas.
 *
 * A first row without a separator is either a single column name or a title above the real header. All
 * candidate separators are then returned, so that the rows below a title split into too many cells and are
 * rejected instead of being read as one column. The options can rule out candidates: a decimal comma is no
 * separator, and a null marker indicates a database, which quotes only the cells that contain a comma.
 */
function separatorsOf(
  [header = '', row = '']: readonly string[],
  { decimalMark, nullMarker }: CsvDialect,
): string[] {
  const used = SEPARATORS.filter((separator) => header.includes(separator));
  if (used.length === 0) {
    if (decimalMark === 'comma') return [';', '\t', '|'];
    return nullMarker === undefined ? [...SEPARATORS, '|'] : [','];
  }
  const fitting = used.filter(
    (each) => used.length === 1 || row.split(each).length === header.split(each).length,
  );
  if (fitting.length === 1) return fitting;
  const names = used.map((separator) => (separator === '\t' ? 'tab' : `"${separator}"`)).join(' and ');
  throw new Error(`the header row contains ${names}; name the separator with --csv-separator`);
}

/**
 * Returns true if the header row has a space after every separator. Leading spaces are then trimmed from all
 * cells.
 */
function isPadded(header: string, [separator = '\t']: readonly string[]): boolean {
  const names = header.split(separator).slice(1);
  return separator !== '\t' && names.length > 0 && names.every((name) => name.startsWith(' '));
}

const NONE: ReadonlySet<number> = new Set();

/**
 * Finds the quoted `markers` of a row, and checks its quotes. Rows are first parsed with `relax_quotes`, which
 * allows cells such as `5" disk`. That mode also accepts text after a closing quote, which can join two rows,
 * and does not report which cells were quoted. Strict parsing with `cast` solves both problems but is much
 * slower, so only the rows that may be affected are parsed again.
 */
function quotedIn(
  cells: readonly string[],
  raw: string,
  layout: Options,
  markers: readonly string[],
): ReadonlySet<number> {
  const hasQuote = cells.some((cell) => cell.startsWith('"'));
  if (!hasQuote && !markers.some((marker) => cells.includes(marker) && raw.includes(`"${marker}"`)))
    return NONE;
  const quoted = new Set<number>();
  parse(raw, {
    ...layout,
    relax_quotes: !hasQuote,
    cast: (cell, { quoting, index }) => {
      if (quoting && markers.includes(cell)) quoted.add(index);
      return cell;
    },
  });
  return quoted;
}

/** Splits one line into trimmed cells, without the empty ones at its end. A line that is not CSV is one cell. */
export function cellsOfLine(line: string, separator: string): string[] {
  try {
    const [parsed = []] = parse(line, { delimiter: separator, trim: true, relax_quotes: true });
    const cells = parsed.map((cell) => cell.trim());
    return cells.slice(0, cells.findLastIndex((cell) => cell !== '') + 1);
  } catch (error) {
    if (error instanceof CsvError) return [line];
    throw error;
  }
}

function reasonOf(error: unknown, recordBytesMax: number): string {
  const code = error instanceof CsvError ? error.code : undefined;
  if (code === 'CSV_QUOTE_NOT_CLOSED') return 'a quoted cell is never closed';
  if (code === 'CSV_MAX_RECORD_SIZE')
    return `the row is longer than ${recordBytesMax} bytes, the most that a record can hold (is a quote not closed?)`;
  if (code?.endsWith('_QUOTE')) return 'a quote is misplaced; write a quote inside a quoted cell as ""';
  return String(error);
}
