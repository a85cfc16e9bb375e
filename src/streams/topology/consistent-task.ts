/**
 * Runs the operators of a consistent application. It applies the records of all inputs in order of commit time, and
 * stops at cuts, where every table equals its query over one state of the database. Only then do the gates open.
 */

import { assert } from '../../core/platform/assert.ts';
import { ProcessingError } from '../errors.ts';
import { packState } from '../state/packing.ts';
import { Store } from '../state/store.ts';
import {
  type Channel,
  type Position,
  positionHeaders,
  RepartitionInput,
  SourceChannel,
  stampOf,
} from './channels.ts';
import { isWatermark, NEVER, UNKNOWN } from './clocks.ts';
import { NO_HEADERS, utf8 } from './context.ts';
import type { InputTime, TaskCuts } from './time.ts';
import type { RawRecord, StoreSpec, Subtopology, Task, TaskHost } from './types.ts';

/** Reads the time from the clocks that a consistent task has saved with an offset. */
export const savedCommitTimeOf = (saved: string | undefined): number => savedOf(saved)[0];

const savedOf = (saved: string | undefined): number[] =>
  saved ? saved.split(',').map(Number) : [UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN];

export class ConsistentTask implements Task, TaskCuts {
  readonly times = new Map<string, InputTime>();
  /** All earlier records are applied. Whatever the operators send now has this time. */
  time: number;
  /** The last cut at which the gates were open. */
  shown: number;
  /** The last cut that the task has passed. */
  #passed: number;
  /** The next cut. It equals `#passed` while an input has no newer one. */
  #goal: number;
  isShowing = false;
  #floor: number;
  #isRefreshed = false;
  #isAtCut = false;
  #sent: Position | undefined;
  readonly #host: TaskHost;
  readonly #operators: Task;
  readonly #outputs: readonly string[];
  readonly #promised: readonly string[];
  readonly #sources = new Map<string, SourceChannel>();
  readonly #buffers = new Map<string, { readonly input: RepartitionInput; readonly changelog: string }>();
  #channels: readonly Channel[] = [];

