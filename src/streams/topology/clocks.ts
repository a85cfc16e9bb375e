/** The event time of a task's input partitions, and the records that carry watermarks through repartition topics. */

import { string } from '../../core/client/serde.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { RawRecord } from './raw-record.ts';

/** How far event time has advanced at one point of a topology. */
export interface Progress {
  /** No later record is older than this, apart from the disorder of a source. Infinity means that it sets no limit. */
  time: number;
  /** The lowest timestamp among the records that operators buffer before this point, or Infinity. */
  held: number;
}

export const NEVER = Number.POSITIVE_INFINITY;
export const UNKNOWN = Number.NEGATIVE_INFINITY;

export function lowestTime(all: readonly Progress[]): number {
  let lowest = NEVER;
  for (const { time } of all) if (time < lowest) lowest = time;
  return lowest;
}

export function lowestHeld(all: readonly Progress[]): number {
  let lowest = NEVER;
  for (const { held } of all) if (held < lowest) lowest = held;
  return lowest;
}

/** What other tasks need to know about a source partition. */
export interface ClockReport {
  /** The time beyond which other partitions count as running ahead. */
  readonly floor: number;
  /** The time that an idle partition may adopt. */
  readonly settled: number;
}

/** The lead of a partition is measured in steps of this many records or bytes. */
const STEP = { records: 1024, bytes: 524_288 };
/** A partition pauses this many steps ahead of the slowest one, which bounds what operators must buffer. */
const LEAD_STEPS_MAX = 48;
const SAMPLES_PER_TIMEOUT = 100;

/**
 * The event time of one source in one partition: its largest timestamp, or that of its peers while it is idle. If the
 * writer of the topic publishes a watermark, that applies instead.
 */
export class SourceClock implements Progress, ClockReport {
  time: number;
  readonly held = NEVER;
  /** The largest timestamp among the records that were written at least one idle timeout ago. */
  settled: number;
  /** The wall-clock time at which the partition was last known to have records. */
  activeAtMs: number;
  /** True while the partition waits for a table. Pausing others for its sake could then block that table. */
  isWaiting = false;
  #newest: number;
  /** The time that the partition would have without a promise. */
  #own: number;
  #promised: number | undefined;
  readonly #extractsTime: boolean;
  #isActive = false;
  /** The records below this offset are old enough to count for `settled`. */
  #settledOffset = 0;
  readonly #samples: { readonly atMs: number; readonly endOffset: number; readonly newest: number }[] = [];
  /** The time at the end of each step that is still ahead of the slowest partition. */
  readonly #steps: number[] = [];
  #stepRecords = 0;
  #stepBytes = 0;

  constructor(saved: string | undefined, wallMs: number, extractsTime = false) {
    const [time = UNKNOWN, newest = UNKNOWN, settled = UNKNOWN, activeAtMs = wallMs] = numbersOf(saved);
    this.time = time;
    this.#newest = newest;
    this.#own = Math.max(time, newest);
    this.#extractsTime = extractsTime;
    this.settled = settled;
    this.activeAtMs = Math.floor(activeAtMs);
  }

  static reportOf(saved: string | undefined): ClockReport {
    const [time = UNKNOWN, , settled = UNKNOWN, , isWaiting] = numbersOf(saved);
    return { floor: isWaiting ? NEVER : time, settled };
  }

  /** The largest timestamp of the partition's own records. */
  get newest(): number {
    return this.#newest;
  }

  get floor(): number {
    return this.isWaiting ? NEVER : this.time;
  }

