/** Reads the input of `produce` in the selected format. The readers of row formats are loaded on demand. */

import { nearest } from '../../core/platform/text/nearest.ts';
import { utf8Of } from '../../core/platform/text/text-encoding.ts';
import type { Type } from '../../values/type.ts';
import { bare, isFields } from '../../values/value.ts';
import { UsageError } from '../run.ts';
import type { CsvInputOptions } from './csv-rows.ts';
import { isVerbatim, type PiecesOptions, piecesOf, textEncodingOf } from './input-pieces.ts';
import { type Chunks, decompressed, type InputSource, peek } from './input-source.ts';
import { hasRows, lineParser, type ParserOptions } from './line-parser.ts';
import {
  type Batches,
  describePosition,
  type InputRecord,
  type LineParser,
  type Positioned,
  type Row,
} from './line-record.ts';
import { lookalike } from './lookalike.ts';

export interface InputOptions extends ParserOptions, PiecesOptions, CsvInputOptions {
  readonly file?: string | undefined;
}

export const RECORD_BYTES_MAX = 16 * 1024 * 1024;

export class InputReader {
  readonly #options: InputOptions;
  readonly #warn: (text: string) => void;
  readonly #parse: LineParser;
  readonly #pieces: (chunks: Chunks) => AsyncIterable<Uint8Array[]>;

  /** @throws UsageError when the options contradict each other */
  constructor(options: InputOptions, warn: (text: string) => void) {
    if (
      options.input !== 'csv' &&
      (options.csvSeparator ?? options.skipLines ?? options.spreadsheet) !== undefined
    )
      throw new UsageError('--csv-separator, --skip-lines and --spreadsheet require --input csv');
    if (
      options.input !== 'csv' &&
      (options.nullMarker ?? options.backslashEscapes ?? options.emptyRows) !== undefined
    )
      throw new UsageError('--empty-rows, --null-marker and --backslash-escapes require --input csv');
    this.#options = options;
    this.#warn = warn;
    this.#parse = lineParser(options);
    this.#pieces = piecesOf(options, RECORD_BYTES_MAX);
  }

  /**
   * Yields the records of the input in batches.
   * @param valueType the type declared by the value schema, if any
   */
  async *read(source: InputSource, valueType?: Type): Batches<InputRecord> {
    if (!hasRows(this.#options.input)) return yield* this.#lines(source);
    for await (const rows of await this.#rows(source, valueType))
      yield rows.map((row) => ({
        unit: row.unit,
        number: row.number,
        line: row.line,
        record: this.#recordOf(row),
      }));
  }

  async *#lines(source: InputSource): Batches<InputRecord> {
    const bytes = isVerbatim(this.#options) ? source.read() : decompressed(source.read());
    const { head, chunks } = await peek(bytes, () => true);
    const { input, file, keySeparator, headerSeparator } = this.#options;
    const isPlain = (input ?? keySeparator ?? headerSeparator) === undefined;
    const warning = isPlain && this.#options.delimiter === undefined ? lookalike(head, file) : undefined;
    if (warning) this.#warn(warning);
    let number = 0;
    for await (const lines of this.#pieces(chunks)) {
      const batch: Positioned<InputRecord>[] = [];
      for (const line of lines) {
        const record = this.#parse(line, ++number);
        if (record) batch.push({ unit: 'line', number, record });
      }
      yield batch;
    }
  }

  async #rows(source: InputSource, valueType: Type | undefined): Promise<AsyncIterable<readonly Row[]>> {
    const { input, encoding } = this.#options;
    if (input === 'parquet' && source.fd !== undefined)
      return (await import('./parquet/rows.ts')).parquetRows(source.fd, source.signal);
    const bytes = decompressed(source.read());
    if (input === 'avro') return (await import('./avro-container.ts')).avroRows(bytes);
    const text = utf8Of(bytes, textEncodingOf(encoding));
    if (input === 'json-array')
      return (await import('./json-array.ts')).jsonArrayRows(text, RECORD_BYTES_MAX);
    const { csvRows } = await import('./csv-rows.ts');
    return csvRows(text, this.#options, { valueType, rowBytesMax: RECORD_BYTES_MAX, warn: this.#warn });
  }

  #recordOf(row: Row): InputRecord {
    const { keyField: field } = this.#options;
    const { separator } = row;
    const value = { value: row.record, separator };
    if (field === undefined) return { key: null, value };
    const fields = bare(row.record);
    const key = isFields(fields) ? fields.get(field) : undefined;
    if (key === undefined) {
      const similar = isFields(fields) ? nearest(field, fields.keys()) : undefined;
      const advice = similar ? `; the nearest is "${similar}"` : '';
      throw new Error(`${describePosition(row)} has no field "${field}"${advice}`);
    }
    return {
      key: key === null || (separator && key === '') ? null : { value: key, separator, field },
      value,
    };
  }
}
