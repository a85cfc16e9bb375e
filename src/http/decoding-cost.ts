/** Estimates the memory that a decoded value needs before the work is done. `[{},{},…]` needs 70 times its size. */

import { Decimal } from '../values/numbers.ts';
import { Branch, isFields, isList, type Value } from '../values/value.ts';

/** The size of an empty `Map`, or of an array with one item, in V8. No other decoded value is larger. */
export const CONTAINER_BYTES = 200;
/** The objects that a record of a request needs until it is acknowledged, besides its content. */
const RECORD_BYTES = 500;
/** Text takes two bytes per character, and a value is copied once more when it is encoded. */
const TEXT_BYTES = 3;
const MEMBER_BYTES = 40;
/** `printJson` builds base64 from one string object per character. */
const BINARY_BYTES = 48;

const code = (character: string): number => character.charCodeAt(0);
const [CLOSE_OBJECT, LINE_FEED, CARRIAGE_RETURN] = [code('}'), code('\n'), code('\r')];
/** Closing brackets count, because the nesting limit bounds the unclosed ones. */
const WEIGHTS = new Uint8Array(256);
for (const character of '}]') WEIGHTS[code(character)] = CONTAINER_BYTES;
for (const character of ',:\\') WEIGHTS[code(character)] = MEMBER_BYTES;

/** Returns the memory for parsed JSON. Punctuation also counts within strings, so the bound holds for any fragment and encoding. */
export function jsonCost(json: Uint8Array): number {
  let cost = TEXT_BYTES * json.length;
  for (let at = 0; at < json.length; at++) cost += WEIGHTS[json[at] as number] as number;
  return cost;
}

/** Returns the memory for the records in a body, each of which is an object or a line. */
export function recordsCost(body: Uint8Array, recordsMax: number): number {
  let count = 1;
  for (let at = 0; at < body.length && count < recordsMax; at++) {
    const byte = body[at];
    if (byte === CLOSE_OBJECT || byte === LINE_FEED || byte === CARRIAGE_RETURN) count++;
  }
  return count * RECORD_BYTES;
}

/** Returns the memory for printing a value, which repeats the names and symbols that its schema has only once. */
export function printingCost(value: Value): number {
  if (typeof value === 'string') return TEXT_BYTES * value.length;
  if (value instanceof Uint8Array) return BINARY_BYTES * value.length;
  if (value instanceof Decimal) return MEMBER_BYTES + TEXT_BYTES * value.scale;
  if (value instanceof Branch) return printingCost(value.name) + printingCost(value.value);
  let cost = MEMBER_BYTES;
  if (isList(value)) for (const item of value) cost += printingCost(item);
  if (isFields(value)) for (const [name, item] of value) cost += printingCost(name) + printingCost(item);
  return cost;
}
