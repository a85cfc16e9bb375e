/**
 * Runs the assigned tasks until the application stops or something fails. A session holds everything that is not
 * committed, so recovery is the same for every failure: discard the session and start another.
 */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import { type PolledRecord, TaskLoop } from '../../core/client/task-loop.ts';
import { abortable, atMostUntil, ChangeSignal } from '../../core/client/waiting.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import type { GlobalTableSpec } from '../topology/types.ts';
import { TableScans } from './absent-keys.ts';
import { ActiveTask, type TopicTimes } from './active-task.ts';
import { confirmPartitionCounts } from './added-partitions.ts';
import { type Context, lookupDeadline, READER_OPTIONS } from './context.ts';
import { checkCopiedState } from './copied-state.ts';
import { EarlyCommits } from './early-commits.ts';
import { isMetadataTooLarge, isRecoverable, RestartError, reasonOf, StreamsError } from './failures.ts';
import { GroupProgress } from './group-progress.ts';
import { IdleInputs } from './idle-inputs.ts';
import type { Input } from './input.ts';
import { InputProgress } from './input-progress.ts';
import type { AssignedTask, Assignment, Member, Role } from './member.ts';
import { createProgressTopics, OutputProgress } from './output-progress.ts';
import { Restorer } from './restorer.ts';
import { inputTopicsOf, type SharedChecks, type TaskParts, takeOver } from './takeover.ts';
import type { TaskMetrics } from './telemetry.ts';
import { Writer } from './writer.ts';

const TICK_MS = 100;
/** How long the next poll may wait. A lag that consists of transaction markers ends without waking a poll. */
const POLL_MS = { runnable: 0, lagging: 10, idle: TICK_MS };
const YIELD_MS = 50;
const MAINTENANCE_INTERVAL_MS = 30_000;
/** An application that runs only briefly purges at its shutdown, which delays the handover of its tasks. */
const LAST_PURGE = { offsetsMin: 1_000, waitMs: 200 };
/** A transaction commits early at this many changed keys, which bounds the size and duration of a flush. */
const DIRTY_KEYS_MAX = 50_000;
/** The default of the brokers' `transactionMaxTimeoutMs`. */
const TRANSACTION_MS_MAX = 900_000;

interface Slot extends TaskParts {
  readonly role: Role;
  readonly released: AbortController;
  /** Set once an active task is restored. */
  inputs?: readonly Input[];
  topicTimes?: TopicTimes;
  active?: ActiveTask;
}

export class Session {
  hasGlobalTables = false;
  /** The transaction timeout for the next session. It grows if the work of single records has not fit. */
  neededTimeoutMs: number;
  readonly #context: Context;
  readonly #member: Member;
  readonly #consumer: Consumer;
  readonly #loop: TaskLoop<Input>;
  readonly #writer: Writer;
  readonly #restorer: Restorer;
  readonly #group: GroupProgress;
  readonly #checks: SharedChecks;
  readonly #idle: IdleInputs;
  /** Undefined without `views`. */
  readonly #progress: InputProgress | undefined;
  #progressTopics: ReadonlySet<string> = new Set();
  readonly #early: EarlyCommits | undefined;
  readonly #slots = new Map<string, Slot>();
  /** Fires with the first failure as its reason. */
  readonly #ended = new AbortController();
  readonly #changes: ChangeSignal;
  readonly #readers: Promise<void>[] = [];
  #active: ActiveTask[] = [];
  #applied: Assignment | undefined;
  /** No task starts before it has passed. It follows the join, because a reset requires the group's topology. */
  #copyCheck: Promise<void> | undefined;
  #pollMs = 0;
  /** True if `wake` was called since a commit last waited for it. */
  #isWoken = false;
  #tickAtMs = 0;
  #maintainAtMs: number;

