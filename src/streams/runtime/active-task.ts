/** Feeds a restored task from its inputs, and connects it to the instance's transaction. */

import type { Commit } from '../../core/client/consumer/offset-committer.ts';
import type { Delivery } from '../../core/client/producer/accumulator.ts';
import type { ConsumerTracer, ProcessSpan } from '../../core/client/tracing.ts';
import { extendEnds } from '../../core/protocol/reading/progress.ts';
import type { ProcessingError } from '../errors.ts';
import { isWatermark, lowestTime, NEVER, type Progress } from '../topology/clocks.ts';
import type { ProgressTable } from '../topology/progress-table.ts';
import type { Route } from '../topology/route.ts';
import type { InputTime } from '../topology/time.ts';
import type { RawRecord, Task, TaskHost } from '../topology/types.ts';
import { CatchUp } from './catch-up.ts';
import {
  decodeMetadata,
  encodeMetadata,
  encodeRevision,
  encodeWrittenTopics,
  hashOf,
  type Sent,
  tagOf,
  type WrittenTopics,
} from './commit-metadata.ts';
import { awaitSchema, type Context, reportOrStop } from './context.ts';
import type { GroupProgress, Signals } from './group-progress.ts';
import { type Input, savedTimeOf } from './input.ts';
import type { OutputProgress } from './output-progress.ts';
import type { TaskParts } from './takeover.ts';
import { ViewProgress } from './view-progress.ts';
import { ViewUpkeep } from './view-upkeep.ts';
import type { Writer } from './writer.ts';

/** A task processes records for this long before other tasks get a turn. */
const SLICE_MS = 10;
/** A pause of an input is normal during a backlog or failover, but not for this long. */
const LONG_PAUSE_MS = 30_000;
/** No heartbeat is sent during a turn, and the group removes an instance after 6 s without one. */
const LONG_TURN_MS = 5_000;

/**
 * Why a task stopped processing: it has nothing to do, its turn is over, or it waits for an input or another task.
 * A promise must be awaited before the next turn.
 */
type Pause = 'idle' | 'runnable' | 'lagging' | Promise<void>;

/** With `views`, the watermarks that a task receives from the writers of its inputs, and those that it publishes. */
export interface TopicTimes {
  readonly inputs: ProgressTable;
  readonly outputs: OutputProgress;
}

export class ActiveTask {
  readonly task: Task;
  readonly inputs: readonly Input[];
  /** Set in a consistent application. */
  readonly view: ViewProgress | undefined;
  /** The number of records processed since the last commit. */
  records = 0;
  /** True if an input was paused in the last turn, because it is too far ahead of its peers. */
  isAhead = false;
  readonly #context: Context;
  readonly #parts: TaskParts;
  readonly #writer: Writer;
  readonly #group: GroupProgress;
  readonly #signals: Signals;
  readonly #topicTimes: TopicTimes | undefined;
  readonly #catchUps = new Map<Route, CatchUp>();
  readonly #isMigrated: boolean;
  readonly #upkeep: ViewUpkeep;
  #turnEndsAtMs = 0;
  /** The position of each changelog, including the open transaction. */
  readonly #changelogOffsets: number[];
  readonly #changelogs = new Map<string, Delivery>();
  readonly #repartitions = new Map<string, Delivery>();
  readonly #written: WrittenTopics;
  readonly #tracer: ConsumerTracer | undefined;
  /** The traced record that is passing through the operators. */
  #traced: { readonly record: RawRecord; readonly span: ProcessSpan } | undefined;
  /** Starts as true, so that the first commit records the new owner. */
  #hasWritten = true;
  #hasWarnedOfShortening = false;