  /** @param buffers The store of each repartition topic that the task reads */
  constructor(subtopology: Subtopology, buffers: ReadonlyMap<string, StoreSpec>, host: TaskHost) {
    this.#host = host;
    this.#outputs = subtopology.repartitionSinkTopics;
    // After a deployment, the inputs may come from several former tasks.
    const saved = [...host.inputs.values()].map(savedOf);
    [this.time, this.#passed, this.#goal, this.shown] = [0, 1, 2, 3].map((i) =>
      Math.min(...saved.map((numbers) => numbers[i])),
    );
    // The refresh sends its corrections at this time, and only a later cut includes them.
    this.#floor = this.time + 1;
    this.#promised = subtopology.promisedTopics;
    for (const topic of host.inputs.keys()) {
      this.times.set(topic, {
        sources: [],
        repartition: undefined,
        writer: undefined,
        waits: [],
        cuts: this,
      });
      const spec = buffers.get(topic);
      if (spec) {
        const store = new Store(spec.name, host.backend(spec.name), (error) => {
          throw error;
        });
        const input = new RepartitionInput(topic, host.partition, store);
        this.#buffers.set(topic, { input, changelog: spec.changelog.name });
      } else this.#sources.set(topic, new SourceChannel(topic, host.partition));
    }
    this.#listChannels();
    this.#operators = subtopology.createTask({
      ...host,
      inputs: new Map([...host.inputs.keys()].map((topic) => [topic, undefined])),
      isAtCut: () => this.#isAtCut,
      promise: undefined,
      // Between two cuts, records that the task has received may still be buffered.
      isCaughtUp: (route, sinceMs) => host.isCaughtUp(route, sinceMs) && this.#goal === this.#passed,
      send: (topic, key, value, timestamp, headers, partition) => {
        const all = this.#outputs.includes(topic)
          ? [stampOf(host.partition, this.time), ...headers]
          : headers;
        host.send(topic, key, value, timestamp, all, partition);
      },
    });
  }

  get cuts(): TaskCuts {
    return this;
  }

  get pending(): number {
    return this.#operators.pending;
  }

  get blocked(): boolean {
    return this.#operators.blocked;
  }

  get released(): number {
    return this.#operators.released;
  }

  get dirtyKeys(): number {
    let keys = this.#operators.dirtyKeys;
    for (const { input } of this.#buffers.values()) keys += input.store.dirtyKeys;
    return keys;
  }

  get buffered(): number {
    return this.#channels.reduce((sum, { length }) => sum + length, 0);
  }

  get slowestInput(): string {
    const hasGoal = this.#goal > this.#passed;
    return this.#channels.reduce((a, b) => ((hasGoal ? b.time < a.time : b.goal < a.goal) ? b : a)).topic;
  }

  get hasNews(): boolean {
    const sent = this.#sent;
    if (this.#outputs.length === 0) return false;
    if (this.time === sent?.time && this.#goal === sent.goal && this.#floor === sent.floor) return false;
    // After a restart, the floor that downstream tasks know stays in force until this task has a newer one.
    return this.#goal > UNKNOWN && this.#channels.every(({ floor }) => floor > UNKNOWN);
  }

  encode(): string {
    return [this.time, this.#passed, this.#goal, this.shown].join();
  }

  follow(topic: string, position: number): void {
    const { progress } = this.#host;
    if (progress) this.#sources.get(topic)?.follow(progress, position);
  }

  sourceStateOf(topic: string): ReturnType<TaskCuts['sourceStateOf']> {
    if (!this.#sources.has(topic)) return undefined;
    const source = this.#host.progress?.newestOf(topic)?.source;
    return !source ? 'unpublished' : source.isInSnapshot ? 'snapshot' : 'live';
  }

  mayProcess(topic: string): boolean {
    const source = this.#sources.get(topic);
    return !source || (source.goal > UNKNOWN && source.time <= this.time && source.time < this.#goal);
  }

  isAheadOf(topic: string, slowestTime: () => number): boolean {
    return this.#sources.get(topic)?.isAheadOf(slowestTime) ?? false;
  }

  prepare(record: RawRecord): Promise<unknown> | undefined {
    return this.#operators.prepare(record);
  }

  peek(record: RawRecord): number {
    this.#sources.get(record.topic)?.peek(record);
    return -1;
  }

  process(record: RawRecord): boolean {
    const source = this.#sources.get(record.topic);
    if (!source) return this.#receive(record);
    assert(this.mayProcess(record.topic), 'a record is applied in order of commit time');
    source.pass(record);
    return this.#operators.process(record);
  }

  advance(): boolean {
    while (this.#operators.advance()) {
      if (this.#isAtCut) {
        this.#isAtCut = false;
        this.isShowing = true;
        this.#passed = this.shown = this.#goal;
      }
      const next = this.#survey();
      if (this.time >= this.#goal && next.time >= this.#goal) {
        if (this.#goal === this.#passed) return true;
        if (this.#goal >= this.#floor) this.#isAtCut = true;
        else this.#passed = this.#goal;
        continue;
      }
      const record = next.time <= this.time && next.take();
      if (!record) return true;
      this.#operators.process(record);
      if (this.#host.shouldYield()) break;
    }
    return false;
  }

  refresh(): boolean {
    const isDone = this.#operators.refresh();
    this.#isRefreshed ||= isDone;
    return isDone;
  }

  resume(): void {
    this.#operators.resume();
  }

  tick(): void {
    this.#operators.tick();
  }

  flush(): boolean {
    const host = this.#host;
    if (!this.#operators.flush(false)) return false;
    for (const topic of this.#promised) host.promise?.(topic, (this.shown - 1) / 1000);
    const now = Math.floor(host.wallMs());
    for (const { input, changelog } of this.#buffers.values())
      input.store.flush((key, text) =>
        host.send(
          changelog,
          utf8(key),
          text === undefined ? null : packState(text),
          now,
          NO_HEADERS,
          host.partition,
        ),
      );
    if (!this.hasNews) return true;
    this.#sent = { time: this.time, goal: this.#goal, floor: this.#floor };
    const tasks = Math.max(host.partition + 1, ...[...host.inputs.keys()].map(host.partitionCount));
    const headers = positionHeaders(host.partition, tasks, this.#sent);
    for (const topic of this.#outputs)
      for (let partition = 0; partition < host.partitionCount(topic); partition++)
        host.send(topic, null, null, now, headers, partition);
    return true;
  }

  committed(): void {
    this.#operators.committed();
    for (const { input } of this.#buffers.values()) input.store.committed();
  }

  close(): void {
    this.#operators.close();
  }

  /** Updates the position, and returns the channel with the lowest time. The operators must have no work left. */
  #survey(): Channel {
    let [next] = this.#channels;
    let lowestGoal = NEVER;
    for (const channel of this.#channels) {
      if (channel.time < next.time || (channel.time === next.time && channel.length > 0)) next = channel;
      lowestGoal = Math.min(lowestGoal, channel.goal);
      this.#floor = Math.max(this.#floor, channel.floor);
    }
    // A goal that moved before it is reached would never be reached under load.
    if (this.#goal === this.#passed) this.#goal = Math.max(this.#goal, lowestGoal);
    if (this.#isRefreshed) this.time = Math.max(this.time, Math.min(next.time, this.#goal));
    return next;
  }

  /** Buffers a record of a repartition topic. Returns false for a watermark. */
  #receive(record: RawRecord): boolean {
    const { input } = this.#buffers.get(record.topic) as { input: RepartitionInput };
    const { length } = input.channels;
    const isRecord = !isWatermark(record);
    try {
      if (isRecord) input.push(record);
      else input.announce(record);
    } catch (error) {
      this.#host.fail(new ProcessingError('DESERIALIZATION_FAILED', record, error), record);
    }
    if (input.channels.length !== length) this.#listChannels();
    return isRecord;
  }

  #listChannels(): void {
    const upstream = [...this.#buffers.values()].flatMap(({ input }) => input.channels);
    this.#channels = [...this.#sources.values(), ...upstream];
  }
}
