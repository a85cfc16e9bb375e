/**
 * Implements `consumer.run`. The runner polls continuously, so that rebalances proceed while handlers are
 * busy, and applies backpressure through `RecordsInProgress.isFull`. `Consumer` loads this module on demand.
 */

import { murmur2 } from '../../protocol/keys/murmur2.ts';
import type { RecordData } from '../../protocol/records/record-decoder.ts';
import type { ClientRuntime } from '../cluster/rpc.ts';
import { ClientError } from '../errors.ts';
import { check, integer, object, oneOf } from '../option-rules.ts';
import type { ConsumerTracer } from '../tracing.ts';
import { ChangeSignal } from '../waiting.ts';
import type { ConsumerCommits } from './commits.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { ConsumerLimits, ConsumerRecord, RecordHandler, RunOptions } from './options.ts';
import { type OrderedTask, OrderedTasks } from './ordered-tasks.ts';
import type { OffsetAndEpoch, PartitionState, RecordsInProgress } from './partition-state.ts';
import { type ConsumerMode, type RecordLoop, RUNNING_SHARE, YIELD_INTERVAL_MS } from './record-loop.ts';

/** The interval at which an idle runner checks for handlers that hang. */
const POLL_MS = 1_000;
/** The part of a drain's timeout in which handlers may start. */
const STARTING_SHARE = 0.5;

/** The parts of the consumer that the runner uses. */
interface RunnerHost<K, V> {
  readonly runtime: ClientRuntime;
  readonly limits: ConsumerLimits;
  readonly loop: RecordLoop<K, V>;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly changes: ChangeSignal;
  readonly tracer: ConsumerTracer | undefined;
  mode(): ConsumerMode;
}

interface Task<K, V> extends OrderedTask {
  readonly record: ConsumerRecord<K, V>;
  readonly sizeBytes: number;
  /** The position from which a consumer would read this record again. */
  readonly position: OffsetAndEpoch;
  readonly partition: PartitionTasks<K, V>;
}

/** The unfinished records of one partition. */
class PartitionTasks<K, V> implements RecordsInProgress {
  readonly waiting = new Set<Task<K, V>>();
  readonly #running = new Set<Task<K, V>>();
  /** Records that failed or will not be started. They must be consumed again, so commits stop before them. */
  readonly #unhandled = new Set<Task<K, V>>();
  readonly #abort = new AbortController();
  readonly #runtime: ClientRuntime;
  readonly #idle: ChangeSignal;
  readonly #isFull: (waiting: number) => boolean;
  #lastStarted = -1;

  constructor(runtime: ClientRuntime, isFull: (waiting: number) => boolean) {
    this.#runtime = runtime;
    this.#idle = new ChangeSignal(runtime);
    this.#isFull = isFull;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get isFull(): boolean {
    return this.#isFull(this.waiting.size);
  }

