/** Formats records for `consume --format csv`: a header row, then one row for each record. */

import { stringify } from 'csv-stringify/sync';
import { printableLines } from '../../core/platform/text/printable.ts';
import { escapeCell, hasTooManyDigits, NULL_MARKERS } from '../../values/csv-cells.ts';
import { printJson, scalarText } from '../../values/json.ts';
import { compactInteger, isNumeric } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { bare, type Fields, isFields, isList, type Value } from '../../values/value.ts';
import { bytesAsJson, headersAsJson, jsonIn } from '../record-json.ts';
import type { BytesRecord, Content } from './consume-records.ts';
import type { RecordFormatter } from './record-format.ts';

export interface CsvOutputOptions {
  readonly columns?: readonly string[] | undefined;
  readonly csvSeparator?: string | undefined;
  readonly spreadsheet?: boolean | undefined;
  readonly times: 'iso' | 'epoch';
}

const contentValue = (content: Content | null): Value =>
  content?.decoded ? content.decoded.value : bytesAsJson(content);

const TOKENS = new Map<string, { readonly title: string; of(record: BytesRecord): Value }>([
  ['%t', { title: 'topic', of: ({ topic }) => topic }],
  ['%p', { title: 'partition', of: ({ partition }) => partition }],
  ['%o', { title: 'offset', of: ({ offset }) => offset }],
  [
    '%T',
    { title: 'timestamp', of: ({ timestamp }) => new TimeValue('timestamp', BigInt(timestamp), 'millis') },
  ],
  ['%k', { title: 'key', of: ({ key }) => contentValue(key) }],
  ['%v', { title: 'value', of: ({ value }) => contentValue(value) }],
  ['%h', { title: 'headers', of: ({ headers }) => headersAsJson(headers) }],
]);
/**
 * The default CSV columns if record values are not objects: partition, offset, timestamp, key, value and
 * headers.
 */
const RECORD_COLUMNS = ['%p', '%o', '%T', '%k', '%v', '%h'];
/** The byte order mark makes Excel read CSV output as UTF-8 instead of in a legacy code page. */
const BYTE_ORDER_MARK = '\ufeff';
const QUOTED = new RegExp(`^(|${NULL_MARKERS.join('|').replaceAll('\\', '\\\\')})$|[,;\t|]`);

/** Returns a CSV formatter, which throws if a record does not fit the columns. */
export function csvFormat(
  options: CsvOutputOptions,
  warn: (text: string) => void,
  isTerminal = process.stdout.isTTY === true,
): RecordFormatter {
  const { csvSeparator = ',', spreadsheet = true, times } = options;
  const cell = (value: Value): string | null => {
    const exact = cellText(value, times);
    const shown = exact !== null && spreadsheet && canChange(bare(value), exact) ? escapeCell(exact) : exact;
    if (shown !== exact)
      warn(
        'apostrophes were added to cells that a spreadsheet would run or change; --no-spreadsheet omits them',
      );
    return shown;
  };
  let columns = options.columns;
  let hasHeader = false;
  return (records) => {
    const rows: Value[][] = [];
    for (const record of records) {
      if (record.value === null && !columns?.some((name) => TOKENS.has(name))) {
        warn('tombstones have no fields and are skipped; --columns with %k prints them');
        continue;
      }
      const fields = fieldsOf(record.value);
      columns ??= fields ? fieldNames(record.value, fields) : RECORD_COLUMNS;
      checkFits(record, fields, columns, options.columns !== undefined);
      rows.push(columns.map((name) => TOKENS.get(name)?.of(record) ?? fields?.get(name) ?? null));
    }
    if (!columns) return Buffer.alloc(0);
    const mark = !hasHeader && spreadsheet && !isTerminal ? BYTE_ORDER_MARK : '';
    if (!hasHeader) rows.unshift(columns.map((name) => TOKENS.get(name)?.title ?? name));
    hasHeader = true;
    // Quote empty strings and null markers, to distinguish them from nulls, which are left unquoted.
    const layout = { delimiter: csvSeparator, quoted_match: QUOTED };
    const text = stringify(
      rows.map((row) => row.map(cell)),
      layout,
    );
    return Buffer.from(isTerminal ? printableLines(text) : mark + text);
  };
}

function fieldsOf(content: Content | null): Fields | undefined {
  const value = content?.decoded ? content.decoded.value : content && jsonIn(content);
  return isFields(value) && value.size + declaredFields(content).length > 0 ? value : undefined;
}

function declaredFields(content: Content | null): string[] {
  const type = content?.decoded?.type;
  return type?.kind === 'record' ? type.fields.map(({ name }) => name) : [];
}

const fieldNames = (content: Content | null, fields: Fields): string[] => [
  ...new Set([...declaredFields(content), ...fields.keys()]),
];

function checkFits(
  { topic, partition, offset, value }: BytesRecord,
  fields: Fields | undefined,
  columns: readonly string[],
  areChosen: boolean,
): void {
  if (value === null || columns.includes('%v') || columns.every((name) => TOKENS.has(name))) return;
  const record = `${topic}-${partition}: the value at offset ${offset}`;
  if (!fields)
    throw new Error(`${record} is not a JSON object; use --columns %k,%v, or --schemas if it has a schema`);
  const extra = areChosen ? undefined : [...fields.keys()].find((name) => !columns.includes(name));
  if (extra !== undefined)
    throw new Error(
      `${record} has the field "${extra}", which the first value lacks; list the fields with --columns`,
    );
}

function cellText(given: Value, times: CsvOutputOptions['times']): string | null {
  const value = bare(given);
  if (value === null) return null;
  if (isFields(value) || isList(value)) return printJson(given, { times });
  return scalarText(value instanceof TimeValue && times === 'epoch' ? compactInteger(value.count) : value);
}

/**
 * Returns whether a spreadsheet might alter this value on import, in which case its CSV cell may need
 * escaping. A number is at risk only if it has so many digits that the spreadsheet would round it.
 */
function canChange(value: Value, text: string): boolean {
  if (!isNumeric(value) || text === '-Infinity') return true;
  return hasTooManyDigits(text) && (typeof value !== 'number' || Number.isSafeInteger(value));
}
