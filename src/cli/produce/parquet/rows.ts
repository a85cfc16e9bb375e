/**
 * Reads a Parquet file for `produce --input parquet`. The reader keeps one compressed row group in memory,
 * and one decoded page of each column.
 */

import { fstatSync, readSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import {
  type ColumnChunk,
  type FileMetaData,
  parquetMetadata,
  parquetSchema,
  type SchemaTree,
} from 'hyparquet';
import { asError } from '../../../core/platform/as-error.ts';
import type { Value } from '../../../values/value.ts';
import { asBuffer } from '../../record-json.ts';
import { ROWS_PER_BATCH } from '../binary-blocks.ts';
import type { Batches, Positioned } from '../line-record.ts';
import { rowReader } from './assembly.ts';
import { ColumnCursor } from './column.ts';

/** A Parquet file ends with the 4-byte length of its metadata and 4 magic bytes. */
const FOOTER_BYTES = 8;
/**
 * Extra bytes to read after a column chunk, because early releases of parquet-mr omitted the dictionary page
 * header from the chunk's size.
 */
const SIZE_SLACK_BYTES = 100;

/**
 * Yields the rows of a Parquet file in batches.
 * @throws Error that names the unreadable row and column
 */
export async function* parquetRows(fd: number, signal: AbortSignal): Batches<Value> {
  const metadata = readMetadata(fd);
  let number = 0;
  try {
    for (const group of metadata.row_groups) {
      if (group.num_rows === 0n) continue;
      const chunks = [...group.columns];
      const { read, columns } = rowReader(parquetSchema(metadata), (path) =>
        openColumn(fd, chunks.shift(), path),
      );
      if (columns.length === 0 || chunks.length > 0)
        throw new Error('the columns of a row group differ from the schema');
      for (let left = Number(group.num_rows); left > 0; left -= ROWS_PER_BATCH) {
        // File reads are synchronous, so yield to the event loop to handle Ctrl-C and network I/O.
        await setImmediate(undefined, { signal });
        const rows: Positioned<Value>[] = [];
        while (rows.length < Math.min(left, ROWS_PER_BATCH)) {
          if (columns.some((column) => column.repetition !== 0))
            throw new Error('a column begins inside a list');
          const record = read();
          rows.push({ unit: 'row', number: ++number, record });
        }
        yield rows;
      }
      if (!columns.every((column) => column.isDone))
        throw new Error('a column has more values than its row group');
    }
  } catch (cause) {
    if (signal.aborted) throw cause;
    throw new Error(`row ${number + 1} of the Parquet file cannot be read: ${asError(cause).message}`, {
      cause,
    });
  }
}

function readMetadata(fd: number): FileMetaData {
  const { size } = fstatSync(fd);
  const footer = asBuffer(readRange(fd, Math.max(0, size - FOOTER_BYTES), Math.min(size, FOOTER_BYTES)));
  const magic = footer.toString('latin1', 4);
  if (magic === 'PARE') throw new Error('the Parquet file is encrypted, which is not supported');
  if (magic !== 'PAR1')
    throw new Error(
      'the input does not end with "PAR1": it is not a Parquet file, or it is truncated or in an archive',
    );
  try {
    const length = footer.readUInt32LE(0) + FOOTER_BYTES;
    return parquetMetadata(readRange(fd, size - length, length), { geoparquet: false });
  } catch (cause) {
    throw new Error(`the metadata of the Parquet file is corrupt: ${asError(cause).message}`, { cause });
  }
}

function openColumn(fd: number, chunk: ColumnChunk | undefined, schemaPath: SchemaTree[]): ColumnCursor {
  const name = schemaPath.at(-1)?.path.join('.');
  const metadata = chunk?.meta_data;
  if (chunk?.crypto_metadata) throw new Error(`column ${name} is encrypted, which is not supported`);
  if (!metadata || chunk.file_path || metadata.path_in_schema.join('.') !== name)
    throw new Error(`column ${name} is not in this file`);
  // Some writers store 0 for a dictionary that does not exist.
  const start = Number(metadata.dictionary_page_offset || metadata.data_page_offset);
  const length = Math.min(
    Number(metadata.total_compressed_size) + SIZE_SLACK_BYTES,
    fstatSync(fd).size - start,
  );
  return new ColumnCursor(readRange(fd, start, length), metadata, schemaPath);
}

function readRange(fd: number, start: number, length: number): Uint8Array {
  if (!(start >= 0 && length >= 0 && start + length <= fstatSync(fd).size))
    throw new Error('an offset points outside the file');
  const bytes = new Uint8Array(length);
  if (readSync(fd, bytes, 0, length, start) < length)
    throw new Error('the file was truncated while it was read');
  return bytes;
}
