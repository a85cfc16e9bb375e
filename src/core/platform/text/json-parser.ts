/** A lossless JSON parser (RFC 8259). Numbers keep their digits, and members keep their order even if their names are numeric. */

import { createScanner, type JSONScanner } from 'jsonc-parser';

/** Parsed JSON whose numbers have the type `N`. */
export type JsonTree<N> =
  null | boolean | string | N | readonly JsonTree<N>[] | ReadonlyMap<string, JsonTree<N>>;

/** The choices that RFC 8259 leaves to the reader, and the reader's errors. */
export interface JsonDialect<N> {
  readonly depthMax: number;
  numberOf(digits: string): N;
  /** Called when a name occurs again in an object. Unless it throws, the later value replaces the earlier one. */
  onDuplicate?(name: string, earlier: JsonTree<N>, later: JsonTree<N>): void;
  tooDeep(): Error;
  /** `position` is the offset of the invalid token, or the length of a text that ends early. */
  unexpected(text: string, position: number): Error;
}

export const parseLossless = <N>(text: string, dialect: JsonDialect<N>): JsonTree<N> =>
  new Parser(text, dialect).document();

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

class Parser<N> {
  readonly #text: string;
  readonly #scanner: JSONScanner;
  readonly #dialect: JsonDialect<N>;

  constructor(text: string, dialect: JsonDialect<N>) {
    this.#dialect = dialect;
    this.#text = text;
    this.#scanner = createScanner(text);
  }

  document(): JsonTree<N> {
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

  #value(token: number, depth: number): JsonTree<N> {
    if (depth > this.#dialect.depthMax) throw this.#dialect.tooDeep();
    switch (token) {
      case TOKEN.string:
        return this.#scanner.getTokenValue();
      case TOKEN.number:
        return this.#dialect.numberOf(this.#scanner.getTokenValue());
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

  #object(depth: number): JsonTree<N> {
    const fields = new Map<string, JsonTree<N>>();
    for (let token = this.#next(); token !== TOKEN.closeBrace; token = this.#next()) {
      if (fields.size > 0) token = this.#after(TOKEN.comma, token);
      if (token !== TOKEN.string) throw this.#unexpected();
      const name = this.#scanner.getTokenValue();
      const value = this.#value(this.#after(TOKEN.colon, this.#next()), depth);
      const earlier = fields.get(name);
      if (earlier !== undefined) this.#dialect.onDuplicate?.(name, earlier, value);
      fields.set(name, value);
    }
    return fields;
  }

  #array(depth: number): JsonTree<N> {
    const items: JsonTree<N>[] = [];
    for (let token = this.#next(); token !== TOKEN.closeBracket; token = this.#next())
      items.push(this.#value(items.length > 0 ? this.#after(TOKEN.comma, token) : token, depth));
    return items;
  }

  #after(expected: number, token: number): number {
    if (token !== expected) throw this.#unexpected();
    return this.#next();
  }

  #unexpected(): Error {
    return this.#dialect.unexpected(this.#text, this.#scanner.getTokenOffset());
  }
}
