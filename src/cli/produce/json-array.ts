/**
 * Reads the input of `produce --input json-array`. Each item of a top-level array becomes a record, and so
 * does any other top-level JSON value, as in the indented output of `jq`.
 */

import { asError } from '../../platform/as-error.ts';
import { parseJson } from '../../values/json.ts';
import type { Value } from '../../values/value.ts';
import { utf8Text } from '../record-json.ts';
import type { Chunks } from './input-source.ts';
import { type Batches, describePosition, type Position, type Positioned } from './line-record.ts';

const code = (character: string): number => character.charCodeAt(0);
const [QUOTE, BACKSLASH, COMMA, LINE_FEED] = [code('"'), code('\\'), code(','), code('\n')];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [code('['), code(']'), code('{'), code('}')];

const isSpace = (byte: number): boolean =>
  byte === 0x20 || byte === LINE_FEED || byte === 0x0d || byte === 0x09;

/** Yields the items of JSON arrays in a UTF-8 stream, without holding a whole array in memory. */
export async function* jsonArrayRows(text: Chunks, itemBytesMax: number): Batches<Value> {
  const splitter = new Splitter(itemBytesMax);
  for await (const chunk of text) yield splitter.read(chunk);
  yield splitter.end();
}

/**
 * Splits streamed JSON into array items. It only finds their boundaries, and leaves validation to
 * `parseJson`.
 */
class Splitter {
  readonly #itemBytesMax: number;
  /** The last token read in the top-level array, or `document` outside an array. */
  #after: 'document' | 'open' | 'item' | 'comma' = 'document';
  #line = 1;
  #rows = 0;
  /** The position of the array item that is being read; undefined between items. */
  #position: Position | undefined;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** True inside a number, true, false or null, which have no closing delimiter. */
  #isWord = false;

  constructor(itemBytesMax: number) {
    this.#itemBytesMax = itemBytesMax;
  }

  read(chunk: Uint8Array): Positioned<Value>[] {
    const rows: Positioned<Value>[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (this.#position && this.#isWord && (isSpace(byte) || byte === COMMA || byte === CLOSE_ARRAY))
        rows.push(this.#finish(this.#position, chunk.subarray(start, at)));
      if (!this.#position) {
        this.#between(byte);
        start = at;
      }
      if (this.#position && !this.#isWord && this.#endsItem(byte))
        rows.push(this.#finish(this.#position, chunk.subarray(start, at + 1)));
      if (byte === LINE_FEED) this.#line++;
    }
    if (this.#position) this.#keep(this.#position, chunk.subarray(start));
    return rows;
  }

  end(): Positioned<Value>[] {
    if (this.#after !== 'document')
      throw new Error(`line ${this.#line}: the input ends inside the JSON array`);
    return this.#position ? [this.#finish(this.#position, new Uint8Array(0))] : [];
  }

  #between(byte: number): void {
    if (isSpace(byte)) return;
    const after = this.#after;
    if (byte === OPEN_ARRAY && after === 'document') this.#after = 'open';
    else if (byte === CLOSE_ARRAY && (after === 'open' || after === 'item')) this.#after = 'document';
    else if (byte === COMMA && after === 'item') this.#after = 'comma';
    else if (after === 'item' || byte === COMMA || byte === CLOSE_ARRAY)
      throw new Error(
        `line ${this.#line}: invalid JSON: unexpected "${String.fromCharCode(byte)}"${after === 'comma' ? ' after a comma' : ''}`,
      );
    else {
      this.#position = { unit: 'row', number: ++this.#rows, line: this.#line };
      this.#isWord = byte !== QUOTE && byte !== OPEN_ARRAY && byte !== OPEN_OBJECT;
    }
  }

  #endsItem(byte: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === QUOTE) this.#isInString = !this.#isInString;
    else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) this.#depth++;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) this.#depth--;
    return this.#depth === 0 && !this.#isInString;
  }

  #keep(position: Position, part: Uint8Array): void {
    this.#parts.push(part);
    this.#bytes += part.length;
    if (this.#bytes > this.#itemBytesMax)
      throw new Error(
        `${describePosition(position)} is longer than ${this.#itemBytesMax} bytes, the most that a record can hold`,
      );
  }

  #finish(position: Position, last: Uint8Array): Positioned<Value> {
    this.#keep(position, last);
    const text = utf8Text(this.#parts.length === 1 ? last : Buffer.concat(this.#parts));
    this.#parts = [];
    this.#bytes = 0;
    this.#position = undefined;
    if (this.#after !== 'document') this.#after = 'item';
    if (text === undefined)
      throw new Error(
        `${describePosition(position)} is not UTF-8 (name the encoding, such as --encoding windows-1252)`,
      );
    try {
      return { unit: 'row', number: position.number, line: position.line, record: parseJson(text) };
    } catch (cause) {
      throw new Error(`${describePosition(position)}: ${asError(cause).message}`, { cause });
    }
  }
}
