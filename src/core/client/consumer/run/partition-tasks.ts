/**
 * A task is a record that `consumer.run` has taken. `PartitionTasks` has those of one assignment of a partition, and
 * keeps them in its ledger until they are finished.
 *
 * It is `active` until a rebalance, `close` or a failure starts `draining` it, which lets the started records finish
 * but retries nothing. Once it is `abandoned`, no result counts any more.
 */

import type { RecordData } from '../../../protocol/records/record-decoder.ts';
import type { ClientRuntime } from '../../cluster/rpc.ts';
import { ClientError } from '../../errors.ts';
import { ChangeSignal } from '../../waiting.ts';
import type { OffsetAndEpoch, UnfinishedRecord } from '../ledger.ts';
import type { ConsumerRecord } from '../options.ts';
import type { PartitionState, RecordsInProgress } from '../partition-state.ts';
import { RUNNING_SHARE } from '../record-loop.ts';
import type { LaneItem } from './lanes.ts';
import type { OutputRecord } from './output.ts';

/** The approximate heap size of a record's objects, so that empty records have a cost too. */
const RECORD_OVERHEAD_BYTES = 200;

/**
 * - `waiting`: for its first attempt or a retry.
 * - `running`: a handler has it, or its dead letter is being written.
 * - `handled`: the handler has returned. With a transaction, it stays in the ledger until its output is committed.
 * - `left`: it has failed or was cancelled. It stays in the ledger, so the next reader gets it again.
 */
type TaskState = 'waiting' | 'running' | 'handled' | 'left';

/** The parts of a record that its dead letter copies. */
export type RawRecord = Pick<RecordData, 'offset' | 'timestamp' | 'key' | 'value' | 'headers'>;

export class Task implements UnfinishedRecord, LaneItem {
  state: TaskState = 'waiting';
  call: Call | undefined = undefined;
  startedAtMs: number | undefined = undefined;
  failures = 0;
  error: Error | undefined = undefined;
  /** The time (monotonic) before which it is not retried. */
  dueAtMs = 0;
  /** True after its batch has failed permanently. It then runs in a batch of its own, which shows if it is the cause. */
  isAlone = false;
  /** True if a seek has moved the position before it while it was running. A retry would then handle it twice. */
  isReadAgain = false;
  /** Set once it has failed permanently. Only its dead letter is attempted from then on. */
  death: { readonly error: Error; failedWrites: number; isFitted?: true } | undefined = undefined;
  /** The output of its handler. For a batch, the last record has it. */
  output: readonly OutputRecord[] | undefined = undefined;
  readonly sequence: number;
  readonly partition: PartitionTasks;
  readonly position: OffsetAndEpoch;
  readonly offset: number;
  readonly raw: RawRecord;
  /** Undefined if the record cannot be deserialized. */
  readonly record: ConsumerRecord<unknown, unknown> | undefined;
  /** The memory that it holds while it waits, or while its output does. */
  sizeBytes: number;

  constructor(sequence: number, partition: PartitionTasks, raw: RawRecord, record: Task['record']) {
    this.sequence = sequence;
    this.partition = partition;
    this.position = partition.state.next;
    this.offset = raw.offset;
    this.raw = raw;
    this.record = record;
    this.sizeBytes = sizeOf(raw.key, raw.value, raw.headers);
  }

  get isWaiting(): boolean {
    return this.state === 'waiting';
  }
}

function sizeOf(key: Uint8Array | null, value: Uint8Array | null, headers: RawRecord['headers']): number {
  let sizeBytes = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0);
  return sizeBytes;
}

/** One attempt at a record or a batch. */
export class Call {
  readonly tasks: readonly Task[];
  readonly startedAtMs: number;
  /** The time at which it started, or last finished a record. */
  progressAtMs: number;
  /** The number of tasks at its start that are handled. */
  handled = 0;
  /** The indexes of the tasks that were passed to `finish`. */
  finished: Set<number> | undefined;
  hasEnded = false;
  /** Each call has its own signal, so that listeners end with it. It is created on first use, which is costly. */
  #abort: AbortController | undefined;

  constructor(tasks: readonly Task[], startedAtMs: number) {
    this.tasks = tasks;
    this.startedAtMs = startedAtMs;
    this.progressAtMs = startedAtMs;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    return this.#abort.signal;
  }

  abort(reason: Error): void {
    this.#abort ??= new AbortController();
    this.#abort.abort(reason);
  }
}

