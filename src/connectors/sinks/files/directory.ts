/**
 * Chooses the file format for a topic's directory. By default, new files use the same `valueTypes` (logical
 * or legacy) as the directory's first file, so that query engines can read all files together.
 */

import type { Logger } from '../../../core/platform/ports.ts';
import { checkPeer } from '../../../core/platform/process/peers.ts';
import { peerImportError } from '../../runtime/errors.ts';
import type { SinkRecord } from '../store.ts';
import { hasLogicalTypes } from './contents.ts';
import type { Content, Directory, Format } from './format.ts';
import { jsonLines } from './json-lines.ts';
import { LegacyValues } from './legacy-values.ts';
import { topicDirectory } from './names.ts';
import type { FileSinkSettings } from './settings.ts';
import { AccessDenied, type WriteOnceStore } from './write-once-store.ts';

const JSON_EXTENSIONS = { none: '.jsonl', gzip: '.jsonl.gz', zstd: '.jsonl.zst' };
const JSON_TYPES = { none: 'application/x-ndjson', gzip: 'application/gzip', zstd: 'application/zstd' };

export const contentTypeOf = ({ format, compression }: FileSinkSettings): string =>
  format === 'json' ? JSON_TYPES[compression] : 'application/vnd.apache.parquet';

/**
 * Loads the optional `hyparquet-writer` package.
 * @throws SinkError `MISSING_PACKAGE` if it is not installed
 */
export async function parquetLibrary() {
  checkPeer('hyparquet-writer');
  try {
    return await import('hyparquet-writer');
  } catch (cause) {
    throw peerImportError('hyparquet-writer', cause);
  }
}

export async function directoryOf(
  objectStore: WriteOnceStore,
  topic: string,
  settings: FileSinkSettings,
  logger: Logger,
): Promise<Directory> {
  const { format, compression } = settings;
  // `unwrap` implies `valueTypes: logical`, because `valueTypes: legacy` decodes the raw record and would
  // bypass the unwrapping.
  const isLogical = settings.valueTypes === 'logical' || settings.unwrap !== undefined;
  const first = isLogical ? undefined : await firstFile(objectStore, topic, settings);
  const isLegacy = !isLogical && (settings.valueTypes === 'legacy' || first?.isLogical === false);
  const valueTypes = isLegacy ? 'legacy' : 'logical';
  logger.info({ topic, valueTypes, firstFile: first?.name }, 'The sink chose the value types of a directory');
  let chosen: Format = jsonLines(settings, compression);
  if (format === 'parquet') {
    const { parquet } = await import('./parquet.ts');
    const { logicalRows } = await import('./rows.ts');
    const { legacyRows } = await import('./legacy-rows.ts');
    const doubles = isLegacy && first ? await doubleColumnsOf(objectStore, first.name, logger) : [];
    const rows = isLegacy ? legacyRows(settings, doubles, logger) : logicalRows(settings);
    chosen = parquet(await parquetLibrary(), rows, settings);
  }
  return {
    format: isLegacy ? await withLegacyValues(chosen, settings) : chosen,
    extension: format === 'json' ? JSON_EXTENSIONS[compression] : '.parquet',
    valueTypes,
  };
}

/** Finds the topic's first sink file in this format. Query engines take their schema from that file too. */
async function firstFile(objectStore: WriteOnceStore, topic: string, { folder, format }: FileSinkSettings) {
  const extension = format === 'json' ? /\.jsonl(\.gz|\.zst)?$/ : /\.parquet$/;
  for await (const name of objectStore.list(topicDirectory(folder, topic))) {
    if (!name.includes(`/${topic}+`) || !extension.test(name)) continue;
    const metadata = await objectStore.metadata(name);
    if (metadata) return { name, isLogical: hasLogicalTypes(metadata) };
  }
  return undefined;
}

/** A Parquet file ends with a 4-byte footer length and 4 magic bytes. */
const TRAILER_BYTES = 8;

/**
 * Lists the DOUBLE columns of a Parquet file. An unreadable file, such as one in an S3 archive storage class,
 * only causes a warning.
 */
async function doubleColumnsOf(objectStore: WriteOnceStore, name: string, logger: Logger): Promise<string[]> {
  const { parquetMetadata, parquetSchema } = await import('hyparquet');
  const unknown = (error: unknown): string[] => {
    logger.warn({ name, error }, 'The sink cannot read the columns of the first file in the directory');
    return [];
  };
  let footer: Buffer;
  try {
    footer = await objectStore.tail(name, TRAILER_BYTES);
    if (footer.toString('latin1', 4) === 'PAR1')
      footer = await objectStore.tail(name, footer.readUInt32LE() + TRAILER_BYTES);
  } catch (error) {
    if (error instanceof AccessDenied) return unknown(error);
    throw error;
  }
  try {
    const { children } = parquetSchema(parquetMetadata(new Uint8Array(footer).buffer));
    return children.flatMap(({ element }) => (element.type === 'DOUBLE' ? [element.name] : []));
  } catch (error) {
    return unknown(error);
  }
}

/**
 * Wraps a file format for `valueTypes: legacy`, so that it receives Avro and Protobuf data as earlier
 * releases decoded it: times as numbers, and decimals as bytes.
 */
async function withLegacyValues<Row>(
  format: Format<Row>,
  { keys, values, content, registry = '' }: Content & { readonly registry?: string | undefined },
): Promise<Format<Row>> {
  const writesKeys = keys === 'schema' && content === 'record';
  const ofKeys = writesKeys ? await LegacyValues.create(registry, 'key') : undefined;
  const ofValues = values === 'schema' ? await LegacyValues.create(registry, 'value') : undefined;
  if (!ofKeys && !ofValues) return format;
  return {
    async prepare(records) {
      await Promise.all([ofKeys?.prepare(records), ofValues?.prepare(records), format.prepare?.(records)]);
    },
    rowOf: (record: SinkRecord) =>
      format.rowOf({
        ...record,
        typedKey: () => (ofKeys ? ofKeys.of(record.typedKey(), record) : record.typedKey()),
        typedValue: ofValues ? ofValues.of(record.typedValue, record) : record.typedValue,
      }),
    begin: () => format.begin(),
  };
}
