/**
 * Reads and writes the JSON of schemas. Schemas are compared by their text, so numbers keep their digits
 * (`1.0`, or a long above 2^53), and object members keep their order.
 */

import { type JsonDialect, type JsonTree, parseLossless } from '../../../core/platform/text/json-parser.ts';
import { InvalidSchema } from './format.ts';
import { spend, spendOnText } from './work-budget.ts';

export type Json = JsonTree<JsonNumber>;
export type JsonObject = ReadonlyMap<string, Json>;
interface JsonNumber {
  readonly digits: string;
}

/** The maximum length of a schema. A longer one would not fit in a record of `_schemas`. */
const MAX_LENGTH = 1_000_000;
/**
 * The maximum JSON nesting depth. It is well above the depth of real schemas, and well below the depth that
 * overflows the stack.
 */
const MAX_DEPTH = 500;

/** Stored schemas may repeat a member's name, so the last value counts. */
const SCHEMAS: JsonDialect<JsonNumber> = {
  depthMax: MAX_DEPTH,
  numberOf: (digits) => ({ digits }),
  tooDeep: () => new InvalidSchema(`nested deeper than ${MAX_DEPTH} levels`),
  unexpected: (_, position) => new InvalidSchema(`not JSON: unexpected token at position ${position}`),
};

/**
 * Parses JSON text, preserving the digits of numbers and the order of object members.
 * @throws InvalidSchema
 */
export function readJson(text: string): Json {
  checkLength(text);
  spend(text.length);
  // `JSON.parse` explains a syntax error better, and finds one that lies below the depth limit.
  try {
    JSON.parse(text);
  } catch (error) {
    throw new InvalidSchema(`not JSON: ${(error as Error).message}`);
  }
  return parseLossless(text, SCHEMAS);
}

/**
 * Checks the length of a schema's text.
 * @throws InvalidSchema if the text is longer than `MAX_LENGTH`
 */
export function checkLength(text: string): void {
  if (text.length > MAX_LENGTH) {
    throw new InvalidSchema(`${text.length} characters long, the limit is ${MAX_LENGTH}`);
  }
}

export function writeJson(json: Json): string {
  if (isObject(json)) return spendOnText(`{${[...json].map(([name, value]) => member(name, value)).join()}}`);
  if (isArray(json)) return spendOnText(`[${json.map(writeJson).join()}]`);
  return isNumber(json) ? json.digits : JSON.stringify(json);
}

/** Serializes JSON with sorted object keys. */
export function sortedJson(json: Json): string {
  spend(1);
  if (isArray(json)) return spendOnText(`[${json.map(sortedJson).join()}]`);
  if (!isObject(json)) return spendOnText(writeJson(json));
  const members = [...json].sort(([a], [b]) => (a < b ? -1 : 1));
  return spendOnText(
    `{${members.map(([name, value]) => `${JSON.stringify(name)}:${sortedJson(value)}`).join()}}`,
  );
}

/** Returns the first 80 characters of a value, for error messages. */
export function excerpt(json: Json): string {
  const text = writeJson(json);
  return text.length > 80 ? `${text.slice(0, 80)}...` : text;
}

const member = (name: string, value: Json): string => `${JSON.stringify(name)}:${writeJson(value)}`;

export const isObject = (json: Json | undefined): json is JsonObject => json instanceof Map;
export const isArray = (json: Json | undefined): json is readonly Json[] => Array.isArray(json);
export const isNumber = (json: Json | undefined): json is JsonNumber =>
  typeof json === 'object' && json !== null && 'digits' in json;
