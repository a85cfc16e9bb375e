/**
 * Reads the input of `produce --input json-array`. Each item of a top-level array becomes a record, and so
 * does any other top-level JSON value, as in the indented output of `jq`.
 */

import { asError } from '../../core/platform/as-error.ts';
import { parseJson } from '../../values/json.ts';
import { isJsonSpace, JsonSplitter } from '../../values/json-splitter.ts';
import type { Value } from '../../values/value.ts';
import { utf8Text } from '../record-json.ts';
import type { Chunks } from './input-source.ts';
import { type Batches, describePosition, type Position, type Positioned } from './line-record.ts';

const code = (character: string): number => character.charCodeAt(0);
const [COMMA, LINE_FEED, OPEN_ARRAY, CLOSE_ARRAY] = [code(','), code('\n'), code('['), code(']')];

/** Yields the items of JSON arrays in a UTF-8 stream, without holding a whole array in memory. */
export async function* jsonArrayRows(text: Chunks, itemBytesMax: number): Batches<Value> {
  const reader = new RowReader(itemBytesMax);
  for await (const chunk of text) yield reader.read(chunk);
  yield reader.end();
}

/** Reads the punctuation of top-level arrays, and parses the values between it. */
class RowReader {
  readonly #splitter = new JsonSplitter('values');
  readonly #itemBytesMax: number;
  /** The last token read in the top-level array, or `document` outside an array. */
  #after: 'document' | 'open' | 'item' | 'comma' = 'document';
  #line = 1;
  #rows = 0;
  /** The position of the array item that is being read; undefined between items. */
  #position: Position | undefined;

  constructor(itemBytesMax: number) {
    this.#itemBytesMax = itemBytesMax;
  }

  read(chunk: Uint8Array): Positioned<Value>[] {
    const rows: Positioned<Value>[] = [];
    for (let at = 0; at < chunk.length;) {
      if (!this.#position) this.#between(chunk[at] as number);
      const position = this.#position;
      let end = at + 1;
      if (position) {
        const read = this.#splitter.read(chunk, at);
        this.#checkSize(position, read.value ?? this.#splitter.pending);
        if (read.value) rows.push(this.#finish(position, read.value));
        end = read.end;
      }
      for (; at < end; at++) if (chunk[at] === LINE_FEED) this.#line++;
    }
    return rows;
  }

  end(): Positioned<Value>[] {
    if (this.#after !== 'document')
      throw new Error(`line ${this.#line}: the input ends inside the JSON array`);
    return this.#position ? [this.#finish(this.#position, this.#splitter.pending)] : [];
  }

  #between(byte: number): void {
    if (isJsonSpace(byte)) return;
    const after = this.#after;
    if (byte === OPEN_ARRAY && after === 'document') this.#after = 'open';
    else if (byte === CLOSE_ARRAY && (after === 'open' || after === 'item')) this.#after = 'document';
    else if (byte === COMMA && after === 'item') this.#after = 'comma';
    else if (after === 'item' || byte === COMMA || byte === CLOSE_ARRAY)
      throw new Error(
        `line ${this.#line}: invalid JSON: unexpected "${String.fromCharCode(byte)}"${after === 'comma' ? ' after a comma' : ''}`,
      );
    else this.#position = { unit: 'row', number: ++this.#rows, line: this.#line };
  }

  #checkSize(position: Position, item: Uint8Array): void {
    if (item.length > this.#itemBytesMax)
      throw new Error(
        `${describePosition(position)} is longer than ${this.#itemBytesMax} bytes, the most that a record can hold`,
      );
  }

  #finish(position: Position, item: Uint8Array): Positioned<Value> {
    const text = utf8Text(item);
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
