/**
 * How the writer of a topic, a source or a streams application, tells its readers about event time. Each record has a
 * header, and each transaction updates a compacted progress topic. docs/internals/streams.md has the argument.
 */

import { murmur2 } from '../keys/murmur2.ts';
import type { RecordHeader } from '../records/record-batch-builder.ts';

export const TIME_HEADER = 'odradek.time';
/** Every reader starts at the beginning of a progress topic, so its segments are small. */
export const PROGRESS_CONFIGS = { 'cleanup.policy': 'compact', 'segment.bytes': 2 ** 20 };

const SUFFIX = '.stream-progress';
const NAME_LENGTH_MAX = 249;
const TASKS_MAX = 2 ** 20;
const UNKNOWN = Number.NEGATIVE_INFINITY;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * The name follows from that of the topic, so that a role can grant it and the reader of an empty topic can find it.
 * All topics of a source share one by default, which a prefix such as `shop.` selects together with them.
 */
export const progressTopicOf = (topic: string): string =>
  topic.split('.', 1)[0].slice(0, NAME_LENGTH_MAX - SUFFIX.length) + SUFFIX;

/** The header of a record. Times are milliseconds since the epoch, with microseconds as their fraction. */
export type Stamp = { readonly time: number } & (
  | {
      /** A source wrote a `change`, or a record during a `snapshot`. An `unpublished` one has no progress topic. */
      readonly kind: 'change' | 'snapshot' | 'unpublished';
    }
  | {
      readonly kind: 'result';
      /** The task of the application that wrote the record, and its watermark before that. */
      readonly task: number;
      readonly watermark: number;
    }
);

const LETTERS = { change: 'c', snapshot: 's', unpublished: 'u' } as const;
const KINDS = { c: 'change', s: 'snapshot', u: 'unpublished' } as const;

let lastHashed = { topic: '', hash: '' };

/** Other applications copy headers to their outputs, so a stamp names the topic for which it is valid. */
function hashOf(topic: string): string {
  if (lastHashed.topic !== topic)
    lastHashed = { topic, hash: (murmur2(encoder.encode(topic)) >>> 0).toString(36) };
  return lastHashed.hash;
}

export function stampHeader(topic: string, stamp: Stamp): RecordHeader {
  const rest = stamp.kind === 'result' ? `${stamp.task} ${stamp.watermark}` : LETTERS[stamp.kind];
  return { key: TIME_HEADER, value: encoder.encode(`${hashOf(topic)} ${stamp.time} ${rest}`) };
}

/** Returns undefined if the record has no valid stamp for its topic. */
export function stampOf(record: {
  readonly topic: string;
  readonly headers: readonly RecordHeader[];
}): Stamp | undefined {
  const value = record.headers.findLast(({ key }) => key === TIME_HEADER)?.value;
  if (!value) return undefined;
  const [hash, timeText, third = '', fourth] = decoder.decode(value).split(' ');
  const time = Number(timeText);
  if (hash !== hashOf(record.topic) || !(time >= 0 && time <= 8.64e15)) return undefined;
  if (third === 'c' || third === 's' || third === 'u') return { time, kind: KINDS[third] };
  const [task, watermark] = [Number(third), Number(fourth)];
  return isBelow(task, TASKS_MAX) && !Number.isNaN(watermark)
    ? { time, kind: 'result', task, watermark }
    : undefined;
}

/** What one task of a writer has promised about a topic. A source has one task. */
export interface TopicProgress {
  readonly topic: string;
  readonly task: number;
  readonly tasks: number;
  /** The name of the source, or the application id. */
  readonly writer: string;
  /** The watermark for the records that follow `ends`. It is -Infinity during a snapshot. */
  readonly time: number;
  /** For each partition, an offset that follows all records of the task so far. A missing one is 0. */
  readonly ends: readonly number[];
  /** Set by a source. Outside a snapshot, the time of the source applies to the topic too. */
  readonly source?: { readonly isInSnapshot: boolean; readonly snapshotEnd: number } | undefined;
}

/** The time of a source, so that a commit need not list the topics that it has left unchanged. */
export interface SourceTime {
  readonly writer: string;
  readonly time: number;
}

export interface ProgressRecord {
  readonly topic: string;
  readonly partition: 0;
  readonly key: string;
  readonly value: string;
}

/** JSON has no infinite numbers. */
const printed = (entry: object): string =>
  JSON.stringify(entry, (_, value) =>
    typeof value === 'number' && !Number.isFinite(value) ? `${value}` : value,
  );

export const progressKeyOf = (topic: string, task: number): string => `topic ${topic} ${task}`;

export const topicProgressRecord = (entry: TopicProgress): ProgressRecord => ({
  topic: progressTopicOf(entry.topic),
  partition: 0,
  key: progressKeyOf(entry.topic, entry.task),
  value: printed(entry),
});

export const sourceTimeRecord = (progressTopic: string, entry: SourceTime): ProgressRecord => ({
  topic: progressTopic,
  partition: 0,
  key: `source ${entry.writer}`,
  value: printed(entry),
});

const isBelow = (value: number, limit: number): boolean =>
  Number.isInteger(value) && value >= 0 && value < limit;

/** Returns undefined for a kind of record that this release does not know. @throws Error if it is malformed */
export function parseProgress(key: string, value: string): TopicProgress | SourceTime | undefined {
  const [kind] = key.split(' ', 1);
  if (kind !== 'topic' && kind !== 'source') return undefined;
  const { topic, task, tasks, writer, ends, source, ...rest } = JSON.parse(value);
  const time = Number(rest.time ?? Number.NaN);
  if (typeof writer === 'string' && !Number.isNaN(time)) {
    if (kind === 'source') return { writer, time };
    const hasEnds = Array.isArray(ends) && ends.every((end) => isBelow(end, Number.MAX_SAFE_INTEGER));
    if (typeof topic === 'string' && isBelow(tasks, TASKS_MAX) && isBelow(task, tasks) && hasEnds) {
      const snapshot = source && {
        isInSnapshot: source.isInSnapshot === true,
        snapshotEnd: Number(source.snapshotEnd ?? UNKNOWN),
      };
      return { topic, task, tasks, writer, time, ends, source: snapshot };
    }
  }
  throw new TypeError(`the progress record "${key.slice(0, 300)}" is malformed`);
}

/** Moves the end of a partition past a record that has been acknowledged. */
export function extendEnds(ends: number[], partition: number, offset: number): void {
  while (ends.length <= partition) ends.push(0);
  if (offset >= ends[partition]) ends[partition] = offset + 1;
}