  constructor(
    context: Context,
    parts: TaskParts,
    inputs: readonly Input[],
    writer: Writer,
    group: GroupProgress,
    signals: Signals,
    topicTimes: TopicTimes | undefined,
  ) {
    this.#topicTimes = topicTimes;
    this.#group = group;
    this.#signals = signals;
    this.#isMigrated = inputs.some(
      ({ startMetadata }) =>
        savedTimeOf(startMetadata)?.isMigrated ?? decodeMetadata(startMetadata) !== undefined,
    );
    this.#context = context;
    this.#parts = parts;
    this.#writer = writer;
    this.#tracer = context.cluster.runtime.tracer?.consumer(context.settings.applicationId);
    this.inputs = inputs;
    const offsets = parts.replicas.map(({ checkpoint }) => checkpoint.offset);
    this.#changelogOffsets = offsets;
    for (const [i, { topic }] of parts.replicas.entries()) {
      const delivery = writer.delivery((offset) => {
        offsets[i] = Math.max(offsets[i], offset + 1);
      });
      this.#changelogs.set(topic, delivery);
    }
    this.#written = {
      // After a failback, a checkpoint has a suffix.
      changelogTags: parts.replicas.map(({ checkpoint }) => tagOf(checkpoint.topicId.split('@')[0])),
      sent: new Map(
        parts.subtopology.repartitionSinkTopics.map((topic) => [hashOf(topic), this.#trackSent(topic)]),
      ),
    };
    this.#upkeep = new ViewUpkeep(context, parts, inputs, group, signals);
    this.task = parts.subtopology.createTask(this.#host());
    for (const input of inputs) input.time = this.task.times.get(input.topic);
    this.view = this.task.cuts && new ViewProgress(context, this.task.cuts, parts.partition);
  }

  /** True if a reader or another task waits for the next commit. */
  get hasResults(): boolean {
    return this.#hasWritten || this.records > 0 || this.task.cuts?.hasNews === true;
  }

  get hasChanges(): boolean {
    return (
      this.#hasWritten ||
      this.#topicTimes?.outputs.hasChanges ||
      this.inputs.some(
        (input) =>
          input.offset !== input.committedOffset ||
          input.encodeTime(this.#isMigrated, this.#context.commitsMinimalMetadata) !== input.committedTime,
      )
    );
  }

  get eventTime(): number | undefined {
    const clocks = this.inputs.flatMap<Progress>(
      ({ time }) => time?.repartition ?? time?.sources.flatMap((source) => source?.clock ?? []) ?? [],
    );
    const time = lowestTime(clocks);
    return Number.isFinite(time) ? time : undefined;
  }

  /** True while a join or timer waits for inputs to be read to an end offset. */
  get isCatchingUp(): boolean {
    for (const catchUp of this.#catchUps.values()) if (catchUp.isChecking) return true;
    return false;
  }

  /** True until the task has re-evaluated its tables and compared them with their outputs. */
  get isRefreshing(): boolean {
    return this.#upkeep.isBusy;
  }

  /** Gives stored rows one turn if they need it, and queued records another. */
  process(): Pause {
    const { task } = this;
    const upkeep = this.#upkeep;
    if (!upkeep.isBusy) return this.#processRecords();
    const wasRefreshed = upkeep.isRefreshed;
    this.#startTurn();
    const isDone = !task.blocked && task.advance() && upkeep.step(task, this.#topicTimes?.inputs);
    // Other tasks learn of the refresh from a commit.
    this.#hasWritten ||= upkeep.isOn && upkeep.isRefreshed && !wasRefreshed;
    const pause = this.#processRecords();
    return isDone || task.blocked || typeof pause !== 'string' ? pause : 'runnable';
  }

  /** Processes queued records in timestamp order for one turn. */
  #processRecords(): Pause {
    const { task } = this;
    this.#startTurn();
    this.#stepCatchUps();
    this.view?.check();
    for (const { time } of this.inputs) time?.repartition?.suspend(this.#group.hasOlderRelease);
    const floors = this.inputs.map(({ time, partition }) =>
      (time?.sources ?? []).map((source) => source && this.#group.floorOf(source.peers, partition)),
    );
    while (!task.blocked) {
      const loading = this.#peek();
      if (loading) return loading;
      if (!task.advance()) return task.blocked ? 'idle' : 'runnable';
      if (task.blocked) break;
      const next = this.#next(floors);
      if (next === 'idle' && this.#stepCatchUps()) continue;
      if (next === 'idle') return this.isAhead || this.isCatchingUp ? 'lagging' : 'idle';
      if (next === 'lagging') return next;
      const record = next.take();
      const span = isWatermark(record) ? undefined : this.#tracer?.resume(record);
      if (span ? this.#processTraced(record, span) : task.process(record)) this.records++;
      if (this.#shouldYield()) return 'runnable';
    }
    return 'idle';
  }

  /** Emits what the operators hold for one turn. Once that is all, it writes watermarks and changelogs and returns true. */
  flush(): boolean {
    this.#startTurn();
    return this.task.flush(this.#group.maySendWatermarks);
  }

  /** Writes the progress of the outputs, and returns whether there was any. The writer must be flushed. */
  publishProgress(): boolean {
    const outputs = this.#topicTimes?.outputs;
    if (!outputs?.hasChanges) return false;
    outputs.publish();
    return true;
  }

  /** Returns the offsets to commit. The writer must be flushed. */
  commits(owner: string): Commit[] {
    const isMinimal = this.#context.commitsMinimalMetadata;
    const metadata =
      encodeMetadata(
        owner,
        this.#parts.subtopology,
        this.#changelogOffsets,
        this.#context.semantics,
        this.#upkeep.isOn && this.#upkeep.isRefreshed,
        this.#context.settings.edition,
        isMinimal ? undefined : this.#upkeep.evaluatedBy,
      ) + encodeRevision(isMinimal ? undefined : this.#context.topology.revision);
    return this.inputs.map((input) => {
      const { topic, topicId, partition, offset, leaderEpoch } = input;
      // A clock may move while the commit is in flight. A commit that fails ends the task.
      input.committedTime = input.encodeTime(this.#isMigrated, isMinimal);
      const usedLength = metadata.length + input.committedTime.length;
      const written = isMinimal
        ? ''
        : encodeWrittenTopics(this.#written, usedLength, () => this.#warnOfShortening());
      return {
        topic,
        topicId,
        partition,
        offset,
        leaderEpoch,
        metadata: metadata + written + input.committedTime,
      };
    });
  }

  /** Makes the flushed changes part of the committed state. */
  onCommitted(): void {
    this.task.committed();
    const wallMs = this.#context.cluster.runtime.clock.wallMs();
    for (const [i, offset] of this.#changelogOffsets.entries()) {
      const replica = this.#parts.replicas[i];
      if (offset > replica.checkpoint.offset) replica.checkpoint.changedBelow = offset;
      replica.advance(offset, offset, wallMs);
    }
    for (const input of this.inputs) input.committedOffset = input.offset;
    this.#hasWritten = false;
    this.records = 0;
    this.#stepCatchUps();
  }

  #warnOfShortening(): void {
    if (this.#hasWarnedOfShortening) return;
    this.#hasWarnedOfShortening = true;
    this.#context.telemetry.warn(
      { topics: this.#parts.subtopology.repartitionSinkTopics },
      'The end offsets of these topics do not fit into a commit, so a promoted or restored copy of them cannot be checked. Use a standby or a backup, which copy at a consistent cut',
    );
  }

  /** Continues the previous owner's note of where the task's records end in a repartition topic. */
  #trackSent(topic: string): Sent {
    const tag = tagOf(this.#group.topicId(topic));
    const notes = this.inputs.flatMap(
      ({ startMetadata }) => decodeMetadata(startMetadata)?.sent.get(hashOf(topic)) ?? [],
    );
    // An earlier release leaves no note, and moving an offset erases it.
    const isPartial = notes.length === 0 && this.inputs.some(({ wasCommitted }) => wasCommitted);
    const sent = notes.find((note) => note.tag === tag) ?? { tag, ends: [], isPartial };
    const { ends } = sent;
    if (ends)
      this.#repartitions.set(
        topic,
        this.#writer.delivery((offset, partition) => extendEnds(ends, partition, offset)),
      );
    return sent;
  }

  #startTurn(): void {
    this.#turnEndsAtMs = this.#context.cluster.runtime.realTime.clock.monotonicMs() + SLICE_MS;
    this.task.resume();
  }

  /** Reads the clock every time, because any call of the application's functions may be the first slow one. */
  #shouldYield(): boolean {
    const overMs = this.#context.cluster.runtime.realTime.clock.monotonicMs() - this.#turnEndsAtMs;
    if (overMs >= LONG_TURN_MS) this.#warnOfBlocking(overMs);
    return overMs >= 0 || this.#writer.isFull;
  }

  #warnOfBlocking(blockedMs: number): void {
    const after = this.inputs.map(({ topic, partition, offset }) => ({
      topic,
      partition,
      offset: offset - 1,
    }));
    this.#context.telemetry.warn(
      { after, blockedMs: Math.round(blockedMs) },
      'The functions for one record have blocked the event loop. After 6 s, the instance loses its tasks and the ' +
        'record is repeated. Move slow work into mapAsync, or call repartition() after flatMap',
    );
  }

  /** Finds the event time of the next record of each input. Returns a promise if one of them needs a schema first. */
  #peek(): Promise<void> | undefined {
    const progress = this.#topicTimes?.inputs;
    for (const input of this.inputs) {
      const { head } = input;
      if (progress) input.time?.writer?.follow(progress, input.position);
      input.time?.cuts?.follow(input.topic, input.position);
      if (head === undefined || input.headTimestamp !== undefined) continue;
      const loading = this.task.prepare(head);
      if (loading) return this.#awaitSchema(loading, input, head);
      input.headTimestamp = this.task.peek(head);
    }
    return undefined;
  }

  /** Chooses the input with the lowest event time, among those that need not wait. */
  #next(floors: readonly (readonly (number | undefined)[])[]): Input | 'idle' | 'lagging' {
    const { inputs } = this;
    let next: Input | undefined;
    let lowest = 0;
    let isLagging = false;
    this.isAhead = false;
    for (let i = 0; i < inputs.length; i++) {
      const input = inputs[i];
      const { headTimestamp, time } = input;
      if (headTimestamp === undefined) isLagging ||= input.unpolled !== 0 && !this.view;
      if (headTimestamp === undefined || this.#mustWait(input, headTimestamp, floors[i])) continue;
      // A repartition topic is not in order, so only its watermark says how far it has been read.
      // With semantics 1, the order of the inputs decides which row a join sees, so it must not depend on watermarks.
      const watermark = this.#context.semantics === 1 ? undefined : time?.repartition?.time;
      const position = Math.min(headTimestamp, watermark ?? headTimestamp);
      if (next !== undefined && position >= lowest) continue;
      next = input;
      lowest = position;
    }
    if (this.isAhead) this.#group.expectProgress();
    // An input with unread records may have an older one, so wait for it. An exhausted input delays nothing (KIP-695).
    return next === undefined ? 'idle' : isLagging ? 'lagging' : next;
  }

  #mustWait(input: Input, timestamp: number, floors: readonly (number | undefined)[]): boolean {
    const { sources, waits, cuts } = input.time as InputTime;
    if (cuts) {
      if (!cuts.mayProcess(input.topic)) return true;
      const isAhead = cuts.isAheadOf(input.topic, () => this.#group.slowestCommitTime());
      this.isAhead ||= isAhead;
      return isAhead;
    }
    let isWaiting = false;
    for (const { route, waitMs, isAsOfRecords, covers } of waits) {
      if (timestamp < 0 || covers(timestamp)) continue;
      const delayMs = Math.min(waitMs, this.#context.settings.idleTimeoutMs);
      const catchUp = this.#catchUp(route);
      if (isAsOfRecords && !catchUp.coversCommit(timestamp)) isWaiting = true;
      else if (!(isAsOfRecords && catchUp.hasOnlyCommits) && !catchUp.coversHead(input, delayMs))
        isWaiting = true;
    }
    for (const source of sources) if (source) source.clock.isWaiting = isWaiting;
    let isAhead = false;
    for (let i = 0; i < sources.length; i++) {
      const clock = sources[i]?.clock;
      if (!clock) continue;
      // Of two sources that read one topic with different times, the slower one may be what the other waits for.
      if (!clock.isAheadOf(floors[i] as number)) return isWaiting;
      isAhead = true;
    }
    if (isAhead) this.#notePause(input);
    return isWaiting || isAhead;
  }

  #notePause(input: Input): void {
    const { cluster, telemetry } = this.#context;
    const nowMs = cluster.runtime.clock.monotonicMs();
    this.isAhead = true;
    input.aheadSinceMs ??= nowMs;
    if (nowMs < input.aheadSinceMs + LONG_PAUSE_MS) return;
    input.aheadSinceMs = nowMs;
    telemetry.warn(
      { topic: input.topic, partition: input.partition },
      'A partition is paused, because its event time is far ahead of another input. Look for the task with the ' +
        'lowest eventTime in app.metrics(), and check its lag and the timestamps of its records',
    );
  }

  #catchUp(route: Route): CatchUp {
    let catchUp = this.#catchUps.get(route);
    if (!catchUp) {
      catchUp = new CatchUp(
        this.#context,
        this.#group,
        this.#signals,
        route,
        this.inputs,
        this.#topicTimes?.inputs,
      );
      this.#catchUps.set(route, catchUp);
    }
    return catchUp;
  }

  /** Returns true if a check has completed. */
  #stepCatchUps(): boolean {
    let hasCompleted = false;
    for (const catchUp of this.#catchUps.values())
      if (catchUp.step(this.task.pending === 0)) hasCompleted = true;
    if (hasCompleted) this.task.tick();
    return hasCompleted;
  }

  #processTraced(record: RawRecord, span: ProcessSpan): boolean {
    // Results inherit these headers, even after an asynchronous step. The record is changed in place, because the
    // task recognizes a record that it has already decoded by identity.
    Object.assign(record, { headers: span.inject(record.headers) });
    this.#traced = { record, span };
    try {
      span.run(() => this.task.process(record));
      return true;
    } finally {
      this.#traced = undefined;
      span.end();
    }
  }

  /** An asynchronous step fails after the record's span has ended, so that failure gets a span of its own. */
  #traceFailure(error: ProcessingError, record: RawRecord): void {
    const open = this.#traced?.record === record ? this.#traced.span : undefined;
    const span = open ?? this.#tracer?.resume(record);
    span?.fail(error);
    if (!open) span?.end();
  }

  async #awaitSchema(loading: Promise<unknown>, input: Input, record: RawRecord): Promise<void> {
    const error = await awaitSchema(loading, record);
    if (error) this.#fail(error, input.take());
  }

  #host(): TaskHost {
    const { cluster, settings, state, telemetry, semantics } = this.#context;
    const outputs = this.#topicTimes?.outputs;
    return {
      semantics,
      views: this.#upkeep,
      progress: this.#topicTimes?.inputs,
      promise:
        outputs &&
        ((topic, time) => {
          if (!this.#upkeep.withholds(topic)) outputs.promise(topic, time);
        }),
      partition: this.#parts.partition,
      budget: state.budget,
      inputs: new Map(
        this.inputs.map(({ topic, startMetadata }) => [topic, savedTimeOf(startMetadata)?.clocks]),
      ),
      isMigrated: this.#isMigrated,
      timestampAheadMsMax:
        semantics === 2 || settings.limitsTimestamps ? settings.timestampAheadMsMax : NEVER,
      partitionCount: (topic) => this.#group.partitionCount(topic),
      shouldYield: () => this.#shouldYield(),
      isCaughtUp: (route, sinceMs) => this.#catchUp(route).coversTime(sinceMs),
      backend: (store) => {
        const replica =
          this.#parts.replicas.find(({ name }) => name === store) ?? state.globals.get(store)?.[0];
        if (!replica) throw new Error(`the store ${store} is not open`);
        return replica.store;
      },
      wallMs: () => cluster.runtime.clock.wallMs(),
      send: (topic, key, value, timestamp, headers, partition) => {
        const delivery = outputs?.deliveryTo(topic);
        const serializedHeaders = outputs && delivery ? outputs.stamped(topic, timestamp, headers) : headers;
        const record = { topic, partition, key, value, serializedHeaders };
        this.#hasWritten = true;
        this.#writer.write(
          record,
          Math.floor(timestamp),
          delivery ??
            this.#repartitions.get(topic) ??
            (partition === undefined ? undefined : this.#changelogs.get(topic)),
        );
      },
      fail: (error, record) => this.#fail(error, record),
      dropped: (reason, operator, details) => telemetry.countAnomaly(reason, operator, details),
      wake: () => this.#signals.wake(),
      isolate: cluster.runtime.captureContext?.(),
      inTrace: this.#tracer?.within.bind(this.#tracer),
    };
  }

  #fail(error: ProcessingError, record: RawRecord): void {
    const { cluster, deadLetters } = this.#context;
    this.#traceFailure(error, record);
    reportOrStop(this.#context, error);
    if (!deadLetters) return;
    const letter = deadLetters.letterOf(error, record);
    const delivery = this.#writer.delivery(
      () => {},
      (cause) => {
        const restart = deadLetters.retryAfter(cause, letter);
        if (restart) this.#signals.fail(restart);
      },
    );
    this.#hasWritten = true;
    // The record's own timestamp may be the reason for the failure, or be past the topic's retention.
    this.#writer.write(letter, cluster.runtime.clock.wallMs(), delivery);
  }
}
