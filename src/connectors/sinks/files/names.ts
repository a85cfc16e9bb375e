/**
 * Builds file paths from Hive-style partition directories, which Spark, Athena, DuckDB and BigQuery also
 * read, and Kafka Connect's file names.
 */

export type Span = 'hour' | 'day' | 'none';

const HOUR_MS = 3_600_000;
const SPAN_MS: Readonly<Record<Span, number>> = {
  hour: HOUR_MS,
  day: 24 * HOUR_MS,
  none: Number.POSITIVE_INFINITY,
};
/** The largest record timestamp that can appear in a file path: the last millisecond of the year 9999. */
const TIME_MS_MAX = 253_402_300_799_999;
/** Offsets are zero-padded to this width, so that file names sort by offset. */
const OFFSET_DIGITS = 20;

/** Returns the end of the hour or day that contains `timestamp`. Records from that time on start a new file. */
export function endOf(span: Span, timestamp: number): number {
  if (span === 'none') return Number.POSITIVE_INFINITY;
  return (Math.floor(timeOf(timestamp) / SPAN_MS[span]) + 1) * SPAN_MS[span];
}

interface First {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
}

/** Returns the path of a file, without its extension, from its first record. */
export function nameOf(folder: string, span: Span, { topic, partition, offset, timestamp }: First): string {
  const [day = '', time = ''] = new Date(timeOf(timestamp)).toISOString().split('T');
  const directories = { none: [], day: [`day=${day}`], hour: [`day=${day}`, `hour=${time.slice(0, 2)}`] }[
    span
  ];
  const name = `${topic}+${partition}+${String(offset).padStart(OFFSET_DIGITS, '0')}`;
  return topicDirectory(folder, topic) + [...directories, name].join('/');
}

/**
 * Returns the Hive partition columns, such as `day` and `hour`, that query engines derive from a file's path.
 */
export function partitionKeysOf(folder: string, span: Span): string[] {
  const configured = folder.split('/').flatMap((part) => /^[^=]+(?==)/.exec(part) ?? []);
  const timeKeys = { none: [], day: ['day'], hour: ['day', 'hour'] }[span];
  return [...configured, ...timeKeys];
}

/** Returns the path of `name` inside the directory given by the `folder` setting. */
export const pathIn = (folder: string, name: string): string =>
  [...folder.split('/').filter(Boolean), name].join('/');

/** Returns the directory of a topic, with a trailing slash. */
export const topicDirectory = (folder: string, topic: string): string => pathIn(folder, `${topic}/`);

/**
 * Maps a missing or out-of-range timestamp to 0, so that the record is treated like a late-arriving record
 * and joins the current file.
 */
export const timeOf = (timestamp: number): number =>
  timestamp >= 0 && timestamp <= TIME_MS_MAX ? timestamp : 0;
