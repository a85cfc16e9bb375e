import { asError } from '../../core/platform/as-error.ts';
import { parseJson } from '../../values/json.ts';
import { type Fields, isFields, type Value } from '../../values/value.ts';
import { asBuffer } from '../record-json.ts';

const JSON_ARRAY_ADVICE = 'use --input json-array for an array or for indented JSON';

/** Parses a line as a JSON object. @throws Error naming the line */
export function jsonRow(line: Uint8Array, number: number): Fields {
  let row: Value;
  try {
    row = parseJson(asBuffer(line).toString());
  } catch (error) {
    const reason = asError(error).message.replace('invalid JSON: ', '');
    throw new Error(`line ${number} is not JSON: ${reason} (${JSON_ARRAY_ADVICE})`);
  }
  if (isFields(row)) return row;
  throw new Error(`line ${number} is not a JSON object (${JSON_ARRAY_ADVICE})`);
}
