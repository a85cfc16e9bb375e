/**
 * Implements `consumer.run`. The runner polls continuously, so that rebalances proceed while handlers are busy. Each
 * record becomes a task in its partition's ledger (`partition-tasks.ts`) and in a lane (`lanes.ts`). The runner starts
 * the lanes that are due, and `attempts.ts` calls the handler. `Consumer` loads this directory on demand.
 */

import type { Timer } from '../../../platform/ports.ts';
import { murmur2 } from '../../../protocol/keys/murmur2.ts';
import type { ClientRuntime } from '../../cluster/rpc.ts';
import { ClientError, DeserializationError } from '../../errors.ts';
import { tagOf } from '../../serde.ts';
import { type ChangeSignal, onAbort } from '../../waiting.ts';
import type { ConsumerCommits } from '../commits.ts';
import type { FetchPositions } from '../fetch-positions.ts';
import type { PartitionState } from '../partition-state.ts';
import { type ConsumerMode, type RecordLoop, YIELD_INTERVAL_MS } from '../record-loop.ts';
import { type AttemptHost, Attempts, type Handler } from './attempts.ts';
import { type Lane, Lanes } from './lanes.ts';
import { OutputCommitter } from './output-committer.ts';
import { Call, type PartitionHost, PartitionTasks, type RawRecord, Task } from './partition-tasks.ts';
import {
  type AnyRunOptions,
  type RunSettings,
  type RunTarget,
  runSettings,
  TIMER_MS_MAX,
} from './settings.ts';
import { SinkFeeder } from './sink.ts';

/** The interval at which an idle runner checks for handlers that hang. */
const POLL_MS = 1_000;

/** The parts of the consumer that the runner uses. */
export interface RunnerHost extends AttemptHost {
  readonly loop: Pick<RecordLoop<unknown, unknown>, 'poll' | 'onRecord' | 'isOwner'>;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly changes: ChangeSignal;
  /** Fires when the subscription or assignment of this run ends. */
  readonly ended: AbortSignal;
  mode(): ConsumerMode;
}

/** One call of `consumer.run`. */
export class Runner implements PartitionHost {
  readonly runtime: ClientRuntime;
  readonly #host: RunnerHost;
  readonly #settings: RunSettings;
  readonly #attempts: Attempts;
  readonly #committer: OutputCommitter | undefined;
  readonly #feeder: SinkFeeder | undefined;
  readonly #lanes = new Lanes<Task>();
  /** The lanes whose first task may not start yet. A lane of a paused partition has no timer. */
  readonly #parked = new Map<Lane<Task>, { readonly first: Task; readonly timer: Timer | undefined }>();
  readonly #partitions = new WeakMap<PartitionState, PartitionTasks>();
  /** The running calls, oldest first. */
  readonly calls = new Set<Call>();
  readonly #stopPolling = new AbortController();
  #failure: { readonly error: unknown } | undefined;
  #sequence = 0;
  /** The time after which no handler starts until the event loop has run. Undefined if no turn is scheduled. */
  #yieldAtMs: number | undefined;

