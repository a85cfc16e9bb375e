/** Follows the watermark that the writer of a topic has published, in one partition. */

import { type Stamp, stampOf, TIME_HEADER } from '../../core/protocol/reading/progress.ts';
import { type SourceClock, UNKNOWN } from './clocks.ts';
import type { ProgressTable } from './progress-table.ts';
import type { RawRecord } from './raw-record.ts';

/** Moves the stamp of a record into a field, so that neither application code nor an output topic sees its header. */
export function takeStamp(record: RawRecord & { stamp?: Stamp | null }): Stamp | null {
  if (record.stamp !== undefined) return record.stamp;
  record.stamp = stampOf(record) ?? null;
  if (record.headers.some(({ key }) => key === TIME_HEADER))
    (record as { headers: unknown }).headers = record.headers.filter(({ key }) => key !== TIME_HEADER);
  return record.stamp;
}

/**
 * A progress topic keeps only the newest promise, which applies once the partition has been read up to its offset.
 * Until then, the stamps of the records move the time.
 */
export class WriterClock {
  readonly #topic: string;
  readonly #partition: number;
  readonly #clocks: readonly SourceClock[];
  /** The watermark of each task of the writer. */
  readonly #times: number[] = [];
  /** Zero while the number of tasks is unknown. */
  #tasks = 0;
  /** The highest offset that the writer is known to have reached. */
  #end = 0;
  /** The offset of the last record beyond `#end` that some other producer has written. */
  #foreignOffset = -1;
  #isPromised = false;
  #version = -1;
  /** The position from which another promise of that version applies. */
  #nextEnd = 0;

  constructor(topic: string, partition: number, clocks: readonly SourceClock[]) {
    this.#topic = topic;
    this.#partition = partition;
    this.#clocks = clocks;
  }

  /** True if the watermark of the partition is that of its writer. */
  get isPromised(): boolean {
    return this.#isPromised;
  }

  /** Notes the next record of the partition. All earlier ones must have been processed. */
  observe(stamp: Stamp | null, offset: number): void {
    if (!stamp || stamp.kind === 'unpublished') {
      // Older records precede the writer's first promise. A newer one shows that the promises no longer hold.
      if (offset < this.#end) return;
      this.#foreignOffset = offset;
      if (this.#isPromised) this.#set(false);
      return;
    }
    this.#foreignOffset = -1;
    let hasMoved = false;
    if (stamp.kind === 'result') hasMoved = this.#raise(stamp.task, stamp.watermark);
    else if (stamp.kind === 'change') {
      // The records of a source are in commit order.
      this.#tasks ||= 1;
      hasMoved = this.#raise(0, (Math.round(stamp.time * 1000) - 1) / 1000);
    }
    if (hasMoved || !this.#isPromised) this.#set(true);
  }

  /** Applies the promises that cover only records below `position`, all of which must have been processed. */
  follow(table: ProgressTable, position: number): void {
    if (table.version === this.#version && position < this.#nextEnd) return;
    this.#version = table.version;
    this.#nextEnd = Number.POSITIVE_INFINITY;
    const promises = table.promisesOf(this.#topic);
    if (!promises) return;
    this.#tasks = promises.length;
    this.#end = 0;
    for (const [task, { time, ends }] of promises.entries()) {
      const end = ends[this.#partition] ?? 0;
      this.#end = Math.max(this.#end, end);
      if (end <= position) this.#raise(task, time);
      else this.#nextEnd = Math.min(this.#nextEnd, end);
    }
    this.#set(this.#foreignOffset < this.#end);
  }

  #raise(task: number, time: number): boolean {
    if (time <= (this.#times[task] ?? UNKNOWN)) return false;
    this.#times[task] = time;
    return true;
  }

  #set(isPromised: boolean): void {
    this.#isPromised = isPromised;
    let lowest = this.#times[0] ?? UNKNOWN;
    for (let task = 1; task < this.#tasks; task++) lowest = Math.min(lowest, this.#times[task] ?? UNKNOWN);
    const promised = this.#tasks === 0 ? UNKNOWN : lowest;
    for (const clock of this.#clocks) clock.promise(isPromised ? promised : undefined);
  }
}
