/** Reads one Parquet column chunk, a page at a time. */

import { crc32 } from 'node:zlib';
import type { ColumnMetaData, DataReader, PageHeader, SchemaTree } from 'hyparquet';
import { parquetHeader } from 'hyparquet/src/column.js';
import { DEFAULT_PARSERS } from 'hyparquet/src/convert.js';
import { getMaxDefinitionLevel } from 'hyparquet/src/schema.js';
import type { ColumnDecoder } from 'hyparquet/src/types.js';
import { asError } from '../../../core/platform/as-error.ts';
import type { Scalar } from '../../../values/value.ts';
import { checkBlockBytes } from '../binary-blocks.ts';
import { dataPage, dictionaryValues, type Page, readerOf } from './page.ts';
import { type Physical, scalarConverter } from './scalars.ts';

/** A cursor over the entries of a column. Each has a definition level, a repetition level and, unless it is null, a value. */
export class ColumnCursor {
  readonly #bytes: Uint8Array;
  readonly #reader: DataReader;
  readonly #decoder: ColumnDecoder;
  readonly #convert: (value: Physical) => Scalar;
  readonly #definitionMax: number;
  #dictionary: ArrayLike<Physical> = [];
  /** The number of column entries in the pages that have not been decoded yet. */
  #unread: number;
  #page: Page = { definitions: [], repetitions: [], values: [] };
  #entry = 0;
  #value = 0;

  /** @param schemaPath the Parquet schema nodes from the root down to this column */
  constructor(bytes: Uint8Array, metadata: ColumnMetaData, schemaPath: SchemaTree[]) {
    const { element } = schemaPath.at(-1) as SchemaTree;
    const { type, codec, path_in_schema: pathInSchema } = metadata;
    this.#bytes = bytes;
    this.#reader = readerOf(bytes);
    this.#decoder = { pathInSchema, type, element, schemaPath, codec, parsers: DEFAULT_PARSERS };
    this.#convert = scalarConverter(element);
    this.#definitionMax = getMaxDefinitionLevel(schemaPath);
    this.#unread = Number(metadata.num_values);
    if (type === undefined || type !== element.type)
      throw this.#error('its type is unknown, or differs from the schema');
  }

  get isDone(): boolean {
    try {
      while (this.#entry >= this.#page.definitions.length && this.#unread > 0) this.#readPage();
    } catch (cause) {
      throw this.#error(asError(cause).message);
    }
    return this.#entry >= this.#page.definitions.length;
  }

  get definition(): number {
    if (this.isDone) throw this.#error('it has too few values');
    return this.#page.definitions[this.#entry] ?? 0;
  }

  /** The repetition level of the next entry. It is 0 at the start of a row and at the end of the column. */
  get repetition(): number {
    return this.isDone ? 0 : (this.#page.repetitions[this.#entry] ?? 0);
  }

  /**
   * Skips a column entry that has no value, because the field at definition level `level` is null or an empty
   * list.
   */
  skip(level: number): void {
    if (this.definition >= level) throw this.#error('its levels contradict those of another column');
    this.#entry++;
  }

  next(): Scalar {
    if (this.definition !== this.#definitionMax) throw this.#error('its levels contradict the schema');
    this.#entry++;
    const value = this.#page.values[this.#value++];
    if (value === undefined) throw this.#error('a value is missing');
    try {
      return this.#convert(value);
    } catch (cause) {
      throw this.#error(asError(cause).message);
    }
  }

  #readPage(): void {
    if (this.#reader.offset >= this.#bytes.length) throw new Error('it has too few pages');
    const header = parquetHeader(this.#reader);
    const bytes = this.#pageBytes(header);
    if (header.type === 'DICTIONARY_PAGE') {
      this.#dictionary = dictionaryValues(bytes, header, this.#decoder);
      return;
    }
    this.#page = dataPage(bytes, header, this.#decoder, this.#dictionary);
    this.#unread -= this.#page.definitions.length;
    this.#entry = 0;
    this.#value = 0;
  }

  #pageBytes(header: PageHeader): Uint8Array {
    checkBlockBytes(header.uncompressed_page_size);
    const start = this.#reader.offset;
    this.#reader.offset += checkBlockBytes(header.compressed_page_size);
    if (this.#reader.offset > this.#bytes.length) throw new Error('a page is truncated');
    const bytes = this.#bytes.subarray(start, this.#reader.offset);
    if (header.crc !== undefined && header.crc >>> 0 !== crc32(bytes))
      throw new Error('the checksum of a page is wrong');
    return bytes;
  }

  #error(reason: string): Error {
    return new Error(`column ${this.#decoder.pathInSchema.join('.')}: ${reason}`);
  }
}
