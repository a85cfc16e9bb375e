import { deserialize, serialize } from 'node:v8';
import type * as Library from 'hyparquet-writer';
import type { Cell } from './cells.ts';
import { elementsOf } from './column-types.ts';
import { type Compression, compressorOf } from './compression.ts';
import type { FileWriter, Format } from './format.ts';
import type { Rows } from './rows.ts';
import { ScratchFile } from './scratch-file.ts';
import { type Column, type Row, Table } from './table.ts';

/** Limits the size of a row group, which is held in memory while it is written. */
const GROUP_BYTES = 8_388_608;
const GROUP_CELLS = 1_000_000;
const CODECS = { none: 'UNCOMPRESSED', gzip: 'GZIP', zstd: 'ZSTD' } as const;
/** A Parquet file needs at least one column. This one is used if every row is an empty object. */
const PLACEHOLDER: Column = { name: 'value', type: { kind: 'null' }, convert: () => null };

/** Serializes Parquet encoding, so that the process builds only one file at a time. */
let encodingQueue: Promise<unknown> = Promise.resolve();

interface Settings {
  readonly compression: Compression;
  readonly fileBytes: number;
  readonly inferredColumnsMax: number;
}

/** A row as it is buffered in the temporary file: the size of its record, and its values in column order. */
type Spooled = readonly [bytes: number, cells: readonly (Cell | undefined)[]];

/**
 * The Parquet format. Rows are spooled to a scratch file until the columns are known, and are then encoded
 * one row group at a time. Size limits are checked per row, not per batch, so that the inferred types of a
 * file do not depend on batching.
 */
export function parquet(library: typeof Library, rows: Rows, settings: Settings): Format<Row | undefined> {
  return {
    ...rows,
    async begin(): Promise<FileWriter<Row | undefined>> {
      const spool = await ScratchFile.create();
      const table = new Table(settings.inferredColumnsMax);
      let bytes = 0;
      return {
        get bytes() {
          return bytes;
        },
        async append(offered) {
          const added: Spooled[] = [];
          let accepted = 0;
          for (const row of offered) {
            if (bytes >= settings.fileBytes) break;
            if (row) {
              const cells = table.add(row);
              if (!cells) break;
              added.push([row.bytes, cells]);
              bytes += row.bytes;
            }
            accepted++;
          }
          if (added.length > 0) await spool.append(framed(added));
          return accepted;
        },
        async end() {
          if (bytes === 0) {
            await spool.close();
            return undefined;
          }
          const { columns } = table;
          const file = encodingQueue.then(() =>
            writeParquet(library, spool, columns.length > 0 ? columns : [PLACEHOLDER], settings.compression),
          );
          encodingQueue = file.catch(() => {});
          return file;
        },
        drop: () => spool.close(),
      };
    },
  };
}

const LENGTH_BYTES = 4;

function framed(rows: readonly Spooled[]): Buffer {
  const bytes = serialize(rows);
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32LE(bytes.length);
  return Buffer.concat([length, bytes]);
}

async function* groupsIn(spool: ScratchFile, rowsMax: number): AsyncGenerator<Spooled[1][]> {
  let group: Spooled[1][] = [];
  let groupBytes = 0;
  for (let at = 0; at < spool.bytes;) {
    const length = (await spool.readAt(at, LENGTH_BYTES)).readUInt32LE();
    for (const [bytes, cells] of deserialize(await spool.readAt(at + LENGTH_BYTES, length)) as Spooled[]) {
      group.push(cells);
      groupBytes += bytes;
      if (groupBytes < GROUP_BYTES && group.length < rowsMax) continue;
      yield group;
      group = [];
      groupBytes = 0;
    }
    at += LENGTH_BYTES + length;
  }
  if (group.length > 0) yield group;
}

async function writeParquet(
  { ByteWriter, ParquetWriter }: typeof Library,
  spool: ScratchFile,
  columns: readonly Column[],
  compression: Compression,
): Promise<ScratchFile> {
  const file = await ScratchFile.create();
  const writer: Library.Writer = new ByteWriter();
  const flush = async () => {
    await file.append(writer.getBytes());
    Object.assign(writer, { index: 0 });
  };
  Object.assign(writer, { flush, finish: flush });
  const elements = columns.flatMap(({ name, type }) => elementsOf(name, type));
  const compress = await compressorOf(compression);
  const parquet = new ParquetWriter({
    writer,
    schema: [{ name: 'root', num_children: columns.length }, ...elements],
    codec: CODECS[compression],
    compressors: { GZIP: compress, ZSTD: compress },
    createdBy: 'odradek',
  });
  for await (const group of groupsIn(spool, GROUP_CELLS / elements.length)) {
    const columnData = columns.map(({ name, convert }, index) => ({
      name,
      data: group.map((cells) => convert(cells[index])),
    }));
    await parquet.write({ columnData, rowGroupSize: group.length });
  }
  await parquet.finish();
  await spool.close();
  return file;
}