  constructor(context: Context, member: Member, timeoutMs = context.settings.transactionTimeoutMs) {
    const { cluster, settings } = context;
    this.neededTimeoutMs = timeoutMs;
    this.#context = context;
    this.#member = member;
    this.#consumer = new Consumer(cluster, { ...READER_OPTIONS, group: settings.applicationId });
    this.#loop = new TaskLoop(this.#consumer, cluster.runtime.realTime.clock, settings.commitIntervalMs);
    this.#writer = new Writer(context, member, timeoutMs);
    this.#group = new GroupProgress(context, this, (topic, partition) =>
      this.#loop.get({ topic, partition }),
    );
    this.#idle = new IdleInputs(context, this.#group, this);
    this.#progress = settings.views ? new InputProgress(context, this) : undefined;
    this.#checks = { scans: new TableScans(context), firstCounts: new Map() };
    this.#restorer = new Restorer(context);
    this.#early = settings.commitsEarly ? new EarlyCommits(settings.commitIntervalMs) : undefined;
    this.#changes = new ChangeSignal(cluster.runtime.realTime);
    this.#maintainAtMs = this.#nowMs() + MAINTENANCE_INTERVAL_MS;
  }

  /** Resolves after `stop` has fired and the last transaction has committed. */
  async run(stop: AbortSignal): Promise<void> {
    const { signal } = this.#ended;
    try {
      this.#startReader(this.#restorer);
      const { deadLetters } = this.#context;
      const tables = this.#context.topology.globalTables.map((table) => this.#loadGlobalTable(table));
      await abortable(
        abortable(
          Promise.all([this.#writer.begin(), this.#startProgress(), deadLetters?.adjust(), ...tables]),
          signal,
        ),
        stop,
      );
      this.hasGlobalTables = true;
      await this.#consumer.assign([]);
      // Joining only now keeps tasks with their current owners while the global tables load.
      this.#member.heartbeat();
      await this.#loop.run(
        {
          prepare: () => this.#prepare(),
          process: (polled) => this.#process(polled),
          commit: () => this.#commit(),
          onPollError: (error) => this.fail(error),
        },
        stop,
      );
      await this.#commit(this.#active);
      const { realTime } = this.#context.cluster.runtime;
      await atMostUntil(realTime, this.#nowMs() + LAST_PURGE.waitMs, this.#purge(LAST_PURGE.offsetsMin));
    } catch (error) {
      this.fail(error);
      throw signal.reason;
    } finally {
      this.#ended.abort();
      this.hasGlobalTables = false;
      for (const [id, slot] of this.#slots) this.#release(id, slot);
      await Promise.all([this.#writer.close(), this.#consumer.close(), ...this.#readers]);
    }
  }

  /** Makes `run` throw `error` without starting another commit. */
  fail(error: unknown): void {
    this.#ended.abort(error);
    this.wake();
  }

  wake(): void {
    this.#isWoken = true;
    // The loop forgets a wake-up that arrives between two polls, such as that of a call which finishes while a task yields.
    this.#pollMs = POLL_MS.runnable;
    this.#loop.wake();
    this.#changes.notify();
  }

  isRunning(taskId: string): boolean {
    return this.#slots.get(taskId)?.active !== undefined;
  }

  tasks(): TaskMetrics[] {
    return [...this.#slots].map(([id, { role, active, replicas }]) => ({
      id,
      role,
      lag: active && sumIfKnown(active.inputs.map(({ lag }) => lag)),
      ...(active?.eventTime !== undefined && { eventTime: active.eventTime }),
      ...(active?.isRefreshing && { isRefreshing: true }),
      ...(active?.view && { view: active.view.metrics() }),
      restoreLag: sumIfKnown(
        replicas.map(
          ({ endOffset, checkpoint, gaps }) => endOffset && countOffsets(gaps, checkpoint.offset, endOffset),
        ),
      ),
    }));
  }

  #startReader(restorer: Restorer): void {
    this.#readers.push(restorer.run(this.#ended.signal).catch((error: unknown) => this.fail(error)));
  }

  async #startProgress(): Promise<void> {
    if (!this.#progress) return;
    const { signal } = this.#ended;
    this.#readers.push(this.#progress.run(signal));
    [this.#progressTopics] = await Promise.all([
      createProgressTopics(this.#context),
      this.#progress.ready(signal),
    ]);
  }

  async #loadGlobalTable(table: GlobalTableSpec): Promise<void> {
    const { cluster, state } = this.#context;
    const { signal } = this.#ended;
    const restorer = new Restorer(this.#context, table);
    this.#startReader(restorer);
    if (this.#progress) await this.#progress.ready(signal, table.topic);
    const { partitions } = await cluster.topic(table.topic, lookupDeadline(cluster));
    signal.throwIfAborted();
    const replicas = state.openGlobal(table.name, table.topic, partitions.length);
    await Promise.all(
      replicas.map(async (replica) => restorer.reach(replica, await restorer.follow(replica, signal))),
    );
  }

  async #prepare(): Promise<number> {
    this.#ended.signal.throwIfAborted();
    if (this.#member.target !== this.#applied) await this.#reconcile();
    const waiting = [...this.#slots.values()].filter(({ role, active }) => role === 'active' && !active);
    if (waiting.some(({ inputs }) => inputs)) await this.#start(waiting);
    if (this.#applied)
      this.#context.telemetry.setState(waiting.every(({ active }) => active) ? 'running' : 'restoring');
    if (this.#nowMs() >= this.#maintainAtMs) this.#maintain();
    this.#context.telemetry.flushWarnings(this.#nowMs());
    return this.#pollMs;
  }

  async #reconcile(): Promise<void> {
    const { target } = this.#member;
    if (!target) return;
    this.#applied = undefined;
    const revoked = [...this.#slots].filter(([id, { role }]) => target.get(id)?.role !== role);
    const running = revoked.flatMap(([, { active }]) => active ?? []);
    if (running.length > 0) await this.#commit(running);
    for (const [id, slot] of revoked) this.#release(id, slot);
    await this.#consumer.assign(this.#loop.partitions);
    // The assignment changed during the commit. That also woke the loop, which will call this method again.
    if (target !== this.#member.target) return;
    for (const [id, task] of target) if (!this.#slots.has(id)) this.#open(id, task);
    this.#applied = target;
    this.#member.acknowledge();
    const { state, telemetry } = this.#context;
    state.sweep(this.#slots, this.#nowMs());
    const assigned = { tasks: this.tasks() };
    telemetry.info(assigned, 'The instance was assigned tasks');
    telemetry.events.emit('assigned', assigned);
  }

  #open(id: string, { subtopologyId, partition, role }: AssignedTask): void {
    const subtopology = this.#context.topology.subtopologies.find((each) => each.id === subtopologyId);
    if (!subtopology)
      throw new StreamsError(
        'INCOMPATIBLE_CHANGE',
        `the task ${id} belongs to another version of the application; upgrade this instance`,
      );
    const replicas = this.#context.state.open(subtopology, partition);
    const slot: Slot = { subtopology, partition, replicas, role, released: new AbortController() };
    this.#slots.set(id, slot);
    this.#restore(slot).catch((error: unknown) => {
      if (!slot.released.signal.aborted) this.fail(error);
    });
  }

  async #restore(slot: Slot): Promise<void> {
    const { signal } = slot.released;
    if (slot.role === 'active') {
      this.#copyCheck ??= checkCopiedState(this.#context, this.#ended.signal);
      const [inputs] = await Promise.all([
        takeOver(this.#context, slot, this.#writer, this.#restorer, this.#checks, signal),
        this.#group.loadTopics(slot.subtopology),
        this.#copyCheck,
      ]);
      if (this.#progress) {
        const outputs = new OutputProgress(this.#context, slot, this.#writer, this.#group);
        await outputs.load(this.#progressTopics);
        slot.topicTimes = { inputs: this.#progress.table, outputs };
      }
      slot.inputs = inputs;
    } else await Promise.all(slot.replicas.map((replica) => this.#restorer.follow(replica, signal)));
    this.wake();
  }

  /** Starts those of the given tasks that are restored. */
  async #start(slots: readonly Slot[]): Promise<void> {
    const added: Input[] = [];
    for (const slot of slots) {
      if (!slot.inputs) continue;
      for (const replica of slot.replicas) this.#restorer.unfollow(replica);
      slot.active = new ActiveTask(
        this.#context,
        slot,
        slot.inputs,
        this.#writer,
        this.#group,
        this,
        slot.topicTimes,
      );
      this.#active.push(slot.active);
      added.push(...slot.inputs);
    }
    for (const input of added) this.#loop.add(input);
    await this.#consumer.assign(this.#loop.partitions, { signal: this.#ended.signal });
    for (const input of added) {
      this.#consumer.seek(input);
      this.#applyBackpressure(input);
    }
    // Record the new owner before the tasks write anything, so that a successor knows which producer to fence.
    await this.#commit();
  }

  #release(id: string, { released, replicas, active }: Slot): void {
    released.abort();
    for (const replica of replicas) this.#restorer.unfollow(replica);
    for (const input of active?.inputs ?? []) this.#loop.remove(input);
    active?.task.close();
    this.#active = this.#active.filter((each) => each !== active);
    this.#slots.delete(id);
  }

  async #process(polled: ReadonlyMap<Input, PolledRecord[]>): Promise<void> {
    const { signal } = this.#ended;
    const inputs = this.#loop.partitions;
    const recreated = inputs.find((input) => this.#consumer.topicId(input) !== input.topicId);
    if (recreated) throw new RestartError(`the topic ${recreated.topic} was deleted and created again`);
    const wallMs = this.#context.cluster.runtime.clock.wallMs();
    for (const input of inputs)
      if (!input.isRepairing && input.watch?.isOverdue(input.offset, wallMs))
        await input.watch.confirm(this.#context, input, signal);
    for (const [input, records] of polled) input.append(records);
    for (const input of inputs) input.unpolled = input.isRepairing ? undefined : this.#consumer.lag(input);
    if (inputs.length > 0) this.#group.refresh();
    const isTick = this.#nowMs() >= this.#tickAtMs;
    if (isTick || this.#active.some(({ isCatchingUp }) => isCatchingUp)) this.#skipMarkers();
    if (isTick) {
      this.#tickAtMs = this.#nowMs() + TICK_MS;
      this.#idle.tick(inputs);
      this.#progress?.check(inputs);
      for (const { task } of this.#active) task.tick();
    }
    const commitAtMs = this.#nowMs() + this.#context.settings.commitIntervalMs;
    let yieldAtMs = this.#nowMs() + YIELD_MS;
    let dirtyKeys = 0;
    let isAwaited = false;
    this.#pollMs = POLL_MS.idle;
    for (const [i, active] of this.#active.entries()) {
      signal.throwIfAborted();
      let pause = active.process();
      for (; typeof pause !== 'string'; pause = active.process()) await abortable(pause, signal);
      this.#pollMs = Math.min(this.#pollMs, POLL_MS[pause]);
      dirtyKeys += active.task.dirtyKeys;
      // The task that this one waits for may be waiting to learn how far this one is.
      isAwaited ||= active.isAhead && active.records > 0 && this.#context.settings.commitIntervalMs > TICK_MS;
      if (this.#writer.isFull) await this.#writer.flush(signal);
      if (this.#nowMs() < yieldAtMs) continue;
      await this.#yield();
      yieldAtMs = this.#nowMs() + YIELD_MS;
      if (this.#nowMs() < commitAtMs) continue;
      // Slow turns of many tasks must not add up in one transaction. The other tasks go first after the commit.
      this.#active = [...this.#active.slice(i + 1), ...this.#active.slice(0, i + 1)];
      this.#pollMs = POLL_MS.runnable;
      break;
    }
    for (const input of inputs) {
      this.#applyBackpressure(input);
      if (input.needsRepairs) this.#loadRepairs(input);
    }
    if (dirtyKeys >= DIRTY_KEYS_MAX || isAwaited || this.#mayCommitEarly()) await this.#commit();
  }

  #loadRepairs(input: Input): void {
    input.loadRepairs().then(
      () => this.wake(),
      (error: unknown) => {
        if (this.#loop.get(input) === input) this.fail(error);
      },
    );
  }

  /** True if results wait for a commit, and no task has anything to add to them. */
  #mayCommitEarly(): boolean {
    if (!this.#early || this.#pollMs === POLL_MS.runnable) return false;
    const isDone = this.#active.every(({ task }) => task.pending === 0);
    return isDone && this.#active.some(({ hasResults }) => hasResults) && this.#early.take(this.#nowMs());
  }

  #yield(): Promise<void> {
    return new Promise((resolve) => this.#context.cluster.runtime.timers.soon(resolve));
  }

  #skipMarkers(): void {
    for (const position of this.#consumer.consumed().commits) this.#loop.get(position)?.skipTo(position);
  }

  #applyBackpressure(input: Input): void {
    if (input.isFull === input.isPaused) return;
    input.isPaused = !input.isPaused;
    if (input.isPaused) this.#consumer.pause([input]);
    else this.#consumer.resume([input]);
  }

  /** Commits the work of all tasks. The next owners of the `released` tasks need not fence this instance. */
  async #commit(released: readonly ActiveTask[] = []): Promise<void> {
    const { telemetry, state } = this.#context;
    const { signal } = this.#ended;
    const startMs = this.#nowMs();
    await this.#flushTasks();
    if (released.length > 0) this.#context.codeId(true);
    this.#skipMarkers();
    const changed = this.#active.filter((active) => active.hasChanges || released.includes(active));
    const records = changed.reduce((sum, active) => sum + active.records, 0);
    if (changed.length > 0) {
      await Promise.all([this.#writer.flush(signal), this.#confirmPartitionCounts(changed)]);
      // A promise names the offsets of the records that it covers.
      if (changed.filter((active) => active.publishProgress()).length > 0) await this.#writer.flush(signal);
      signal.throwIfAborted();
      const commits = changed.flatMap((active) =>
        active.commits(released.includes(active) ? '' : this.#member.id),
      );
      await abortable(this.#writer.commit(commits), signal).catch((error: unknown) =>
        this.#onCommitError(error),
      );
    }
    for (const active of this.#active) active.onCommitted();
    if (changed.length === 0) return;
    telemetry.counts.commits++;
    telemetry.counts.recordsProcessed += records;
    telemetry.events.emit('commit', { records, durationMs: this.#nowMs() - startMs });
    state.checkBudget();
    await this.#writer.begin();
  }

  /** The limit on the metadata of an offset is a setting of the nodes, which only a rejection reveals. */
  #onCommitError(cause: unknown): never {
    if (this.#context.commitsMinimalMetadata || !isMetadataTooLarge(cause)) throw cause;
    this.#context.commitsMinimalMetadata = true;
    throw new RestartError(
      'the metadata of a commit exceeds the limit of the nodes, so the instance now omits its optional fields, and the checks that require them (docs/reference/streams-upgrades.md)',
      { cause },
    );
  }

  /** Only the time of a source can run ahead of a new partition, and only other tasks can be misled by it. */
  async #confirmPartitionCounts(changed: readonly ActiveTask[]): Promise<void> {
    const { hasWatermarks, views } = this.#context.topology;
    const { sourceCounts } = this.#group;
    const { signal } = this.#ended;
    // A source task that has a store stops when its input grows.
    const mayGrow = ({ subtopology, active }: Slot) =>
      subtopology.sourceTopics.length > 0 &&
      subtopology.stores.length === 0 &&
      changed.includes(active as ActiveTask);
    if ((hasWatermarks || views) && [...this.#slots.values()].some(mayGrow))
      await abortable(confirmPartitionCounts(this.#context, sourceCounts, signal), signal);
  }

  /** Waits for the records inside `mapAsync`, whose offsets are about to be committed, and writes the changelogs. */
  async #flushTasks(): Promise<void> {
    const { transactionTimeoutMs } = this.#context.settings;
    // This clock excludes pauses of the process, for which no call is to blame.
    const { clock } = this.#context.cluster.runtime;
    const startMs = clock.monotonicMs();
    const left = new Map(this.#active.map((active) => [active, startMs]));
    for (;;) {
      for (const [active, progressAtMs] of left) {
        this.#ended.signal.throwIfAborted();
        const { released } = active.task;
        const turnAtMs = this.#nowMs();
        if (active.flush()) left.delete(active);
        else if (active.task.released > released) left.set(active, clock.monotonicMs());
        else if (clock.monotonicMs() >= progressAtMs + transactionTimeoutMs)
          throw timeoutOf(
            active,
            `took longer than transactionTimeoutMs (${transactionTimeoutMs}). Give the call a timeout, or raise transactionTimeoutMs`,
          );
        if (this.#writer.isFull) await this.#writer.flush(this.#ended.signal);
        else if (this.#nowMs() >= turnAtMs + YIELD_MS) await this.#yield();
      }
      const [slowest] = left.keys();
      if (!slowest) return;
      this.#allowFor(clock.monotonicMs() - startMs, slowest);
      this.#pollMs = POLL_MS.runnable;
      await (this.#isWoken ? this.#yield() : this.#changes.next(this.#nowMs() + TICK_MS));
      this.#isWoken = false;
    }
  }

  /** The results of one record cannot be split among transactions. If this one times out, the next gets more time. */
  #allowFor(elapsedMs: number, active: ActiveTask): void {
    if (elapsedMs > Math.max(TRANSACTION_MS_MAX, this.#context.settings.transactionTimeoutMs))
      throw timeoutOf(
        active,
        'is one of so many for a single record that they exceed the longest transaction. Raise the option ' +
          '"concurrency", or call repartition() before mapAsync',
      );
    if (2 * elapsedMs <= this.neededTimeoutMs || this.neededTimeoutMs >= TRANSACTION_MS_MAX) return;
    this.neededTimeoutMs = Math.min(4 * this.neededTimeoutMs, TRANSACTION_MS_MAX);
    this.#context.telemetry.warn(
      { transactionTimeoutMs: this.neededTimeoutMs },
      'A commit waits long for the calls of mapAsync. If it times out, they are repeated with a longer timeout',
    );
  }

  /** Purges repartition topics, deletes unused state and looks for new partitions. */
  #maintain(): void {
    const { cluster, state } = this.#context;
    this.#maintainAtMs = this.#nowMs() + MAINTENANCE_INTERVAL_MS;
    if (this.#applied) state.sweep(this.#slots, this.#nowMs());
    this.#context.codeId(true);
    const countOf = (topic: string): number => cluster.metadata.topic(topic)?.partitions.length ?? 0;
    for (const [name, replicas] of state.globals)
      if (countOf(replicas[0].topic) > replicas.length)
        throw new RestartError(`the global table ${name} has new partitions`);
    for (const [id, { subtopology, partition, active }] of this.#slots) {
      if (!active) continue;
      if (
        inputTopicsOf(subtopology).filter((topic) => countOf(topic) > partition).length > active.inputs.length
      )
        throw new RestartError(`the task ${id} has a new input partition`);
    }
    for (const input of this.#loop.partitions)
      input.watch?.renewIfDue(this.#context, input).catch((error: unknown) => {
        if (!isRecoverable(error)) this.fail(error);
      });
    void this.#purge(1);
    cluster.requestUpdate();
  }

  /** Deletes the processed records of each repartition partition that has at least `offsetsMin` of them. */
  async #purge(offsetsMin: number): Promise<void> {
    const { admin, telemetry } = this.#context;
    const purge = async (id: string, input: Input): Promise<void> => {
      const { topic, partition, committedOffset: offset } = input;
      if (offset - input.purgedOffset < offsetsMin) return;
      try {
        await admin.deleteRecords([{ topic, partition, offset }]);
        input.purgedOffset = offset;
      } catch (error) {
        if (!this.#ended.signal.aborted)
          telemetry.warn({ task: id, reason: reasonOf(error) }, 'A repartition topic could not be purged');
      }
    };
    await Promise.all(
      [...this.#slots].flatMap(([id, { subtopology, active }]) =>
        (active?.inputs ?? [])
          .filter(({ topic }) => subtopology.repartitionSourceTopics.some(({ name }) => name === topic))
          .map((input) => purge(id, input)),
      ),
    );
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.realTime.clock.monotonicMs();
  }
}

function timeoutOf({ inputs }: ActiveTask, problem: string): StreamsError {
  const at = inputs.map(
    ({ topic, partition, committedOffset }) =>
      `topic ${topic}, partition ${partition}, offset ${committedOffset}`,
  );
  return new StreamsError('PROCESSING_TIMEOUT', `a mapAsync call at or after ${at.join(' or ')} ${problem}`);
}

const sumIfKnown = (values: readonly (number | undefined)[]): number | undefined =>
  values.reduce((sum, value) => (sum === undefined || value === undefined ? undefined : sum + value), 0);