  /** @throws ClientError `INVALID_CONFIG` if the handler or an option is invalid */
  constructor(host: RunnerHost, target: RunTarget, options: AnyRunOptions) {
    this.runtime = host.cluster.runtime;
    this.#host = host;
    const feeder =
      'sink' in target ? new SinkFeeder(host.cluster, target.sink, (error) => this.#fail(error)) : undefined;
    const handler = checkedHandler('handler' in target ? target.handler : feeder?.write);
    this.#feeder = feeder;
    this.#settings = runSettings(feeder ? { batch: { size: feeder.size } } : options);
    this.#committer = this.#newCommitter();
    this.#attempts = new Attempts(host, this.#settings, handler, this.#committer);
  }

  #newCommitter(): OutputCommitter | undefined {
    const { transaction } = this.#settings;
    if (transaction === undefined) return undefined;
    const { cluster, positions, commits, changes, settings } = this.#host;
    const { group } = settings;
    if (group === undefined)
      throw new ClientError('INVALID_CONFIG', 'run: a transaction needs a consumer with a group');
    return new OutputCommitter(
      {
        cluster,
        group,
        positions,
        commits,
        partitions: () => Array.from(positions.all(), (state) => this.#partitionOf(state)),
        onCommitted: (tasks) => {
          this.#attempts.onFinished(tasks);
          changes.notify();
        },
        rewind: (partition) => this.#rewind(partition),
        onRejected: (task, error) => this.#attempts.replaceOutput(task, error),
        fail: (error) => this.#fail(error),
      },
      transaction,
    );
  }

  /** Handles records until the consumer is closed or unsubscribed, or until a handler or a poll fails. */
  async run(): Promise<void> {
    const { loop, commits, ended, mode } = this.#host;
    commits.isTransactional = this.#committer !== undefined;
    loop.onRecord = (state, record, data) => void this.#add(state, data, record);
    const stopListening = onAbort(ended, () => this.#stopPolling.abort());
    this.#feeder?.open();
    try {
      while (!ended.aborted && !this.#failure) {
        this.#committer?.wake();
        await loop
          .poll(POLL_MS, this.#stopPolling.signal)
          .catch((error: unknown) => this.#onPollError(error));
        this.#checkOldestCall();
        if (this.#settings.batch) this.#wakeFilled();
        this.#startCalls();
      }
    } catch (error) {
      if (!ended.aborted && mode() !== 'closed') this.#failure ??= { error };
    }
    stopListening();
    loop.onRecord = undefined;
    await this.#finish();
    if (this.#failure) throw this.#failure.error;
  }

  /** Makes a dead letter of a record that cannot be deserialized, or else throws. */
  #onPollError(error: unknown): void {
    const { positions, settings } = this.#host;
    const isPoison = error instanceof DeserializationError && !error.retriable;
    const state = isPoison && settings.onDeserializationError === 'throw' && positions.get(error);
    if (!state) throw error;
    if (!this.#attempts.canBury(state)) {
      // The application will seek past this record, which would also skip earlier ones that wait for a retry.
      if (state.ledger.unfinished.size === 0) throw error;
      this.#partitionOf(state).isAtPoison = true;
      return;
    }
    const { offset, timestamp, key, value, batch, headers } = error;
    const task = this.#add(state, { offset, timestamp, key, value: batch ?? value, headers }, undefined);
    task.death = { error, failedWrites: 0 };
    task.isAlone = true;
    positions.skip(error);
  }

  /** Waits for the handlers, and rewinds each partition to its first unfinished record for the next reader. */
  async #finish(): Promise<void> {
    const { positions, commits, settings } = this.#host;
    const states = [...positions.all()];
    await Promise.all(
      states.map((state) => this.#partitions.get(state)?.settle(settings.limits.maxPollIntervalMs)),
    );
    await Promise.all([this.#committer?.close(), this.#attempts.close()]);
    this.#feeder?.close(this.#failure !== undefined);
    // A suspended partition is being released, and the code that releases it also commits it.
    const kept = states.filter((state) => !state.suspended && positions.get(state) === state);
    for (const state of kept) {
      const first = state.ledger.finishedUpTo(state.next);
      if (first !== state.next) positions.seek(state, first.offset, first.leaderEpoch);
      state.ledger.unfinished.clear();
      state.inProgress = undefined;
    }
    positions.markProcessed();
    await commits.commitProcessed(kept);
  }

  #partitionOf(state: PartitionState): PartitionTasks {
    let partition = this.#partitions.get(state);
    if (partition === undefined) {
      partition = new PartitionTasks(state, this);
      // The release of a suspended partition may still depend on the ledger and the tasks of an earlier run.
      if (state.suspended) partition.phase = 'abandoned';
      else state.inProgress = partition;
      this.#partitions.set(state, partition);
    }
    return partition;
  }

  #rewind(partition: PartitionTasks): void {
    const { state } = partition;
    if (this.#host.positions.get(state) !== state) return;
    partition.abandon();
    state.ledger.unfinished.clear();
    state.inProgress = undefined;
    this.#partitions.delete(state);
    this.#host.positions.seekTo(state, 'committed');
    this.#host.changes.notify();
  }

  #add(state: PartitionState, raw: RawRecord, record: Task['record']): Task {
    const partition = this.#partitionOf(state);
    const task = new Task(this.#sequence++, partition, raw, record);
    const { batch } = this.#settings;
    if (batch?.waitMs) task.dueAtMs = this.#nowMs() + batch.waitMs;
    partition.add(task);
    this.#lanes.add(task, this.#laneKey(state, raw.key));
    if (this.#stopPolling.signal.aborted) partition.cancelWaiting();
    return task;
  }

  #laneKey({ name }: PartitionState, key: Uint8Array | null): string | undefined {
    const { orderBy } = this.#settings;
    if (orderBy === 'partition') return name;
    // A hash collision is harmless: it only makes two keys take turns.
    return orderBy === 'none' || key === null ? undefined : `${name} ${murmur2(key)}`;
  }

  isFull(partition: PartitionTasks): boolean {
    const { pollRecordsMax } = this.#host.settings.limits;
    return (
      partition.waitingCount >= Math.max(pollRecordsMax, this.#settings.batch?.size ?? 0) ||
      this.#lanes.readyCount >= pollRecordsMax ||
      this.#isOverShare(partition)
    );
  }

  /** Each partition has its own share of the memory, so that a slow one cannot starve the others. */
  #isOverShare({ heldBytes }: PartitionTasks): boolean {
    return heldBytes * this.#host.positions.size >= this.#host.settings.limits.prefetchBytesMax;
  }

  wake(partition: PartitionTasks): void {
    const count = this.#parked.size;
    for (const [lane, { first, timer }] of this.#parked) {
      if (first.partition !== partition) continue;
      if (!first.isWaiting || (timer === undefined && !partition.state.paused) || this.#isFilled(first))
        this.#unpark(lane);
    }
    if (this.#parked.size === count) return;
    // The caller may be the application, which does not expect a handler to start within its call.
    this.runtime.timers.soon(() => this.#startCalls());
  }

  #wakeFilled(): void {
    for (const lane of this.#parked.keys()) if (lane.first && this.#isFilled(lane.first)) this.#unpark(lane);
  }

  #isFilled({ partition, error }: Task): boolean {
    const { batch } = this.#settings;
    if (batch === undefined || error !== undefined) return false;
    return (
      partition.phase !== 'active' || partition.waitingCount >= batch.size || this.#isOverShare(partition)
    );
  }

  #park(lane: Lane<Task>, first: Task, delayMs: number | undefined): void {
    const onDue = () => {
      this.#unpark(lane);
      this.#startCalls();
    };
    const { timers } = this.runtime.realTime;
    const timer = delayMs === undefined ? undefined : timers.set(Math.min(delayMs, TIMER_MS_MAX), onDue);
    this.#parked.set(lane, { first, timer });
  }

  #unpark(lane: Lane<Task>): void {
    const timer = this.#parked.get(lane)?.timer;
    if (timer !== undefined) this.runtime.realTime.timers.clear(timer);
    if (this.#parked.delete(lane)) this.#lanes.release(lane);
  }

  #startCalls(): void {
    const { loop } = this.#host;
    while (this.calls.size < this.#settings.concurrency && this.#lanes.readyCount > 0 && loop.isOwner) {
      const nowMs = this.#nowMs();
      if (this.#yieldAtMs === undefined) {
        this.#yieldAtMs = nowMs + YIELD_INTERVAL_MS;
        this.runtime.timers.soon(() => this.#onNextTurn());
      }
      // Synchronous handlers would otherwise block heartbeats until all waiting records are done.
      if (nowMs >= this.#yieldAtMs) return;
      const lane = this.#lanes.take() as Lane<Task>;
      const { first } = lane;
      if (first === undefined) this.#lanes.release(lane);
      else if (first.partition.state.paused) this.#park(lane, first, undefined);
      else if (nowMs < first.dueAtMs && !this.#isFilled(first))
        this.#park(lane, first, first.dueAtMs - nowMs);
      else void this.#call(lane, first.partition, new Call(this.#nextTasks(lane, first), nowMs));
    }
  }

  #nextTasks(lane: Lane<Task>, first: Task): Task[] {
    const tasks = lane.take(first.isAlone ? 1 : (this.#settings.batch?.size ?? 1));
    // A record that cannot be deserialized ends the batch.
    const end = tasks.length > 1 ? tasks.findIndex(({ isAlone }) => isAlone) : -1;
    if (end > 0) lane.putBack(tasks.splice(end));
    return tasks;
  }

  /** Resumes after yielding, and wakes the poll because the started handlers have made room for more records. */
  #onNextTurn(): void {
    this.#yieldAtMs = undefined;
    this.#startCalls();
    this.#host.changes.notify();
  }

  async #call(lane: Lane<Task>, partition: PartitionTasks, call: Call): Promise<void> {
    this.calls.add(call);
    partition.start(call);
    try {
      await this.#attempts.start(call);
      const rest = this.#attempts.onReturned(call);
      if (rest && !this.#failure && partition.phase === 'active') lane.putBack(partition.retry(rest));
    } catch (error) {
      const again = this.#attempts.onThrown(call, error);
      if (again === undefined) this.#fail(error);
      else if (!this.#failure) lane.putBack(partition.retry(again));
    }
    this.calls.delete(call);
    partition.end(call);
    if (partition.isAtPoison) this.#host.changes.notify();
    this.#lanes.release(lane);
    this.#startCalls();
  }

  /** Applies `maxPollIntervalMs` to handlers, since the runner's own polls would hide one that hangs. */
  #checkOldestCall(): void {
    const { maxPollIntervalMs } = this.#host.settings.limits;
    const sinceMs = this.#nowMs() - maxPollIntervalMs;
    const [first] = this.calls;
    if (first === undefined || first.startedAtMs > sinceMs || this.#host.mode() !== 'group') return;
    // A frozen page runs no handler, so each gets its full time again.
    if (this.#host.cluster.page.returnedAtMs > sinceMs) return;
    const oldest = [...this.calls].find(({ progressAtMs }) => progressAtMs <= sinceMs);
    if (oldest === undefined) return;
    const { partition, offset } = oldest.tasks[oldest.handled] ?? (oldest.tasks[0] as Task);
    const message =
      `the handler of ${partition.state.name} at offset ${offset} did not finish within ` +
      `${maxPollIntervalMs} ms (maxPollIntervalMs)`;
    this.#fail(new ClientError('MAX_POLL_INTERVAL_EXCEEDED', message, { retriable: true }));
    partition.abandon();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#stopPolling.abort();
    for (const state of this.#host.positions.all()) this.#partitions.get(state)?.cancelWaiting();
  }

  #nowMs(): number {
    return this.runtime.realTime.clock.monotonicMs();
  }
}

function checkedHandler(handler: unknown): Handler {
  const invalid = (message: string) => new ClientError('INVALID_CONFIG', `run: ${message}`);
  if (typeof handler !== 'function')
    throw invalid(
      'the first argument must be a function; write run(async (record) => ...), for eachBatch run(async (records) => ..., { batch: {} }), or for a stream pipeTo(writable)',
    );
  if (/Generator/.test(tagOf(handler)))
    throw invalid('the handler is a generator function, whose body would never run');
  return handler as Handler;
}
