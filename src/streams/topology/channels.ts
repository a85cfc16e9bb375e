/**
 * The inputs of a consistent task, divided into channels whose records are in order of commit time: a partition of a
 * source topic, or what one upstream task has written to a partition of a repartition topic.
 */

import { string } from '../../core/client/serde.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { StoredQueue } from '../state/queue.ts';
import type { Store } from '../state/store.ts';
import { NEVER, UNKNOWN, watermarkHeaders } from './clocks.ts';
import type { ProgressTable } from './progress-table.ts';
import type { RawRecord } from './raw-record.ts';
import { takeStamp } from './writer-clock.ts';

/** How far a channel or task is, in microseconds. A cut is a watermark plus 1: the first time that it does not cover. */
export interface Position {
  /** No later record has an earlier commit time. */
  readonly time: number;
  /** A cut that `time` will reach without any further watermark. */
  readonly goal: number;
  /** Earlier cuts may lie within a snapshot, or within history that compaction has thinned out. */
  readonly floor: number;
}

export interface Channel extends Position {
  readonly topic: string;
  /** The number of buffered records. */
  readonly length: number;
  /** Removes and returns the record at `time`, if the channel has buffered one. */
  take(): RawRecord | undefined;
}

const TIME_HEADER = '__streams.commit';
const FLOOR_HEADER = '__streams.floor';

const headerOf = (key: string, ...numbers: number[]): RecordHeader => ({
  key,
  value: string.serialize(numbers.join(), ''),
});

/** The first header of each record that a consistent task writes to a repartition topic. */
export const stampOf = (task: number, time: number): RecordHeader => headerOf(TIME_HEADER, task, time);

/** The headers of a watermark record that announces the position of one of `tasks` upstream tasks. */
export const positionHeaders = (task: number, tasks: number, { time, goal, floor }: Position) => [
  ...watermarkHeaders(task, tasks, { time, held: goal }),
  headerOf(FLOOR_HEADER, floor),
];

const microsOf = (ms: number): number => Math.round(ms * 1000);

/** The lead of a source is measured in steps of this many records or bytes. */
const STEP = { records: 1024, bytes: 524_288 };
/** A source pauses this many steps ahead of the slowest task, which bounds the buffers of all tasks. */
const LEAD_STEPS_MAX = 48;

/** A partition of a source topic. Its records wait in the topic, so it buffers none. */
export class SourceChannel implements Channel {
  readonly topic: string;
  readonly length = 0;
  goal = UNKNOWN;
  floor = UNKNOWN;
  /** The commit time of the next record, if that has been fetched. */
  head: number | undefined;
  readonly #partition: number;
  #passed = UNKNOWN;
  #version = -1;
  /** The end of the records that `goal` covers. */
  #goalOffset = 0;
  readonly #steps: number[] = [];
  #stepRecords = 0;
  #stepBytes = 0;

  constructor(topic: string, partition: number) {
    this.topic = topic;
    this.#partition = partition;
  }

