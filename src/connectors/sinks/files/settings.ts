import * as z from 'zod';
import { ValueError } from '../../../values/errors.ts';
import type { CommonSettings } from '../settings.ts';
import type { SinkRecord } from '../store.ts';
import { COMPRESSIONS } from './compression.ts';
import { jsonLines } from './json-lines.ts';
import { nameOf } from './names.ts';

/** The maximum size of a single S3 upload. */
const FILE_BYTES_MAX = 5_000_000_000;

/** The configuration keys shared by the S3, GCS and HDFS sinks. */
export const fileKeys = {
  folder: z
    .string()
    .default('topics')
    .describe('The directory to write to; each consumer group needs its own'),
  timeFolders: z
    .enum(['hour', 'day', 'none'])
    .default('hour')
    .describe('Partitions files into directories by the hour or day (UTC) of their first record'),
  format: z.enum(['json', 'parquet']).default('json').describe('The file format: JSON Lines or Parquet'),
  content: z
    .enum(['value', 'record'])
    .default('value')
    .describe(
      '`value` writes only the value; `record` adds the key, partition, offset, timestamp and headers',
    ),
  valueTypes: z
    .enum(['auto', 'logical', 'legacy'])
    .default('auto')
    .describe(
      'The representation of typed values; `auto` follows the first existing file of the topic, or uses `logical` if there is none',
    ),
  nanosAs: z
    .enum(['nanos', 'micros'])
    .default('nanos')
    .describe(
      'The Parquet unit of timestamps in nanoseconds: `nanos` spans 1677 to 2262, and `micros` rejects finer digits',
    ),
  inferredColumnsMax: z
    .int()
    .min(1)
    .default(1_000)
    .describe(
      'The maximum number of Parquet columns per file that no schema declares; a record with more is rejected',
    ),
  compression: z
    .enum(COMPRESSIONS)
    .default('gzip')
    .describe('The compression codec for JSON Lines files or Parquet pages'),
  fileBytes: z
    .int()
    .min(1)
    .max(FILE_BYTES_MAX)
    .default(67_108_864)
    .describe('The size in bytes at which a file is uploaded; for Parquet, the size of its source records'),
  fileMs: z
    .int()
    .min(1)
    .default(600_000)
    .describe('The time from reading the first record of a file until the file is uploaded, in milliseconds'),
};

export type FileSinkSettings = z.infer<z.ZodObject<typeof fileKeys>> & CommonSettings;

/** Formats records for `--dry-run`: the target directory, followed by the record as JSON with logical types. */
export function previewOf(settings: FileSinkSettings, records: readonly SinkRecord[]): string {
  const format = jsonLines(settings, 'none');
  const texts = records.map((record) => {
    const name = nameOf(settings.folder, settings.timeFolders, record);
    try {
      const line = format.rowOf(record);
      return line === undefined ? '' : `${name.slice(0, name.lastIndexOf('/'))}: ${Buffer.from(line)}\n`;
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      return `rejected: ${error.message}\n`;
    }
  });
  return texts.join('');
}
