import type { PartitionOffset, TopicPartition } from '../../client/node.ts';
import type { LogEnds, LogPosition } from '../../core/client/admin/log-position.ts';
import { UsageError } from '../run.ts';
import { parseTimestamp } from '../timestamp.ts';

/** The position at which consumption starts. `committed` is the group's committed offset. */
export type Start = LogPosition | 'committed';

/** Parses the value of `--from`. @throws UsageError */
export function parseStart(text: string): Start {
  if (text === 'earliest' || text === 'latest' || text === 'committed') return text;
  const position = lastRecords(text) ?? offsetOrTime(text);
  if (position) return position;
  throw new UsageError(
    '--from must be earliest, latest, committed, an offset (0, 1, ...), -N for the last N of each partition, or @TIME ' +
      `(milliseconds or ISO 8601), not "${text}"`,
  );
}

/** Parses the value of `--to`. @throws UsageError */
export function parseEnd(text: string): LogPosition {
  const position = text === 'latest' ? text : offsetOrTime(text);
  if (position) return position;
  throw new UsageError(
    `--to must be latest, an offset (0, 1, ...) or @TIME (milliseconds or ISO 8601), not "${text}"`,
  );
}

/** Parses the value of `--before`. @throws UsageError */
export function parseBefore(text: string): LogPosition {
  const position = text === 'latest' ? text : (lastRecords(text) ?? offsetOrTime(text));
  if (position) return position;
  throw new UsageError(
    '--before must be latest, an offset (1, 2, ...), -N to keep the last N of each partition, or @TIME (milliseconds ' +
      `or ISO 8601), not "${text}"`,
  );
}

function lastRecords(text: string): LogPosition | undefined {
  const last = /^-([1-9]\d*)$/.exec(text)?.[1];
  return last === undefined ? undefined : { last: Number(last) };
}

function offsetOrTime(text: string): LogPosition | undefined {
  const offset = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(offset)) return { offset };
  const timestamp = text.startsWith('@') ? parseTimestamp(text.slice(1)) : undefined;
  return timestamp === undefined ? undefined : { timestamp };
}

/**
 * Checks that a numeric `--from` offset is within the partition's log. The check is skipped when several
 * partitions are read.
 * @throws Error if the offset is out of range
 */
export function checkOffset(start: Start, { starts, ends }: LogEnds): void {
  const [only, another] = starts;
  if (typeof start !== 'object' || !('offset' in start) || only === undefined || another !== undefined)
    return;
  const end = ends[0]?.offset ?? only.offset;
  if (start.offset >= only.offset && start.offset <= end) return;
  throw new Error(
    `partition ${only.partition} has no offset ${start.offset}: it holds ${only.offset} to ${end - 1}, next ${end}`,
  );
}

/** The consumer method that `InitialSeek` needs. */
export interface Seekable {
  seek(to: PartitionOffset): void;
}

/**
 * Seeks to the start offset the first time each partition is assigned. If a rebalance assigns the partition
 * again, it resumes at the committed offset.
 */
export class InitialSeek {
  readonly #consumer: Seekable;
  readonly #offsets: ReadonlyMap<number, number> | undefined;
  readonly #placed = new Set<number>();

  /**
   * `offsets` holds each partition's start offset. If it is undefined, the consumer starts at its group's
   * committed offsets.
   */
  constructor(consumer: Seekable, offsets: ReadonlyMap<number, number> | undefined) {
    this.#consumer = consumer;
    this.#offsets = offsets;
  }

  apply(partitions: readonly TopicPartition[]): void {
    if (this.#offsets === undefined) return;
    for (const { topic, partition } of partitions) {
      if (this.#placed.has(partition)) continue;
      this.#placed.add(partition);
      // A partition added after the command started holds only new records, so it is read from offset 0.
      this.#consumer.seek({ topic, partition, offset: this.#offsets.get(partition) ?? 0 });
    }
  }
}