/** The part of a drain's timeout in which handlers may start. */
const STARTING_SHARE = 0.5;
const LATE_ADVICE = 'Allow more time. A handler must not await close, because close waits for it.';

export interface PartitionHost {
  readonly runtime: ClientRuntime;
  /** The running calls of all partitions. */
  readonly calls: ReadonlySet<Call>;
  isFull(partition: PartitionTasks): boolean;
  /** Looks at its parked lanes again, because their first task was cancelled or may start now. */
  wake(partition: PartitionTasks): void;
}

export class PartitionTasks implements RecordsInProgress {
  phase: 'active' | 'draining' | 'abandoned' = 'active';
  readonly state: PartitionState;
  waitingCount = 0;
  /** The size of the waiting records, and of the output that waits for its commit. */
  heldBytes = 0;
  /** True while the next record cannot be deserialized, and the run waits for the earlier ones before it ends. */
  isAtPoison = false;
  readonly #host: PartitionHost;
  readonly #idle: ChangeSignal;
  #lastStarted = -1;

  constructor(state: PartitionState, host: PartitionHost) {
    this.state = state;
    this.#host = host;
    this.#idle = new ChangeSignal(host.runtime);
  }

  get isFull(): boolean {
    this.isAtPoison &&= this.unfinished.size > 0;
    return this.isAtPoison || this.#host.isFull(this);
  }

  get isAbandoned(): boolean {
    return this.phase === 'abandoned';
  }

  /** True if a transaction can commit the oldest task. */
  get hasOutput(): boolean {
    const [first] = this.unfinished;
    return first?.state === 'handled';
  }

  /** The tasks in the ledger, oldest first. */
  get unfinished(): Set<Task> {
    return this.state.ledger.unfinished as Set<Task>;
  }

  add(task: Task): void {
    this.state.ledger.take(task);
    this.#wait(task);
  }

  /** Queues the tasks of a failed call again, and returns those that wait now. */
  retry(tasks: readonly Task[]): Task[] {
    for (const task of tasks)
      if (task.isReadAgain) this.unfinished.delete(task);
      else this.#wait(task);
    return tasks.filter(({ isWaiting }) => isWaiting);
  }