  finishedPrefix(position: OffsetAndEpoch): OffsetAndEpoch {
    let first = position;
    for (const tasks of [this.waiting, this.#running, this.#unhandled])
      for (const task of tasks) if (task.position.offset < first.offset) first = task.position;
    return first;
  }

  /** Marks a task as running. Returns false if it was cancelled while it waited. */
  start(task: Task<K, V>): boolean {
    if (!this.waiting.delete(task)) return false;
    this.#running.add(task);
    this.#lastStarted = Math.max(this.#lastStarted, task.sequence);
    return true;
  }

  finish(task: Task<K, V>, hasSucceeded: boolean): void {
    this.#running.delete(task);
    // A handler may return early when its signal fires, so that return does not count as success.
    if (!hasSucceeded || this.signal.aborted) this.#unhandled.add(task);
    this.#notifyIfIdle();
  }

  /** Cancels the waiting tasks that follow `sequence`, or all of them. */
  cancelWaiting(sequence = -1): void {
    for (const task of this.waiting) {
      if (task.sequence <= sequence) continue;
      this.waiting.delete(task);
      this.#unhandled.add(task);
    }
    this.#notifyIfIdle();
  }

  onSeek(): void {
    this.waiting.clear();
    this.#unhandled.clear();
    this.#notifyIfIdle();
  }

  drain(timeoutMs: number): Promise<void> {
    // Records that others have overtaken still run. Otherwise the commit would stop before them, and the next
    // owner would repeat the later records.
    this.cancelWaiting(this.#lastStarted);
    return this.settle(timeoutMs);
  }

  /** Waits for all waiting and running tasks, and abandons those that do not finish in time. */
  async settle(timeoutMs: number): Promise<void> {
    const sinceMs = this.#runtime.clock.monotonicMs();
    if (!this.#isIdle) await this.#idle.next(sinceMs + timeoutMs * STARTING_SHARE);
    this.cancelWaiting();
    if (!this.#isIdle) await this.#idle.next(sinceMs + timeoutMs * RUNNING_SHARE);
    const [late] = this.#running;
    if (late === undefined || this.signal.aborted) return;
    const { topic, partition, offset } = late.record;
    this.#runtime.warnings.warn(
      { topic, partition, offset },
      'A handler did not finish in time; its record and the later ones will be processed again',
    );
    this.abandon();
  }

  abandon(): void {
    if (this.#running.size > 0)
      this.#abort.abort(new ClientError('ABORTED', 'the consumer no longer processes this partition'));
    this.cancelWaiting();
  }

  get #isIdle(): boolean {
    return this.signal.aborted || this.waiting.size + this.#running.size === 0;
  }

  #notifyIfIdle(): void {
    if (this.#isIdle) this.#idle.notify();
  }
}

/** One call of `consumer.run`. */
export class Runner<K, V> {
  readonly #host: RunnerHost<K, V>;
  readonly #handler: RecordHandler<K, V>;
  readonly #concurrency: number;
  readonly #orderBy: RunOptions['orderBy'];
  readonly #tasks = new OrderedTasks<Task<K, V>>();
  readonly #partitions = new WeakMap<PartitionState, PartitionTasks<K, V>>();
  /** The start time of each running handler, oldest first. */
  readonly #running = new Map<Task<K, V>, number>();
  readonly #stopPolling = new AbortController();
  #failure: { readonly error: unknown } | undefined;
  #sequence = 0;
  #waitingBytes = 0;
  /** The time after which no handler starts until the event loop has run. Undefined if no turn is scheduled. */
  #yieldAtMs: number | undefined;

  /** @throws ClientError `INVALID_CONFIG` if the handler or an option is invalid */
  constructor(host: RunnerHost<K, V>, handler: RecordHandler<K, V>, options: RunOptions) {
    const { concurrency = 1, orderBy = 'partition', ...others } = options;
    if (typeof handler !== 'function')
      throw new ClientError(
        'INVALID_CONFIG',
        'run: the first argument must be a function; write run(async (record) => ...)',
      );
    const rules = { concurrency: integer(1), orderBy: oneOf('partition', 'key', 'none') };
    check('run', object(rules, { namesIn: Object.keys }), { concurrency, orderBy, ...others });
    this.#host = host;
    const { tracer } = host;
    const traced: RecordHandler<K, V> = tracer
      ? (record, context) => tracer.process(record, () => handler(record, context))
      : handler;
    // A handler starts when another one ends, and must not inherit its async context.
    const isolate = host.runtime.captureContext?.();
    this.#handler = isolate ? (record, context) => isolate(() => traced(record, context)) : traced;
    this.#concurrency = concurrency;
    this.#orderBy = orderBy;
  }

  /** Handles records until the consumer is closed or unsubscribed, or until a handler or a poll fails. */
  async run(): Promise<void> {
    const { loop, mode } = this.#host;
    loop.onRecord = (state, record, data) => this.#add(state, record, data);
    try {
      while (mode() !== 'none' && !this.#failure) {
        await loop.poll(POLL_MS, this.#stopPolling.signal);
        this.#checkOldestHandler();
        this.#startHandlers();
      }
    } catch (error) {
      if (mode() !== 'closed') this.#failure ??= { error };
    }
    loop.onRecord = undefined;
    await this.#finish();
    if (this.#failure) throw this.#failure.error;
  }

  /** Waits for the handlers, and rewinds each partition to its first unfinished record for the next reader. */
  async #finish(): Promise<void> {
    const { positions, commits, limits } = this.#host;
    const states = [...positions.all()];
    await Promise.all(states.map((state) => this.#partitions.get(state)?.settle(limits.maxPollIntervalMs)));
    // A suspended partition is being released, and the code that releases it also commits it.
    const kept = [...positions.all()].filter(({ suspended }) => !suspended);
    for (const state of kept) {
      const first = this.#partitions.get(state)?.finishedPrefix(state.next) ?? state.next;
      if (first !== state.next) positions.seek(state, first.offset, first.leaderEpoch);
      state.inProgress = undefined;
    }
    positions.markProcessed();
    await commits.commitProcessed(kept);
  }

  #add(state: PartitionState, record: ConsumerRecord<K, V>, { key, value, headers }: RecordData): void {
    let partition = this.#partitions.get(state);
    if (partition === undefined) {
      partition = new PartitionTasks(this.#host.runtime, (waiting) => this.#isFull(waiting));
      this.#partitions.set(state, partition);
      state.inProgress = partition;
    }
    let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0);
    const orderingKey = this.#orderingKey(state, key);
    const task = {
      sequence: this.#sequence++,
      orderingKey,
      record,
      sizeBytes,
      position: state.next,
      partition,
    };
    partition.waiting.add(task);
    this.#tasks.add(task);
    this.#waitingBytes += sizeBytes;
    if (this.#stopPolling.signal.aborted) partition.cancelWaiting();
  }

  #orderingKey({ topic, partition }: PartitionState, key: Uint8Array | null): string | undefined {
    if (this.#orderBy === 'partition') return `${topic} ${partition}`;
    if (this.#orderBy === 'none' || key === null) return undefined;
    // A hash collision is harmless: it only makes two keys take turns.
    return `${topic} ${partition} ${murmur2(key)}`;
  }

  #isFull(waitingInPartition: number): boolean {
    const { pollRecordsMax, prefetchBytesMax } = this.#host.limits;
    return (
      Math.max(waitingInPartition, this.#tasks.readyCount) >= pollRecordsMax ||
      this.#waitingBytes >= prefetchBytesMax
    );
  }

  #startHandlers(): void {
    const { runtime, loop } = this.#host;
    while (this.#running.size < this.#concurrency && this.#tasks.readyCount > 0 && loop.isOwner) {
      const nowMs = runtime.realTime.clock.monotonicMs();
      if (this.#yieldAtMs === undefined) {
        this.#yieldAtMs = nowMs + YIELD_INTERVAL_MS;
        runtime.timers.soon(() => this.#onNextTurn());
      }
      // Synchronous handlers would otherwise block heartbeats until all waiting records are done.
      if (nowMs >= this.#yieldAtMs) return;
      const task = this.#tasks.take() as Task<K, V>;
      this.#waitingBytes -= task.sizeBytes;
      if (task.partition.start(task)) void this.#handle(task, nowMs);
      else this.#tasks.finish(task);
    }
  }

  /** Resumes after yielding, and wakes the poll because the started handlers have made room for more records. */
  #onNextTurn(): void {
    this.#yieldAtMs = undefined;
    this.#startHandlers();
    this.#host.changes.notify();
  }

  async #handle(task: Task<K, V>, nowMs: number): Promise<void> {
    const { record, partition } = task;
    this.#running.set(task, nowMs);
    try {
      await this.#handler(record, { signal: partition.signal });
      partition.finish(task, true);
    } catch (error) {
      if (!partition.signal.aborted) this.#fail(error);
      partition.finish(task, false);
    }
    this.#running.delete(task);
    this.#tasks.finish(task);
    this.#startHandlers();
  }

  /** Applies `maxPollIntervalMs` to handlers, since the runner's own polls would hide one that hangs. */
  #checkOldestHandler(): void {
    const { runtime, limits, mode } = this.#host;
    const [oldest] = this.#running;
    if (oldest === undefined || mode() !== 'group') return;
    const [{ record, partition }, startedMs] = oldest;
    if (runtime.realTime.clock.monotonicMs() - startedMs < limits.maxPollIntervalMs) return;
    const message =
      `the handler of ${record.topic}-${record.partition} at offset ${record.offset} did not finish within ` +
      `${limits.maxPollIntervalMs} ms (maxPollIntervalMs)`;
    this.#fail(new ClientError('MAX_POLL_INTERVAL_EXCEEDED', message, { retriable: true }));
    partition.abandon();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#stopPolling.abort();
    for (const state of this.#host.positions.all()) this.#partitions.get(state)?.cancelWaiting();
  }
}
