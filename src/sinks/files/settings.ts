import * as z from 'zod';
import { ValueError } from '../../values/errors.ts';
import type { CommonSettings } from '../settings.ts';
import type { SinkRecord } from '../store.ts';
import { jsonLines } from './json-lines.ts';
import { nameOf } from './names.ts';
import { COMPRESSIONS } from './packing.ts';

/** S3 takes no larger file at once. */
const FILE_BYTES_MAX = 5_000_000_000;

/** The keys that all kinds of places for files have. */
export const fileKeys = {
  folder: z.string().default('topics').describe('The folder for the files of this group, and of no other'),
  timeFolders: z
    .enum(['hour', 'day', 'none'])
    .default('hour')
    .describe('Each hour or day (UTC) has a folder, by the time of the first record of a file'),
  format: z.enum(['json', 'parquet']).default('json').describe('JSON lines, or Parquet'),
  content: z
    .enum(['value', 'record'])
    .default('value')
    .describe('The value alone, or with its key, partition, offset, timestamp and headers'),
  valueTypes: z
    .enum(['auto', 'logical', 'legacy'])
    .default('auto')
    .describe(
      'How typed values are written; `auto` continues as the first file of the topic, and is `logical` without one',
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
    .describe('The most Parquet columns of one file that no schema declares; a record with more is rejected'),
  compression: z
    .enum(COMPRESSIONS)
    .default('gzip')
    .describe('The compression of the lines, or of the pages of Parquet'),
  fileBytes: z
    .int()
    .min(1)
    .max(FILE_BYTES_MAX)
    .default(67_108_864)
    .describe('A file that has grown to this size is stored; for Parquet, that of its records'),
  fileMs: z
    .int()
    .min(1)
    .default(600_000)
    .describe('A file is stored when its first record was read so long ago, in milliseconds'),
};

export type FileSinkSettings = z.infer<z.ZodObject<typeof fileKeys>> & CommonSettings;

/** Each record as a line of JSON with logical types, after the directory that it would go to. */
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
