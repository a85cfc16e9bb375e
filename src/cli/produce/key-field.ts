import { isUtf8 } from 'node:buffer';
import { parseJson, printJson } from '../../values/json.ts';
import { asBuffer } from '../record-json.ts';
import { jsonRow } from './json-row.ts';
import type { InputRecord } from './line-record.ts';

/**
 * Extracts the record key from a field of a JSON line, or returns null for a null key. Without a key schema,
 * an array or object is used exactly as written. Serializing it again could change its bytes, and therefore
 * the partition that it hashes to.
 */
export function keyInField(
  line: Uint8Array,
  field: string,
  number: number,
  hasSchema: boolean,
): InputRecord['key'] {
  const value = jsonRow(line, number).get(field);
  if (value === undefined) throw new Error(`line ${number} has no field "${field}"`);
  if (value === null) return null;
  if (!isUtf8(line) && printJson(value).includes('\ufffd'))
    throw new Error(`line ${number}: the key is not UTF-8`);
  if (hasSchema || typeof value !== 'object') return { value, field };
  return Buffer.from(sourceOf(asBuffer(line).toString(), field));
}

/**
 * Returns the source text of a field's value in a valid JSON object. If the field is repeated, the last one
 * wins.
 */
export function sourceOf(object: string, field: string): string {
  let source = '';
  let name = object.indexOf('"');
  while (name >= 0) {
    const nameEnd = stringEnd(object, name);
    const start = object.indexOf(':', nameEnd) + 1;
    const end = valueEnd(object, start);
    if (parseJson(object.slice(name, nameEnd)) === field) source = object.slice(start, end).trim();
    name = object.indexOf('"', end);
  }
  return source;
}

/** Returns the index after the closing quote of the string that begins at `start`. */
function stringEnd(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/** Returns the index of the comma or brace after the value that begins at `start`. */
function valueEnd(text: string, start: number): number {
  let depth = 0;
  let at = start;
  while (at < text.length) {
    const letter = text[at];
    if (depth === 0 && (letter === ',' || letter === '}')) break;
    if (letter === '{' || letter === '[') depth++;
    if (letter === '}' || letter === ']') depth--;
    at = letter === '"' ? stringEnd(text, at) : at + 1;
  }
  return at;
}
