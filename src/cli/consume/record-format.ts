import { printableJson, printableLines } from '../../core/platform/text/printable.ts';
import type { Decoded } from '../../schemas/serdes/typed.ts';
import { printJson } from '../../values/json.ts';
import type { Value } from '../../values/value.ts';
import { contentMembers } from '../record-json.ts';
import { UsageError } from '../run.ts';
import type { BytesRecord } from './consume-records.ts';
import { formatString } from './format-string.ts';

/** Formats a list of records as one chunk of output. */
export type RecordFormatter = (records: readonly BytesRecord[]) => Buffer;

const NEWLINE = Buffer.from('\n');

/**
 * Parses `value`, `json` or a format string. Control characters in records are escaped on a terminal, but not
 * in a pipe or file.
 * @throws UsageError
 */
export function parseFormat(format: string, isTerminal = process.stdout.isTTY === true): RecordFormatter {
  const shown = isTerminal ? printableBytes : (bytes: Uint8Array) => bytes;
  if (format === 'value') return (records) => valueRows(records, shown);
  if (format === 'json') return jsonRows;
  if (format.includes('%')) return formatString(format, shown);
  throw new UsageError(
    `--format must be value, json, csv or a format string with tokens, such as '%k %v\\n', not "${format}"`,
  );
}

const printableBytes = (bytes: Uint8Array): Uint8Array =>
  Buffer.from(printableLines(Buffer.from(bytes).toString()));

/** Prints one value per line. A tombstone is an empty line. */
function valueRows(records: readonly BytesRecord[], shown: (bytes: Uint8Array) => Uint8Array): Buffer {
  return Buffer.concat(
    records.flatMap(({ value }) => (value === null ? [NEWLINE] : [shown(value), NEWLINE])),
  );
}

/** Prints each record as a line of JSON with all its fields, in the format that `produce --input json` reads. */
function jsonRows(records: readonly BytesRecord[]): Buffer {
  return Buffer.from(printableJson(records.map((record) => `${jsonRow(record)}\n`).join('')));
}

function jsonRow(record: BytesRecord): string {
  const { topic, partition, offset, timestamp } = record;
  const [key, value] = [record.key?.decoded, record.value?.decoded];
  return (
    `{"topic":${printJson(topic)},"partition":${partition},"offset":${offset},"timestamp":${timestamp},${contentMembers(record)}` +
    `${key ? `,"keySchema":${printJson(schemaName(key))}` : ''}${value ? `,"valueSchema":${printJson(schemaName(value))}` : ''}}`
  );
}

/** Identifies the schema, so that `produce --schemas` can encode the same bytes again. */
function schemaName({ schemaId, schemaType, type }: Decoded): Value {
  const name = new Map<string, Value>([['id', schemaId]]);
  return schemaType === 'PROTOBUF' && type.kind === 'record' ? name.set('message', type.name) : name;
}
