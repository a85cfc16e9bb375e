/** Reads records from JSON lines as `consume --format json` prints them, so that they can be sent again. */

import { isUtf8 } from 'node:buffer';
import { integerOf, isNumeric } from '../../values/numbers.ts';
import { type Fields, isFields, isList, type Value } from '../../values/value.ts';
import { bytesFromJson, isBytesJson, type SchemaName } from '../record-json.ts';
import { jsonRow } from './json-row.ts';
import type { InputHeader, InputRecord, RecordParser } from './line-record.ts';

const VALUE_ADVICE =
  'use null for a tombstone; to send each line as a value, omit --input json and select the key with --key-field';

interface JsonInputOptions {
  readonly keepPartitions?: boolean | undefined;
  readonly schema?: string | undefined;
  readonly keySchema?: string | undefined;
}

/**
 * Returns a parser for JSON rows. It ignores the source topic and offset, and also the partition unless
 * `keepPartitions` is set.
 */
export function jsonRecord({ keepPartitions, schema, keySchema }: JsonInputOptions): RecordParser {
  return (line, number) => {
    const where = `line ${number}`;
    if (!isUtf8(line)) throw new Error(`${where} is not UTF-8`);
    const row = jsonRow(line, number);
    if (!row.has('value')) throw new Error(`${where} has no "value" (${VALUE_ADVICE})`);
    const headers = headersOf(row.get('headers') ?? null, where);
    const timestamp = count(row.get('timestamp'), `${where}: "timestamp"`);
    const partition = keepPartitions ? count(row.get('partition'), `${where}: "partition"`) : undefined;
    return {
      key: content(row.get('key') ?? null, keySchema !== undefined, `${where}: "key"`),
      value: content(row.get('value') ?? null, schema !== undefined, `${where}: "value"`),
      ...(headers.length > 0 && { headers }),
      ...(timestamp !== undefined && { timestamp }),
      ...(partition !== undefined && { partition }),
      ...(row.has('keySchema') && { keySchema: schemaName(row, 'keySchema', where) }),
      ...(row.has('valueSchema') && { valueSchema: schemaName(row, 'valueSchema', where) }),
    };
  };
}

/**
 * Reads the key or value of a JSON row. It is normally a string, as `consume` prints it. With a schema,
 * inline JSON is accepted too.
 */
const content = (value: Value, hasSchema: boolean, what: string): InputRecord['value'] =>
  hasSchema && !isBytesJson(value) ? { value } : bytesFromJson(value, what);

function schemaName(row: Fields, name: string, where: string): SchemaName {
  const schema = row.get(name);
  const [id, message] = isFields(schema) ? [schema.get('id'), schema.get('message')] : [];
  if ((typeof id === 'number' && Number.isInteger(id)) || typeof id === 'string')
    return { id, ...(typeof message === 'string' && { message }) };
  throw new Error(`${where}: "${name}" has no "id"`);
}

/** Parses record headers, given as a list of `{key, value}` or as an object that maps names to values. */
function headersOf(headers: Value, where: string): InputHeader[] {
  const header = (key: Value | undefined, value: Value = null): InputHeader => {
    if (typeof key !== 'string') throw new Error(`${where}: a header has no "key"`);
    return { key, value: bytesFromJson(value, `${where}: header "${key}"`) };
  };
  if (headers === null) return [];
  if (isFields(headers)) return Array.from(headers, ([key, value]) => header(key, value));
  if (!isList(headers)) throw new Error(`${where}: "headers" is neither a list nor an object`);
  return headers.map((each) => (isFields(each) ? header(each.get('key'), each.get('value')) : header(null)));
}

function count(value: Value | undefined, what: string): number | undefined {
  if (value === undefined || value === null) return undefined;
  const integer = isNumeric(value) ? integerOf(value) : undefined;
  if (typeof integer === 'number' && integer >= 0) return integer;
  throw new Error(`${what} must be a non-negative integer`);
}
