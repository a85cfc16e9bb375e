/**
 * A lossless JSON parser, needed because schemas are compared by their text. Numbers keep their digits
 * (`1.0`, or a long above 2^53), and object members keep their order even if their names are numeric.
 */

import { InvalidSchema } from './format.ts';
import { spend, spendOnText } from './work-budget.ts';

export type Json = null | boolean | string | JsonNumber | readonly Json[] | JsonObject;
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

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|true|false|null|[[\]{}:,]/g;

/**
 * Parses JSON text, preserving the digits of numbers and the order of object members.
 * @throws InvalidSchema
 */
export function readJson(text: string): Json {
  checkLength(text);
  spend(text.length);
  try {
    JSON.parse(text);
  } catch (error) {
    throw new InvalidSchema(`not JSON: ${(error as Error).message}`);
  }
  // `JSON.parse` has validated the text, so the tokens need no further checks.
  const tokens = text.match(TOKEN) ?? [];
  let next = 0;
  const take = (): string => tokens[next++] as string;
  const ends = (bracket: string): boolean => {
    if (tokens[next] === ',') next++;
    if (tokens[next] !== bracket) return false;
    next++;
    return true;
  };
  const read = (depth: number): Json => {
    if (depth > MAX_DEPTH) throw new InvalidSchema(`nested deeper than ${MAX_DEPTH} levels`);
    const token = take();
    if (token === '{') {
      const members = new Map<string, Json>();
      while (!ends('}')) {
        const name = unquoted(take());
        next++; // the colon
        members.set(name, read(depth + 1));
      }
      return members;
    }
    if (token === '[') {
      const items: Json[] = [];
      while (!ends(']')) items.push(read(depth + 1));
      return items;
    }
    if (token.startsWith('"')) return unquoted(token);
    return /[-\d]/.test(token.charAt(0)) ? { digits: token } : (JSON.parse(token) as boolean | null);
  };
  return read(0);
}

const unquoted = (token: string): string =>
  token.includes('\\') ? (JSON.parse(token) as string) : token.slice(1, -1);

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