  encode(): string {
    return [this.time, this.#newest, this.settled, this.activeAtMs, Number(this.isWaiting)].join();
  }

  observe(timestamp: number, { offset, value }: RawRecord): void {
    this.#isActive = true;
    if (timestamp > this.#newest) {
      this.#newest = timestamp;
      this.follow(timestamp);
      if (offset < this.#settledOffset) this.settled = timestamp;
    }
    this.#stepBytes += value?.length ?? 0;
    if (++this.#stepRecords < STEP.records && this.#stepBytes < STEP.bytes) return;
    this.#stepRecords = 0;
    this.#stepBytes = 0;
    if (this.#steps.push(this.time) > LEAD_STEPS_MAX) this.#steps.shift();
  }

  /** True if the partition must pause until the slowest of its peers, which is at `floor`, has caught up. */
  isAheadOf(floor: number): boolean {
    return this.#steps.length === LEAD_STEPS_MAX && this.#steps[0] > floor;
  }

  /** Notes how far the partition is read and written, and settles the records that have reached `timeoutMs`. */
  sample(wallMs: number, offset: number, endOffset: number, timeoutMs: number): void {
    const samples = this.#samples;
    if (this.#isActive) this.activeAtMs = Math.floor(wallMs);
    if (this.#isActive || endOffset > (samples.at(-1)?.endOffset ?? this.#settledOffset)) {
      // With a long timeout, the last sample is replaced until it is far enough from the one before.
      if (samples.length > 1 && wallMs - samples[samples.length - 2].atMs < timeoutMs / SAMPLES_PER_TIMEOUT)
        samples.pop();
      samples.push({ atMs: wallMs, endOffset, newest: this.#newest });
    }
    this.#isActive = false;
    while (samples.length > 0 && samples[0].atMs + timeoutMs <= wallMs) {
      this.#settledOffset = samples[0].endOffset;
      this.settled = Math.max(this.settled, samples[0].newest);
      samples.shift();
    }
    if (offset <= this.#settledOffset || this.isQuiet(wallMs, timeoutMs)) this.settled = this.#newest;
  }

  isQuiet(wallMs: number, timeoutMs: number): boolean {
    return !this.#isActive && wallMs >= this.activeAtMs + timeoutMs;
  }

  /** Adopts the time of the peers. The caller has checked that the partition is quiet and has no unread record. */
  follow(time: number): void {
    if (time > this.#own) this.#own = time;
    this.#update();
  }

  /** True if the time of the peers would move the clock. */
  isBehind(time: number): boolean {
    return this.#timeAt(Math.max(this.#own, time)) > this.time;
  }

  /** Sets the watermark of the topic's writer, or undefined if it publishes none. */
  promise(time: number | undefined): void {
    this.#promised = time;
    this.#update();
  }

  #update(): void {
    const time = this.#timeAt(this.#own);
    if (time > this.time) this.time = time;
  }

  /** A time from the value may be on another scale than the writer's watermark, which therefore only holds it back. */
  #timeAt(own: number): number {
    const promised = this.#promised;
    if (promised === undefined) return own;
    return this.#extractsTime || promised === NEVER ? Math.min(own, promised) : promised;
  }
}

const WATERMARK_HEADER = '__streams.watermark';
/** Brokers limit the metadata of a committed offset to 4,096 characters, which the stores share. */
const SAVED_LENGTH_MAX = 2_000;

/** A watermark record has no key and no value, so that it cannot be mistaken for a record of the application. */
export const isWatermark = ({ key, value, headers }: RawRecord): boolean =>
  value === null && key === null && headers[0]?.key === WATERMARK_HEADER;

/** Returns the headers of the watermark record of one of `tasks` upstream tasks. */
export function watermarkHeaders(task: number, tasks: number, { time, held }: Progress): RecordHeader[] {
  return [{ key: WATERMARK_HEADER, value: string.serialize([task, tasks, time, held].join(), '') }];
}

/** The event time of a partition of a repartition topic: the lowest watermark of the tasks that write to it. */
export class RepartitionClock implements Progress {
  time = UNKNOWN;
  held = NEVER;
  readonly #upstream: Progress[] = [];
  #isSuspended = false;

  constructor(saved: string | undefined) {
    const [tasks = 0, base, held, ...each] = numbersOf(saved);
    for (let i = 0; i < tasks; i++)
      this.#upstream.push(
        each.length === 0
          ? { time: base, held }
          : { time: (Number.isFinite(base) ? base : 0) + each[2 * i], held: each[2 * i + 1] },
      );
    this.#update();
  }

  /** With very many upstream tasks only the lowest values fit. They are safe, and hold until the next watermarks. */
  encode(): string {
    const base = lowestTime(this.#upstream);
    const lowest = [this.#upstream.length, base, lowestHeld(this.#upstream)].join();
    const origin = Number.isFinite(base) ? base : 0;
    const each = this.#upstream
      .map(({ time, held }) => `,${time - origin},${held === NEVER ? '' : held}`)
      .join('');
    return each.length <= SAVED_LENGTH_MAX ? lowest + each : lowest;
  }

  apply({ headers, topic }: RawRecord): void {
    const text = string.deserialize(headers[0].value ?? new Uint8Array(), topic);
    const [task, tasks, time, held] = numbersOf(text);
    if (!(Number.isInteger(task) && task >= 0 && task < tasks && tasks < 2 ** 20 && time <= held))
      throw new TypeError(`the watermark "${text.slice(0, 100)}" is malformed`);
    while (this.#upstream.length < tasks) this.#upstream.push({ time: UNKNOWN, held: NEVER });
    this.#upstream[task] = { time, held };
    this.#update();
  }

  /** While upstream tasks send no watermarks, the clock sets no limit, and operators go by the records they see. */
  suspend(isSuspended: boolean): void {
    this.#isSuspended = isSuspended;
    this.#update();
  }

  #update(): void {
    const upstream = this.#isSuspended ? [] : this.#upstream;
    this.time = upstream.length === 0 && !this.#isSuspended ? UNKNOWN : lowestTime(upstream);
    this.held = lowestHeld(upstream);
  }
}

/** An empty field stands for Infinity. */
const numbersOf = (text: string | undefined): number[] =>
  text ? text.split(',').map((field) => (field === '' ? NEVER : Number(field))) : [];