  #wait(task: Task): void {
    task.state = 'waiting';
    this.waitingCount++;
    this.heldBytes += task.sizeBytes;
  }

  start(call: Call): void {
    for (const task of call.tasks) {
      this.#stopWaiting(task, 'running');
      task.call = call;
      task.startedAtMs ??= call.startedAtMs;
      this.#lastStarted = Math.max(this.#lastStarted, task.sequence);
    }
  }

  /** Marks the first `count` tasks of a call as handled. With `output`, they are finished only by `onCommitted`. */
  onHandled(call: Call, count: number, output: readonly OutputRecord[] | undefined): void {
    // The records will be read again, so their output would be written twice.
    if (output && call.tasks[0]?.isReadAgain) {
      for (const task of call.tasks) this.unfinished.delete(task);
      return;
    }
    for (; call.handled < count; call.handled++) {
      const task = call.tasks[call.handled] as Task;
      task.state = 'handled';
      task.call = undefined;
      if (output === undefined) {
        this.unfinished.delete(task);
        continue;
      }
      if (call.handled === count - 1) task.output = output;
      for (const { key, value, serializedHeaders } of task.output ?? [])
        task.sizeBytes += sizeOf(key, value, serializedHeaders);
      this.heldBytes += task.sizeBytes;
    }
  }

  /** Ends a call. Its remaining tasks are left to the next reader, unless `retry` has queued them for a retry. */
  end(call: Call): void {
    for (const task of call.tasks) {
      task.call = undefined;
      if (task.state === 'running') task.state = 'left';
    }
    if (this.phase === 'draining') this.#cancelBlocked();
  }

  onCommitted(tasks: readonly Task[]): void {
    this.#dropHandled(tasks);
    this.#notifyIfIdle();
  }

  #dropHandled(tasks: readonly Task[]): void {
    for (const task of tasks) if (this.unfinished.delete(task)) this.heldBytes -= task.sizeBytes;
  }

  /** Discards the uncommitted output of the calls whose records will all be read again. */
  #dropOutputFrom(offset: number): void {
    let ofCall: Task[] = [];
    for (const task of this.unfinished) {
      if (task.state !== 'handled') continue;
      ofCall.push(task);
      if (task.output === undefined) continue;
      if (ofCall.every((each) => each.offset >= offset)) this.#dropHandled(ofCall);
      ofCall = [];
    }
  }

  /** Cancels the waiting tasks that follow `sequence`, or all of them. */
  cancelWaiting(sequence = -1): void {
    for (const task of this.#waiting) if (task.sequence > sequence) this.#stopWaiting(task, 'left');
    this.#host.wake(this);
    this.#notifyIfIdle();
  }

  onSeek(offset: number): boolean {
    const running = this.#calls.flatMap(({ tasks, handled }) => tasks.slice(handled));
    // A handler that seeks to its record, or past it, does not mean to skip the earlier records of other keys.
    const isOwn = running.some((task) => task.offset === offset || task.offset === offset - 1);
    const { next, phase } = this.state;
    // During a lookup, the position is -1. Only that of the end can turn out to lie after the record.
    const stays = isOwn && next.offset < offset && phase !== 'latest';
    for (const task of running) task.isReadAgain ||= task.offset >= (stays ? next.offset : offset);
    if (stays) return false;
    this.#dropOutputFrom(offset);
    for (const task of this.unfinished) {
      // Later records have overtaken this one, and the new position would not read it again.
      if (task.offset < offset && (isOwn || task.sequence < this.#lastStarted)) continue;
      if (task.isWaiting) this.#stopWaiting(task, 'left');
      if (task.state === 'left') this.unfinished.delete(task);
    }
    this.#host.wake(this);
    this.#notifyIfIdle();
    return true;
  }

  onPauseChanged(): void {
    if (this.phase === 'draining') this.#cancelBlocked();
    this.#host.wake(this);
  }

  drain(timeoutMs: number): Promise<void> {
    // Records that others have overtaken still run. Otherwise the commit would stop before them, and the next
    // owner would repeat the later records.
    this.cancelWaiting(this.#lastStarted);
    return this.settle(timeoutMs);
  }

  /** Waits for the tasks and for the commit of their output, and abandons those that do not finish in time. */
  async settle(timeoutMs: number): Promise<void> {
    const { clock, warnings } = this.#host.runtime;
    const sinceMs = clock.monotonicMs();
    if (this.phase === 'active') this.phase = 'draining';
    this.onPauseChanged();
    if (!this.#isIdle) await this.#idle.next(sinceMs + timeoutMs * STARTING_SHARE);
    this.cancelWaiting();
    if (!this.#isIdle) await this.#idle.next(sinceMs + timeoutMs * RUNNING_SHARE);
    if (this.#isIdle) return;
    const { topic, partition } = this.state;
    const [call] = this.#calls;
    const [first] = this.unfinished;
    warnings.warn(
      {
        topic,
        partition,
        offset: (call?.tasks[call.handled] ?? first)?.offset,
        ...(call && { advice: LATE_ADVICE }),
      },
      `${call ? 'A handler' : 'A transaction'} did not finish in time; its record and the later ones will be processed again`,
    );
    this.abandon();
  }

  abandon(): void {
    this.phase = 'abandoned';
    for (const call of this.#calls)
      call.abort(new ClientError('ABORTED', 'the consumer no longer processes this partition'));
    this.cancelWaiting();
  }

  /** Cancels the first task that has failed or is paused, and all later ones, because no commit can pass it. */
  #cancelBlocked(): void {
    let first = Number.POSITIVE_INFINITY;
    for (const task of this.#waiting)
      if (this.state.paused || task.error) first = Math.min(first, task.sequence);
    if (Number.isFinite(first)) this.cancelWaiting(first - 1);
    this.#notifyIfIdle();
  }

  #stopWaiting(task: Task, state: 'running' | 'left'): void {
    task.state = state;
    this.waitingCount--;
    this.heldBytes -= task.sizeBytes;
  }

  get #waiting(): Task[] {
    return [...this.unfinished].filter(({ isWaiting }) => isWaiting);
  }

  get #calls(): Call[] {
    return [...this.#host.calls].filter(({ tasks }) => tasks[0]?.partition === this);
  }

  get #isIdle(): boolean {
    if (this.isAbandoned) return true;
    return this.waitingCount === 0 && !this.hasOutput && this.#calls.length === 0;
  }

  #notifyIfIdle(): void {
    if (this.phase !== 'active' && this.#isIdle) this.#idle.notify();
  }
}
