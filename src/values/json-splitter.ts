/** Finds the ends of JSON values in a stream of UTF-8, wherever its chunks end. It leaves validation to the parser. */

const code = (character: string): number => character.charCodeAt(0);
const [QUOTE, BACKSLASH, COMMA, SPACE] = [code('"'), code('\\'), code(','), code(' ')];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [code('['), code(']'), code('{'), code('}')];
const NOTHING = new Uint8Array(0);

export const isJsonSpace = (byte: number): boolean =>
  byte === SPACE || byte === 0x0a || byte === 0x0d || byte === 0x09;

/** Returns the position of the next quote or backslash, or else that of the last byte. */
function skipText(chunk: Uint8Array, start: number): number {
  let at = start;
  for (const last = chunk.length - 1; at < last; at++) if (chunk[at] === 0x22 || chunk[at] === 0x5c) break;
  return at;
}

export class JsonSplitter {
  readonly #onlyObjects: boolean;
  #pending: Uint8Array = NOTHING;
  #pendingBytes = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** True inside a number, true, false or null, which have no closing delimiter. */
  #isWord = false;

  /**
   * With `objects`, only a closing brace ends a value. Anything between two objects becomes part of the second,
   * and an unbalanced square bracket spoils one object instead of the rest of the stream.
   */
  constructor(splits: 'objects' | 'values' = 'objects') {
    this.#onlyObjects = splits === 'objects';
  }

  /** The beginning of a value that is not complete yet. */
  get pending(): Uint8Array {
    return this.#pending.subarray(0, this.#pendingBytes);
  }

  /** Returns the values that the chunk completes, without the white space between them. */
  push(chunk: Uint8Array): Uint8Array[] {
    const values: Uint8Array[] = [];
    for (let at = 0; at < chunk.length;) {
      if (this.#pendingBytes === 0 && (chunk[at] as number) <= SPACE) at++;
      else {
        const { value, end } = this.read(chunk, at);
        if (value) values.push(value);
        at = end;
      }
    }
    return values;
  }

  /** Continues the pending value at `start`, or begins one there. Stops at the end of the value or of the chunk. */
  read(chunk: Uint8Array, start: number): { readonly value?: Uint8Array; readonly end: number } {
    if (this.#pendingBytes === 0 && !this.#onlyObjects)
      this.#isWord = ![QUOTE, OPEN_ARRAY, OPEN_OBJECT].includes(chunk[start] as number);
    for (let at = start; at < chunk.length; at++) {
      if (this.#isInString && !this.#isEscaped) at = skipText(chunk, at);
      const byte = chunk[at] as number;
      if (this.#isWord ? isJsonSpace(byte) || byte === COMMA || byte === CLOSE_ARRAY : this.#closes(byte)) {
        const end = this.#isWord ? at : at + 1;
        const last = chunk.subarray(start, end);
        const value = this.#pendingBytes === 0 ? last : this.#append(last);
        this.#pending = NOTHING;
        this.#pendingBytes = 0;
        return { value, end };
      }
    }
    this.#append(chunk.subarray(start));
    return { end: chunk.length };
  }

  /** Returns the pending bytes. The buffer grows geometrically, so that tiny chunks cost linear time. */
  #append(part: Uint8Array): Uint8Array {
    const length = this.#pendingBytes + part.length;
    if (length > this.#pending.length) {
      const grown = new Uint8Array(this.#pendingBytes + length);
      grown.set(this.pending);
      this.#pending = grown;
    }
    this.#pending.set(part, this.#pendingBytes);
    this.#pendingBytes = length;
    return this.pending;
  }

  #closes(byte: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === QUOTE) {
      this.#isInString = !this.#isInString;
      return !this.#onlyObjects && !this.#isInString && this.#depth === 0;
    } else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
    else if (byte === OPEN_OBJECT || (byte === OPEN_ARRAY && !this.#onlyObjects)) this.#depth++;
    else if (byte === CLOSE_OBJECT || (byte === CLOSE_ARRAY && !this.#onlyObjects)) {
      this.#depth = Math.max(0, this.#depth - 1);
      return this.#depth === 0;
    }
    return false;
  }
}
