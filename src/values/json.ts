/** Parses and prints values as JSON. The output of `printJson` round-trips through `parseJson` and `conform`. */

import { createScanner, type JSONScanner } from 'jsonc-parser';
import { base64Of } from './base64.ts';
import { ValueError } from './errors.ts';
import { compactInteger, Decimal, NumberLiteral, numberOfText } from './numbers.ts';
import { TimeValue } from './times.ts';
import { Branch, DEPTH_MAX, isFields, isList, type Scalar, type Value } from './value.ts';

/** The scanner's `SyntaxKind`, which is a `const enum` and cannot be imported. */
const TOKEN = {
  openBrace: 1,
  closeBrace: 2,
  openBracket: 3,
  closeBracket: 4,
  comma: 5,
  colon: 6,
  null: 7,
  true: 8,
  false: 9,
  string: 10,
  number: 11,
  lineBreak: 14,
  space: 15,
  end: 17,
} as const;

/**
 * Reads JSON (RFC 8259). Numbers keep every digit, and keys keep their order.
 * @throws ValueError for invalid JSON, and for a key that occurs twice with different values
 */
export function parseJson(text: string): Value {
  return new Parser(text).document();
}

class Parser {
  readonly #text: string;
  readonly #scanner: JSONScanner;

  constructor(text: string) {
    this.#text = text;
    this.#scanner = createScanner(text);
  }

  document(): Value {
    const value = this.#value(this.#next(), 0);
    if (this.#next() !== TOKEN.end) throw this.#unexpected();
    return value;
  }

  #next(): number {
    let token: number = this.#scanner.scan();
    while (token === TOKEN.space || token === TOKEN.lineBreak) token = this.#scanner.scan();
    if (this.#scanner.getTokenError()) throw this.#unexpected();
    return token;
  }

  #value(token: number, depth: number): Value {
    if (depth > DEPTH_MAX) throw new ValueError('', `the JSON is nested deeper than ${DEPTH_MAX} levels`);
    switch (token) {
      case TOKEN.string:
        return this.#scanner.getTokenValue();
      case TOKEN.number:
        return numberOfText(this.#scanner.getTokenValue());
      case TOKEN.null:
        return null;
      case TOKEN.true:
      case TOKEN.false:
        return token === TOKEN.true;
      case TOKEN.openBrace:
        return this.#object(depth + 1);
      case TOKEN.openBracket:
        return this.#array(depth + 1);
      default:
        throw this.#unexpected();
    }
  }

  #object(depth: number): Value {
    const fields = new Map<string, Value>();
    for (let token = this.#next(); token !== TOKEN.closeBrace; token = this.#next()) {
      if (fields.size > 0) token = this.#after(TOKEN.comma, token);
      if (token !== TOKEN.string) throw this.#unexpected();
      const name = this.#scanner.getTokenValue();
      const value = this.#value(this.#after(TOKEN.colon, this.#next()), depth);
      const earlier = fields.get(name);
      if (earlier !== undefined && printJson(earlier) !== printJson(value))
        throw new ValueError('', `the key ${excerpt(name)} occurs twice with different values`);
      fields.set(name, value);
    }
    return fields;
  }

  #array(depth: number): Value {
    const items: Value[] = [];
    for (let token = this.#next(); token !== TOKEN.closeBracket; token = this.#next())
      items.push(this.#value(items.length > 0 ? this.#after(TOKEN.comma, token) : token, depth));
    return items;
  }

  #after(expected: number, token: number): number {
    if (token !== expected) throw this.#unexpected();
    return this.#next();
  }

  #unexpected(): ValueError {
    const at = this.#scanner.getTokenOffset();
    const found = at < this.#text.length ? excerpt(this.#text.slice(at, at + 20)) : 'end';
    return new ValueError('', `invalid JSON: unexpected ${found} at position ${at}`);
  }
}

export interface PrintOptions {
  /**
   * The format of dates and times: ISO 8601 by default, or `epoch` for the underlying number, such as
   * milliseconds since 1970.
   */
  readonly times?: 'iso' | 'epoch';
  /** Decimals and bigints are strings by default, because many readers round JSON numbers. `bare` prints numbers. */
  readonly numbers?: 'quoted' | 'bare';
}

/** Prints a value on one line. Bytes are base64. NaN and the infinities are strings, as in Protobuf's JSON mapping. */
export function printJson(value: Value, options: PrintOptions = {}): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'number' && Number.isFinite(value)) return numberText(value);
  if (value === null || typeof value === 'boolean' || value instanceof NumberLiteral) return String(value);
  if (isFields(value)) {
    let text = '';
    for (const [name, each] of value)
      text += `${text && ','}${JSON.stringify(name)}:${printJson(each, options)}`;
    return `{${text}}`;
  }
  if (isList(value)) return `[${value.map((each) => printJson(each, options)).join()}]`;
  if (value instanceof Branch) return `{${JSON.stringify(value.name)}:${printJson(value.value, options)}}`;
  if (value instanceof TimeValue && options.times === 'epoch')
    return printJson(compactInteger(value.count), options);
  const isBare = options.numbers === 'bare' && (typeof value === 'bigint' || value instanceof Decimal);
  return isBare ? String(value) : `"${scalarText(value)}"`;
}

/** The text of a scalar without quotes, for a cell of a table. */
export function scalarText(value: Scalar): string {
  if (value instanceof Uint8Array) return base64Of(value);
  return typeof value === 'number' ? numberText(value) : String(value);
}

const numberText = (value: number): string => (Object.is(value, -0) ? '-0.0' : String(value));

const EXCERPT_LENGTH_MAX = 80;

/** Returns a value's JSON, truncated for use in an error message. */
export function excerpt(value: Value): string {
  const text = printJson(value, { numbers: 'bare' });
  return text.length > EXCERPT_LENGTH_MAX ? `${text.slice(0, EXCERPT_LENGTH_MAX)}...` : text;
}