  /** The floor must be known before the time moves, because downstream tasks rely on both. */
  get time(): number {
    return this.goal === UNKNOWN ? UNKNOWN : (this.head ?? this.#passed);
  }

  take(): undefined {
    return undefined;
  }

  /** Only a source counts. The tasks of an application each write the state of another time. */
  follow(progress: ProgressTable, position: number): void {
    if (progress.version !== this.#version) {
      this.#version = progress.version;
      const source = progress.newestOf(this.topic)?.source;
      const promise = source && progress.promisesOf(this.topic)?.[0];
      if (!promise || promise.time === UNKNOWN) return;
      const cut = microsOf(promise.time) + 1;
      this.floor = Math.max(this.goal === UNKNOWN ? cut : this.floor, microsOf(source.snapshotEnd) + 1);
      this.goal = Math.max(this.goal, cut);
      this.#goalOffset = promise.ends[this.#partition] ?? 0;
    }
    if (position >= this.#goalOffset) this.#passed = Math.max(this.#passed, this.goal);
  }

  /** A record without a commit time, as earlier releases of the source wrote it, is applied in its turn. */
  peek(record: RawRecord): void {
    const stamp = takeStamp(record);
    this.head = stamp && stamp.kind !== 'result' ? microsOf(stamp.time) : this.#passed;
  }

  pass({ value }: RawRecord): void {
    this.#passed = Math.max(this.#passed, this.head ?? UNKNOWN);
    this.head = undefined;
    this.#stepBytes += value?.length ?? 0;
    if (++this.#stepRecords < STEP.records && this.#stepBytes < STEP.bytes) return;
    this.#stepRecords = 0;
    this.#stepBytes = 0;
    if (this.#steps.push(this.#passed) > LEAD_STEPS_MAX) this.#steps.shift();
  }

  isAheadOf(slowestTime: () => number): boolean {
    return this.#steps.length === LEAD_STEPS_MAX && this.#steps[0] > slowestTime();
  }
}

type Buffered = readonly [
  time: number,
  offset: number,
  timestamp: number,
  key: Uint8Array | null,
  value: Uint8Array | null,
  headers: readonly RecordHeader[],
];

class UpstreamChannel implements Channel {
  readonly topic: string;
  goal: number;
  floor: number;
  readonly #input: RepartitionInput;
  readonly #key: string;
  readonly #queue: StoredQueue<Buffered>;
  #announced: number;
  /** The time of the first buffered record. */
  #head: number | undefined;

  constructor(input: RepartitionInput, task: number) {
    this.topic = input.topic;
    this.#input = input;
    this.#key = `p${task}`;
    this.#queue = new StoredQueue(input.store, `q${task}:`);
    this.#head = this.#queue.head?.[0];
    const saved = input.store.get(this.#key)?.[1] as number[] | undefined;
    [this.#announced, this.goal, this.floor] = saved ?? [UNKNOWN, UNKNOWN, UNKNOWN];
  }

  get time(): number {
    return this.#head ?? this.#announced;
  }

  announce({ time, goal, floor }: Position): void {
    [this.#announced, this.goal, this.floor] = [time, goal, floor];
    this.#input.store.set(this.#key, [0, [time, goal, floor]]);
  }

  push(time: number, { offset, timestamp, key, value, headers }: RawRecord): void {
    this.#queue.push([time, offset, timestamp, key, value, headers.slice(1)]);
    this.#head ??= time;
  }

  take(): RawRecord | undefined {
    if (this.#head === undefined) return undefined;
    const [time, offset, timestamp, key, value, headers] = this.#queue.shift();
    this.#head = this.#queue.head?.[0];
    this.#announced = Math.max(this.#announced, time);
    return { topic: this.topic, partition: this.#input.partition, offset, timestamp, key, value, headers };
  }

  get length(): number {
    return this.#queue.length;
  }
}

const TASKS_KEY = 'tasks';
const TASKS_MAX = 2 ** 20;

/** A partition of a repartition topic. Upstream tasks interleave in it, so their records wait in a store. */
export class RepartitionInput {
  readonly topic: string;
  readonly partition: number;
  readonly store: Store;
  /** One for each upstream task. Until a watermark gives their number, the last stands for those that are unknown. */
  readonly channels: UpstreamChannel[] = [];
  #isComplete = false;

  constructor(topic: string, partition: number, store: Store) {
    this.topic = topic;
    this.partition = partition;
    this.store = store;
    const [tasks, isComplete] = (store.get(TASKS_KEY)?.[1] as [number, boolean] | undefined) ?? [1, false];
    while (this.channels.length < tasks) this.channels.push(new UpstreamChannel(this, this.channels.length));
    this.#isComplete = isComplete;
  }

  /** @throws TypeError if the record is malformed */
  announce(record: RawRecord): void {
    const [task, tasks, time, goal] = numbersIn(record, 0);
    const [floor] = numbersIn(record, 1, FLOOR_HEADER);
    if (!(isTask(task) && isTask(tasks) && task < tasks && time <= goal && floor < NEVER))
      throw new TypeError('the watermark of a consistent application is malformed');
    this.#resize(Math.max(tasks, this.channels.length - Number(!this.#isComplete)), true);
    this.channels[task].announce({ time, goal, floor });
  }

  /** @throws TypeError if the record is malformed */
  push(record: RawRecord): void {
    const [task, time] = numbersIn(record, 0, TIME_HEADER);
    if (!(isTask(task) && time < NEVER)) throw new TypeError('the record has no valid commit time');
    this.#resize(Math.max(this.channels.length, task + (this.#isComplete ? 1 : 2)), this.#isComplete);
    this.channels[task].push(time, record);
  }

  #resize(tasks: number, isComplete: boolean): void {
    if (tasks === this.channels.length && isComplete === this.#isComplete) return;
    while (this.channels.length < tasks) this.channels.push(new UpstreamChannel(this, this.channels.length));
    this.channels.length = tasks;
    this.#isComplete = isComplete;
    this.store.set(TASKS_KEY, [0, [tasks, isComplete]]);
  }
}

const isTask = (number: number): boolean => Number.isInteger(number) && number >= 0 && number < TASKS_MAX;

function numbersIn({ headers, topic }: RawRecord, index: number, key?: string): number[] {
  const header = headers.at(index);
  if (!header?.value || (key !== undefined && header.key !== key)) return [];
  return string.deserialize(header.value, topic).split(',').map(Number);
}
