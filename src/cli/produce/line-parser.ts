/** Parses each line (or other delimited piece) of the input of `produce` into a record. */

import { TEXT_ENCODINGS } from '../../core/platform/text/text-encoding.ts';
import { unescaped } from '../escapes.ts';
import { asBuffer } from '../record-json.ts';
import { UsageError } from '../run.ts';
import { jsonRecord } from './json-input.ts';
import { keyInField } from './key-field.ts';
import type { InputHeader, LineParser, RecordParser } from './line-record.ts';

/**
 * The input encodings: text (see `input-pieces.ts`), base64 or hex keys and values, raw bytes, or a named
 * character set.
 */
export const ENCODINGS = ['text', 'base64', 'hex', 'bytes', ...TEXT_ENCODINGS] as const;
export type Encoding = (typeof ENCODINGS)[number];

/** Formats in which each row becomes the value of one record. */
const ROW_FORMATS = ['json-array', 'csv', 'parquet', 'avro'] as const;
/**
 * The values of `produce --input`. `json` reads the output of `consume --format json`, and `whole` sends the
 * entire input as one value.
 */
export const INPUT_FORMATS = ['lines', 'json', 'whole', ...ROW_FORMATS] as const;
export type InputFormat = (typeof INPUT_FORMATS)[number];

export const hasRows = (input: InputFormat | undefined): boolean =>
  ROW_FORMATS.some((each) => each === input);

export interface ParserOptions {
  readonly input?: InputFormat | undefined;
  readonly keySeparator?: string | undefined;
  readonly keyField?: string | undefined;
  readonly headerSeparator?: string | undefined;
  readonly encoding?: Encoding | undefined;
  readonly keepPartitions?: boolean | undefined;
  readonly schema?: string | undefined;
  readonly keySchema?: string | undefined;
}

/** Returns the parser selected by the options. @throws UsageError if they conflict */
export function lineParser(options: ParserOptions): LineParser {
  checkOptions(options);
  const parse = options.input === 'json' ? jsonRecord(options) : lineRecord(options);
  const isBetweenRecords = gapsOf(options);
  return (line, number) => (isBetweenRecords(line) ? undefined : parse(line, number));
}

/**
 * Returns a predicate that selects the input lines to skip. A whitespace-only line is skipped if the input
 * must be JSON or must contain a key or header separator, unless it contains that separator (a tab, for
 * example). In plain text input, a blank line is sent as a record.
 */
function gapsOf({ input, keyField, keySeparator, headerSeparator, schema }: ParserOptions) {
  const separators = Object.entries({ key: keySeparator, header: headerSeparator }).flatMap(([name, text]) =>
    text === undefined ? [] : [unescaped(text, `--${name}-separator`)],
  );
  const isJson = input === 'json' || keyField !== undefined || (schema !== undefined && input !== 'whole');
  if (!isJson && separators.length === 0) return () => false;
  return (line: Uint8Array) =>
    line.every(isSpace) && !separators.some((separator) => asBuffer(line).indexOf(separator) >= 0);
}

/** Returns true if the byte is ASCII whitespace. */
const isSpace = (byte: number): boolean => byte === 0x20 || (byte >= 0x09 && byte <= 0x0d);

function checkOptions(options: ParserOptions): void {
  const { input = 'lines', keySeparator, keyField, headerSeparator, encoding = 'text' } = options;
  if (keySeparator !== undefined && keyField !== undefined)
    throw new UsageError('--key-separator and --key-field are mutually exclusive');
  for (const [name, value] of Object.entries({ keySeparator, keyField, headerSeparator })) {
    const option = `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
    if (value === '') throw new UsageError(`${option} is empty`);
    if (value !== undefined && input !== 'lines' && !(name === 'keyField' && hasRows(input)))
      throw new UsageError(`${option} is for lines, and --input ${input} has none`);
  }
  if (isDigits(encoding) && (keyField !== undefined || input === 'json'))
    throw new UsageError(`--encoding ${encoding} is for keys and values of lines, not for JSON`);
  if (encoding === 'bytes' && input === 'json')
    throw new UsageError('--encoding bytes is not for JSON, in which bytes are {"base64": "..."}');
  const isBinary = input === 'parquet' || input === 'avro';
  if (hasRows(input) && (isBinary ? encoding !== 'text' : isDigits(encoding) || encoding === 'bytes'))
    throw new UsageError(`--encoding ${encoding} does not apply to --input ${input}`);
  if (options.keySchema !== undefined && input !== 'json' && (keySeparator ?? keyField) === undefined)
    throw new UsageError('--key-schema requires keys: add --key-field, --key-separator or --input json');
  if (options.keepPartitions && input !== 'json')
    throw new UsageError('--keep-partitions requires --input json');
}

const isDigits = (encoding: Encoding): encoding is 'base64' | 'hex' =>
  encoding === 'base64' || encoding === 'hex';

function lineRecord({
  input,
  keySeparator,
  keyField,
  headerSeparator,
  keySchema,
  encoding = 'text',
}: ParserOptions): RecordParser {
  const headersAt = headerSeparator === undefined ? undefined : separator(headerSeparator, 'header');
  const keyAt = keySeparator === undefined ? undefined : separator(keySeparator, 'key');
  return (line, number) => {
    const [headerText, rest] = headersAt ? headersAt(line, number) : [undefined, line];
    const headers = headerText && { headers: headersOf(asBuffer(headerText).toString()) };
    if (keyField !== undefined)
      return { key: keyInField(rest, keyField, number, keySchema !== undefined), value: rest, ...headers };
    const [key, value] = keyAt ? keyAt(rest, number) : [null, rest];
    const decoded = (bytes: Uint8Array) =>
      isDigits(encoding) ? bytesOf(bytes, encoding, number, input === 'whole') : bytes;
    return { key: key && decoded(key), value: decoded(value), ...headers };
  };
}

/** Returns a function that splits a line at the first separator. */
function separator(text: string, what: string) {
  const bytes = unescaped(text, `--${what}-separator`);
  return (line: Uint8Array, number: number): [Uint8Array, Uint8Array] => {
    const at = asBuffer(line).indexOf(bytes);
    if (at < 0) throw new Error(`line ${number} has no ${what} separator ${JSON.stringify(text)}`);
    return [line.subarray(0, at), line.subarray(at + bytes.length)];
  };
}

/**
 * Parses headers in the form `name=value,name=value`, which `consume --format %h` prints. A name without `=`
 * has a null value.
 */
function headersOf(text: string): InputHeader[] {
  return text === '' ? [] : text.split(',').map((each) => headerOf(each));
}

export function headerOf(text: string): InputHeader {
  const at = text.indexOf('=');
  if (at < 0) return { key: text, value: null };
  return { key: text.slice(0, at), value: Buffer.from(text.slice(at + 1)) };
}

/** Decodes base64 or hex. If `isFile` is set, whitespace is ignored. */
function bytesOf(
  digits: Uint8Array,
  encoding: 'base64' | 'hex',
  number: number,
  isFile: boolean,
): Uint8Array {
  const line = asBuffer(digits).toString('latin1');
  const text = isFile ? line.replaceAll(/\s/g, '') : line;
  const isGood =
    encoding === 'hex'
      ? /^([0-9a-f]{2})*$/i.test(text)
      : /^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2,3}=*)?$/.test(text);
  if (!isGood) throw new Error(`line ${number} is not ${encoding}: ${excerpt(text)}`);
  return Buffer.from(text, encoding);
}

function excerpt(text: string): string {
  return text.length <= 60 ? text : `${text.slice(0, 60)}...`;
}
