/** Chooses how the files of a topic are written. A directory keeps the value types that it started with, so it stays readable as a whole. */

import type { Logger } from '../../platform/ports.ts';
import { peer } from '../kind.ts';
import { hasLogicalTypes } from './contents.ts';
import type { Directory, Format } from './format.ts';
import { jsonLines } from './json-lines.ts';
import { withLegacyValues } from './legacy-format.ts';
import { folderOf } from './names.ts';
import { AccessDenied, type Place } from './place.ts';
import type { FileSinkSettings } from './settings.ts';

const JSON_ENDINGS = { none: '.jsonl', gzip: '.jsonl.gz', zstd: '.jsonl.zst' };
const JSON_TYPES = { none: 'application/x-ndjson', gzip: 'application/gzip', zstd: 'application/zstd' };

export const contentTypeOf = ({ format, compression }: FileSinkSettings): string =>
  format === 'json' ? JSON_TYPES[compression] : 'application/vnd.apache.parquet';

/** @throws SinkError `MISSING_PACKAGE` */
export const parquetLibrary = () => peer('hyparquet-writer', () => import('hyparquet-writer'));

export async function directoryOf(
  place: Place,
  topic: string,
  settings: FileSinkSettings,
  logger: Logger,
): Promise<Directory> {
  const { format, compression } = settings;
  // Legacy values are decoded from the raw record, so they cannot be combined with `unwrap`.
  const isLogical = settings.valueTypes === 'logical' || settings.unwrap !== undefined;
  const first = isLogical ? undefined : await firstFile(place, topic, settings);
  const isLegacy = !isLogical && (settings.valueTypes === 'legacy' || first?.isLogical === false);
  const valueTypes = isLegacy ? 'legacy' : 'logical';
  logger.info({ topic, valueTypes, firstFile: first?.name }, 'The sink chose the value types of a directory');
  let chosen: Format = jsonLines(settings, compression);
  if (format === 'parquet') {
    const { parquet } = await import('./parquet.ts');
    const { logicalRows } = await import('./rows.ts');
    const { legacyRows } = await import('./legacy-rows.ts');
    const doubles = isLegacy && first ? await doubleColumnsOf(place, first.name, logger) : [];
    const rows = isLegacy ? legacyRows(settings, doubles, logger) : logicalRows(settings);
    chosen = parquet(await parquetLibrary(), rows, settings);
  }
  return {
    format: isLegacy ? await withLegacyValues(chosen, settings) : chosen,
    ending: format === 'json' ? JSON_ENDINGS[compression] : '.parquet',
    valueTypes,
  };
}

/** Finds the topic's first sink file in this format. Query engines take their schema from that file too. */
async function firstFile(place: Place, topic: string, { folder, format }: FileSinkSettings) {
  const ending = format === 'json' ? /\.jsonl(\.gz|\.zst)?$/ : /\.parquet$/;
  for await (const name of place.list(folderOf(folder, topic))) {
    if (!name.includes(`/${topic}+`) || !ending.test(name)) continue;
    const metadata = await place.metadata(name);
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
async function doubleColumnsOf(place: Place, name: string, logger: Logger): Promise<string[]> {
  const { parquetMetadata, parquetSchema } = await import('hyparquet');
  const unknown = (error: unknown): string[] => {
    logger.warn({ name, error }, 'The sink cannot read the columns of the first file in the directory');
    return [];
  };
  let footer: Buffer;
  try {
    footer = await place.tail(name, TRAILER_BYTES);
    if (footer.toString('latin1', 4) === 'PAR1')
      footer = await place.tail(name, footer.readUInt32LE() + TRAILER_BYTES);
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
