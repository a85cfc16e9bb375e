/**
 * Decodes schemaless JSON for sinks. Keeping a `Map` for every object of a batch nearly doubles the CPU time
 * per record, so JSON that `JSON.parse` reads losslessly is kept as plain objects and converted on each
 * access.
 */

import { parseJson } from '../../values/json.ts';
import { numberOfText } from '../../values/numbers.ts';
import { ANY, type Type } from '../../values/type.ts';
import { DEPTH_MAX, type Value } from '../../values/value.ts';
import type { SinkValue } from './store.ts';

type Plain = null | boolean | number | string | Plain[] | { [name: string]: Plain };

/**
 * Decodes the text of a JSON key or value that has no schema.
 * @throws ValueError if `parseJson` rejects the text
 */
export function jsonValueOf(json: string): SinkValue {
  const plain = losslessPlainOf(json);
  return plain === undefined ? { value: parseJson(json), type: ANY, json } : new PlainJson(plain, json);
}

/**
 * Parses JSON with `JSON.parse`, or returns undefined if that may lose information. If the result serializes
 * back to the same text, no digits, duplicate keys or key order were lost.
 */
function losslessPlainOf(json: string): Plain | undefined {
  // Skip pretty-printed JSON, which `JSON.stringify` would not reproduce.
  if (json[json.indexOf('":') + 2] === ' ') return undefined;
  try {
    const plain: Plain = JSON.parse(json);
    const isShallow = json.length <= 2 * DEPTH_MAX || isWithin(plain, DEPTH_MAX);
    return isShallow && JSON.stringify(plain) === json ? plain : undefined;
  } catch {
    return undefined;
  }
}

function isWithin(plain: Plain, depth: number): boolean {
  if (typeof plain !== 'object' || plain === null) return true;
  return depth > 0 && Object.values(plain).every((each) => isWithin(each, depth - 1));
}

class PlainJson implements SinkValue {
  readonly type: Type = ANY;
  readonly json: string;
  readonly #plain: Plain;

  constructor(plain: Plain, json: string) {
    this.#plain = plain;
    this.json = json;
  }

  get value(): Value {
    return typedOf(this.#plain);
  }
}

function typedOf(plain: Plain): Value {
  if (typeof plain === 'number')
    return Math.abs(plain) <= Number.MAX_SAFE_INTEGER ? plain : numberOfText(String(plain));
  if (typeof plain !== 'object' || plain === null) return plain;
  if (Array.isArray(plain)) return plain.map(typedOf);
  const fields = new Map<string, Value>();
  for (const name in plain) fields.set(name, typedOf(plain[name] as Plain));
  return fields;
}
