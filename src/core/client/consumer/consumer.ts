/**
 * The consumer, built around `member-state-machine.ts` and `fetch-positions.ts`. Heartbeats and fetches run
 * in the background. Assignment changes, position changes and errors reach the application only during
 * `poll`, or between two iterations of `for await`.
 *
 * Each partition's `ledger.ts` knows which records are finished, and every commit is derived from it. `run/` has the
 * loop that calls handlers.
 */

import { warnOfDefault } from '../../platform/editions.ts';
import type { ClientEvents } from '../client-events.ts';
import { type CloseOptions, closeWithin } from '../close-limit.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { Emitter } from '../emitter.ts';
import { ClientError, closedError, type LogTruncationError } from '../errors.ts';
import { checkEvent, checkRebalanceListener } from '../kafkajs-hints.ts';
import type { ConsumerMetrics } from '../metrics.ts';
import { shown } from '../option-rules.ts';
import type { TransactionInputs } from '../producer/transaction-inputs.ts';
import type { TextOrBytes } from '../serde.ts';
import { partitionName, toTopicPartition } from '../topic-partition.ts';
import type { ConsumerTracer } from '../tracing.ts';
import {
  type Abortable,
  Alarm,
  abortedError,
  atMostUntil,
  bounded,
  boundedIteration,
  type CallbackOptions,
  type CallOptions,
  ChangeSignal,
} from '../waiting.ts';
import { checkOffset, listOf, warnOfCallback } from './arguments.ts';
import { ConsumerCommits } from './commits.ts';
import { FetchPositions, type SeekTarget } from './fetch-positions.ts';
import { Fetcher } from './fetcher.ts';
import { type ConsumerHealth, progressOf } from './health.ts';
import type { Consumed } from './offset-committer.ts';
import { type OffsetAndTimestamp, OffsetLookups } from './offset-lookups.ts';
import { OffsetResolver } from './offset-resolver.ts';
import {
  type ConsumerOptions,
  type ConsumerRecord,
  type ConsumerSettings,
  consumerSettings,
  type GroupMetadata,
  type PartitionOffset,
  type RebalanceListener,
  subscriptionTo,
  type TopicPartition,
} from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { type PauseTargets, splitTargets } from './pauses.ts';
import { Readers } from './readers.ts';
import { RecordLoop, RUNNING_SHARE, readUntilEnd } from './record-loop.ts';
import type { AnyRunOptions } from './run/settings.ts';
import type { RecordSink, RunArguments, RunHandler, RunOptions } from './run/types.ts';
import { Seeks } from './seeks.ts';
import { ConsumerStats, type ConsumerTelemetry } from './stats.ts';
import { SubscriptionState } from './subscription-state.ts';
import { ConsumerInput } from './transaction-input.ts';

const CLOSE_TIMEOUT_MS = 10_000;

/**
 * The options of `poll`, besides its timeout.
 * @deprecated Use `Abortable`.
 */
export type PollOptions = Abortable;

/**
 * Reads records as a member of a consumer group (`subscribe`) or from manually assigned partitions
 * (`assign`). Create one with `client.consumer()`.
 *
 * ```ts
 * const consumer = client.consumer({ group: 'readers', value: json<Order>() });
 * consumer.subscribe('orders');
 * await consumer.run(({ value }) => handle(value), { attempts: 5, deadLetterTopic: 'orders.dead' });
 * ```
 *
 * After `close`, methods such as `poll`, `seek` and `commitSync` fail with `CLOSED`. Methods such as `seek`
 * and `pause` fail with `INVALID_STATE` for a partition that is not assigned.
 */
export class Consumer<K = Uint8Array, V = Uint8Array> implements AsyncIterable<ConsumerRecord<K, V>> {
  readonly #cluster: Cluster;
  readonly #settings: ConsumerSettings;
  readonly #positions: FetchPositions;
  readonly #telemetry: ConsumerTelemetry;
  readonly #lookups: OffsetLookups;
  readonly #fetcher: Fetcher;
  readonly #resolver: OffsetResolver;
  readonly #loop: RecordLoop<K, V>;
  readonly #commits: ConsumerCommits;
  readonly #subscription: SubscriptionState;
  readonly #changes: ChangeSignal;
  readonly #workAlarm: Alarm;
  readonly #stopListening: readonly (() => void)[];
  readonly #tracer: ConsumerTracer | undefined;
  #closing: Promise<void> | undefined;
  readonly #input: ConsumerInput;
  readonly #readers: Readers;
  readonly #seeks: Seeks;
  #closedAtMs: number | undefined;

  /** @internal Use `client.consumer()`. */
  constructor(cluster: Cluster, options: ConsumerOptions<K, V>, tracer?: ConsumerTracer) {
    this.#tracer = tracer;
    this.#cluster = cluster;
    this.#settings = consumerSettings(options);
    const { reset, limits } = this.#settings;
    const onChange = () => this.#onChange();
    this.#telemetry = {
      events: new Emitter(cluster.runtime.warnings, cluster.events),
      stats: new ConsumerStats(),
      progress: { atMs: undefined },
    };
    this.#positions = new FetchPositions(reset.strategy, (error) => this.#onTruncation(error), limits);
    const { warnings } = cluster.runtime;
    this.#positions.onExpired = ({ topic, partition, next }) =>
      warnings.warn(
        { group: options.group, topic, partition, offset: next.offset, reset: reset.strategy },
        'Records were deleted before the consumer read them, so it skips them',
      );
    if (!options.isolationLevel)
      this.#positions.onTransactional = ({ topic }) =>
        warnOfDefault(
          warnings,
          { topic },
          'The consumer reads records of transactions even if they abort',
          'the isolation level',
        );
    this.#lookups = new OffsetLookups(cluster, this.#settings, this.#positions);
    this.#changes = new ChangeSignal(cluster.runtime.realTime);
    this.#fetcher = new Fetcher(
      cluster,
      this.#positions,
      this.#telemetry,
      this.#settings,
      onChange,
      this.#changes,
    );
    this.#resolver = new OffsetResolver(
      cluster,
      this.#positions,
      this.#telemetry,
      this.#settings,
      () => this.#subscription.membership?.member,
      onChange,
    );
    this.#commits = new ConsumerCommits(cluster, this.#positions, this.#settings, {
      identity: () => this.#subscription.identity,
      isProcessing: () => this.#loop.isProcessing,
    });
    this.#input = new ConsumerInput(cluster, this.#settings, this.#positions, this.#telemetry.stats);
    this.#loop = new RecordLoop(cluster, this.#positions, options, this.#telemetry, this.#changes, {
      input: this.#input,
      recordsMax: limits.pollRecordsMax,
      onDeserializationError: this.#settings.onDeserializationError,
      mode: () => this.#subscription.mode,
      membership: () => this.#subscription.membership,
      reconcile: () => this.#subscription.reconcile(),
      work: () => this.#work(),
    });
    this.#subscription = new SubscriptionState({
      cluster,
      settings: this.#settings,
      positions: this.#positions,
      commits: this.#commits,
      telemetry: this.#telemetry,
      input: this.#input,
      loop: this.#loop as RecordLoop<unknown, unknown>,
      changes: this.#changes,
      onChange,
    });
    this.#seeks = new Seeks(cluster, this.#positions, this.#input);
    this.#readers = new Readers(
      {
        cluster,
        tracer,
        settings: this.#settings,
        telemetry: this.#telemetry,
        loop: this.#loop as RecordLoop<unknown, unknown>,
        positions: this.#positions,
        commits: this.#commits,
        changes: this.#changes,
      },
      this.#subscription,
    );
    this.#workAlarm = new Alarm(cluster.runtime, onChange);
    this.#stopListening = [
      cluster.onUpdate(() => this.#onMetadata()),
      cluster.onReset((isSwitch) => this.#onClusterReset(isSwitch)),
      cluster.page.onState((state) => this.#subscription.onPageState(state)),
    ];
  }

  /** True once `close` was called. */
  get closed(): boolean {
    return this.#subscription.isClosed;
  }

  /** Adds a listener for an event of this consumer (see `ClientEvents`). Returns a function that removes it. */
  on<
    N extends
      | 'retry'
      | 'rebalance'
      | 'assigned'
      | 'revoked'
      | 'lost'
      | 'truncated'
      | 'handlerRetry'
      | 'deadLetter',
  >(name: N, listener: (event: ClientEvents[N]) => void): () => void {
    checkEvent(this.#cluster, 'consumer', name);
    return this.#telemetry.events.on(name, listener);
  }

  /** Returns a snapshot of this consumer's metrics, including its lag. */
  metrics(): ConsumerMetrics {
    return this.#telemetry.stats.snapshot(this.#positions);
  }

  /** Returns whether the consumer is reading, and what holds it up. It sends no request, so it suits a probe. */
  health(): ConsumerHealth {
    const nowMs = this.#cluster.runtime.realTime.clock.monotonicMs();
    const { atMs } = this.#telemetry.progress;
    const { lag, oldest, error } = progressOf([...this.#positions.all()], nowMs);
    const failure = this.#subscription.membership?.member.failure ?? this.#readers.failure;
    const isReading =
      this.#subscription.mode !== 'none' &&
      (this.#readers.isRunning || nowMs - this.#loop.polledAtMs < this.#settings.limits.maxPollIntervalMs);
    const reading = this.#loop.isOwner ? 'active' : 'joining';
    const open = failure ? 'failed' : isReading ? reading : 'idle';
    const sinceProgressMs = atMs === undefined ? undefined : nowMs - atMs;
    const state = this.closed ? 'closed' : open;
    return {
      state,
      lag: state === 'active' ? lag : undefined,
      sinceProgressMs,
      oldest,
      error: failure ?? error,
    };
  }

  /**
   * Joins the consumer group and subscribes to topic names and patterns, replacing any previous subscription. The
   * consumer gets partitions once it starts to read. `listener` is called when they are assigned, revoked or lost.
   *
   * A RegExp such as `/^orders-/` subscribes to all topics whose name contains a match, including topics
   * created later, but never to `__consumer_offsets`. The coordinator evaluates it as RE2, which supports
   * neither backreferences nor lookaround.
   *
   * @throws ClientError `INVALID_STATE` without the `group` option or after `assign`, or `INVALID_CONFIG` if
   * `topics` has the wrong type
   */
  subscribe(topics: readonly (string | RegExp)[] | string | RegExp, listener: RebalanceListener = {}): void {
    const { group } = this.#settings;
    if (group === undefined)
      throw new ClientError('INVALID_STATE', 'subscribe needs a consumer with a group');
    checkRebalanceListener(this.#cluster, Object(listener));
    this.#subscription.subscribe(group, subscriptionTo(topics), listener ?? {});
  }

  /**
   * Releases all partitions and leaves the group, committing offsets as `close` does. The consumer can then
   * call `subscribe` or `assign` again. `timeoutMs` defaults to 10,000.
   */
  unsubscribe(options: CloseOptions = {}): Promise<void> {
    warnOfCallback(this.#cluster, options);
    const { timeoutMs = CLOSE_TIMEOUT_MS } = options;
    return closeWithin(this.#cluster, options, (signal) =>
      this.#subscription.unsubscribe(this.#nowMs() + timeoutMs, signal),
    ).finally(() => this.#fetcher.push.pump());
  }

  /**
   * Manually assigns a list of partitions, or all current partitions of a topic, replacing any previous
   * assignment. With `autoCommit`, it first commits the offsets of the partitions that are removed. It waits
   * up to `apiTimeoutMs` for an unknown topic and up to 5,000 ms for an unknown partition.
   *
   * @throws ClientError `INVALID_STATE` after `subscribe`, or if a partition does not exist
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if the topic does not exist
   */
  assign(of: readonly TopicPartition[] | string, options?: CallbackOptions): Promise<void> {
    return this.#call(options, (deadlineMs, signal) =>
      this.#subscription.assign(typeof of === 'string' ? of : listOf('assign', of), deadlineMs, signal),
    );
  }

  /** Returns the partitions currently assigned to this consumer. */
  assignment(): TopicPartition[] {
    return [...this.#positions.all()].map(toTopicPartition);
  }

  /**
   * Returns up to `pollRecordsMax` records as soon as any are available, or an empty array after `timeoutMs`
   * (default 1,000). Calling it marks the records of the previous call as processed.
   *
   * @throws DeserializationError for an unreadable record, unless `onDeserializationError` skips it
   * @throws OffsetResetError or LogTruncationError if `autoOffsetReset` is `none` and a position is invalid
   * @throws ClientError `MAX_POLL_INTERVAL_EXCEEDED`, or `INVALID_STATE` before `subscribe` or `assign` and
   * during another `poll`
   * @throws KafkaError if a fetch or heartbeat failed with a non-retriable error
   */
  poll(timeoutMs = 1_000, options: Abortable = {}): Promise<ConsumerRecord<K, V>[]> {
    // JavaScript programs also pass the timeout as an option, as in every other call.
    const given: CallOptions = isObject(timeoutMs) ? timeoutMs : { timeoutMs, signal: options.signal };
    const { timeoutMs: waitMs = 1_000, signal } = given;
    const problem = Number.isNaN(Number(waitMs))
      ? new ClientError(
          'INVALID_CONFIG',
          `poll: the timeout must be a number of milliseconds, not ${shown(waitMs)}`,
        )
      : this.#readers.beginRead();
    this.#input.onPoll();
    const polling = problem ? Promise.reject(problem) : this.#loop.poll(Number(waitMs), signal);
    return this.#tracer?.poll(polling, this.#cluster.runtime.clock.wallMs()) ?? polling;
  }

  /**
   * Yields records one at a time until the loop exits or the consumer is closed. Requesting the next record
   * marks the previous one as processed, also in a later loop after the body has thrown. Throws the same errors as `poll`.
   */
  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord<K, V>> {
    if (/node:internal\/streams\/(pipeline|from)/.test(String(new Error().stack?.split('\n', 4))))
      this.#cluster.warnOnce(
        'consumer: a stream reads ahead, so records are committed before they are written; write pipeTo(writable) instead',
      );
    const problem = this.#readers.beginRead();
    let step: Promise<IteratorResult<ConsumerRecord<K, V>, undefined>> | undefined;
    const records: AsyncIterator<ConsumerRecord<K, V>> = {
      next: () => {
        step = problem ? Promise.reject(problem) : this.#loop.next(false, undefined, records);
        return step;
      },
      return: async () => {
        if (this.#loop.interrupt(records)) await step?.catch(() => {});
        return this.#loop.exit();
      },
    };
    return this.#tracer?.iterate(records) ?? records;
  }

  /**
   * Calls `handler` for each record, up to `concurrency` at a time, and resolves once the consumer is closed or
   * unsubscribed. Commits stop at each partition's first unfinished record. A rebalance and `close` wait for
   * the running handlers, so a handler must not await `close`.
   *
   * With the option `batch`, the handler gets an array of records. With `transaction`, it gets a `tx` whose output is
   * committed exactly once.
   *
   * If a handler throws, and the options leave neither a retry nor a dead letter, `run` waits for the other running
   * handlers and rejects with that error. The consumer stays open, positioned at the first unfinished record of each
   * partition.
   *
   * @throws ClientError `INVALID_CONFIG` for an invalid option, `MAX_POLL_INTERVAL_EXCEEDED` if a group member's
   * handler runs longer than `maxPollIntervalMs`, and the errors of `poll`
   */
  run<
    Given extends object & Pick<RunOptions, 'concurrency'> = RunOptions,
    OutK = TextOrBytes,
    OutV = TextOrBytes,
  >(handler: RunHandler<K, V, Given, OutK, OutV>, options?: RunArguments<Given, OutK, OutV>): Promise<void> {
    return this.#readers.run({ handler }, (options ?? {}) as AnyRunOptions, () => this.#closing);
  }

  /**
   * Runs the same loop as `run`, but writes the records to a Node.js `Writable` in object mode. Only records whose write
   * has completed are committed. It rejects if the stream fails or closes, and does not end the stream.
   */
  pipeTo(sink: RecordSink<K, V>): Promise<void> {
    return this.#readers.run({ sink }, {}, () => this.#closing);
  }

  /**
   * Yields records up to the current end offsets and then stops, for example to load a table. A later loop
   * resumes from there. Set `from: 'earliest'` to read existing records, because a consumer without committed
   * offsets starts at the end by default.
   *
   * @throws ClientError `INVALID_STATE` unless `assign` was used, because a group could reassign partitions
   * during the loop
   */
  untilEnd(options?: CallOptions): AsyncGenerator<ConsumerRecord<K, V>, void, undefined> {
    const read = ({ signal }: Abortable) => {
      const endsOf = (partitions: readonly TopicPartition[]) => {
        if (this.closed) throw closedError('consumer');
        if (this.#subscription.mode !== 'assigned')
          throw new ClientError('INVALID_STATE', 'untilEnd needs assign');
        const problem = this.#readers.beginRead();
        if (problem) throw problem;
        return this.#lookups.ends(partitions, this.#deadline(), signal);
      };
      return readUntilEnd(this.#positions, this.#loop, endsOf, signal);
    };
    return options ? boundedIteration(this.#cluster, options, async (limit) => read(limit)) : read({});
  }

  /**
   * Sets the position of a partition. The next record returned is the first one at or after the offset.
   *
   * @throws ClientError `INVALID_STATE` if the partition is not assigned or the offset is not a non-negative
   * integer
   */
  seek(to: PartitionOffset): void {
    const state = this.#state(to);
    checkOffset('seek', to.offset);
    this.#seeks.toOffset(state, to.offset, to.leaderEpoch ?? -1);
    this.#work();
  }

  /**
   * Seeks to the log start offset of the given partitions (default: all assigned partitions, or those of the first
   * assignment if there has been none). The offsets are looked up in the background.
   */
  seekToBeginning(partitions?: readonly TopicPartition[]): void {
    this.#seekTo('seekToBeginning', partitions, 'earliest');
  }

  /**
   * Seeks to the end of the given partitions (with the default of `seekToBeginning`): the high watermark, or the
   * last stable offset with `read_committed`. The offsets are looked up in the background.
   */
  seekToEnd(partitions?: readonly TopicPartition[]): void {
    this.#seekTo('seekToEnd', partitions, 'latest');
  }

  /**
   * Seeks to the group's committed offsets of the given partitions (default: all assigned partitions), for example
   * after a failure. Where there is none, it returns to where `autoOffsetReset` had started. The offsets are looked up in
   * the background, once no transaction that includes them is open.
   */
  seekToCommitted(partitions?: readonly TopicPartition[]): void {
    this.#seekTo('seekToCommitted', partitions, 'committed');
  }

  /**
   * Seeks to the first record at or after a timestamp (milliseconds since the epoch), or to the end if there
   * is none. The default partitions are those of `seekToBeginning`. The positions change together, after all lookups
   * have completed.
   */
  async seekToTimestamp(
    timestampMs: number,
    partitions?: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<void> {
    if (partitions === undefined && this.#positions.size === 0) {
      if (!Number.isSafeInteger(timestampMs) || timestampMs < 0)
        throw new ClientError('INVALID_STATE', `seekToTimestamp: ${shown(timestampMs)} is not a timestamp`);
      return this.#seekTo('seekToTimestamp', undefined, timestampMs);
    }
    partitions = listOf('seekToTimestamp', partitions ?? this.assignment());
    const wanted = partitions.map((partition) => ({ ...partition, timestamp: timestampMs }));
    const found = await this.offsetsForTimes(wanted, options);
    for (const [i, partition] of partitions.entries()) {
      const offset = found[i]?.offset;
      const state = this.#state(partition);
      if (offset === undefined) this.#seeks.toTarget([state], 'latest');
      else this.#seeks.toOffset(state, offset);
    }
    this.#work();
  }

  /**
   * Returns, for each partition, the offset of the first record at or after a timestamp (milliseconds since
   * the epoch), or undefined if there is none. Results are in the order of `partitions`, which need not be
   * assigned.
   *
   * @throws ClientError `INVALID_STATE` if a timestamp is not a non-negative integer
   */
  offsetsForTimes(
    partitions: readonly (TopicPartition & { readonly timestamp: number })[],
    options?: CallOptions,
  ): Promise<(OffsetAndTimestamp | undefined)[]> {
    return this.#call(options, (deadlineMs, signal) =>
      this.#lookups.offsetsForTimes(listOf('offsetsForTimes', partitions), deadlineMs, signal),
    );
  }

  /**
   * Returns the offset of the next record to be consumed, waiting for its lookup if necessary.
   *
   * @throws ClientError `TIMED_OUT` after `apiTimeoutMs`
   */
  position(partition: TopicPartition, options?: CallbackOptions): Promise<number> {
    return this.#call(options, (deadlineMs, signal) => this.#position(partition, deadlineMs, signal));
  }

  async #position(
    partition: TopicPartition,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    for (;;) {
      if (signal?.aborted) throw abortedError(signal);
      const state = this.#state(partition);
      if (state.next.offset >= 0) return state.next.offset;
      if (state.error !== undefined) throw state.error;
      if (this.#nowMs() >= deadlineMs)
        throw new ClientError('TIMED_OUT', 'the position is not known yet', { retriable: true });
      this.#work();
      const { clock } = this.#cluster.runtime.realTime;
      await this.#changes.next(clock.monotonicMs() + deadlineMs - this.#nowMs(), signal);
    }
  }

  /**
   * Returns the group's committed offsets in the order of `partitions`, with undefined for a partition that
   * has none.
   *
   * @throws ClientError `INVALID_STATE` without the `group` option
   */
  committed(
    partitions: readonly TopicPartition[],
    options?: CallbackOptions,
  ): Promise<(PartitionOffset | undefined)[]> {
    return this.#call(options, (deadlineMs, signal) =>
      this.#lookups.committed(listOf('committed', partitions), deadlineMs, signal),
    );
  }

  /** Returns the group id, member id and member epoch, or undefined while the consumer is not a group member. */
  groupMetadata(): GroupMetadata | undefined {
    return this.#subscription.membership?.metadata;
  }

  /**
   * Stops fetching, returning and handling records until `resume` is called. The partitions stay assigned. A pause of
   * a topic, or by default of the whole consumer, survives rebalances. That of a partition ends with its assignment.
   */
  pause(targets?: PauseTargets): void {
    const { topics, partitions } = splitTargets(targets);
    if (this.closed) throw closedError('consumer');
    for (const topic of topics ?? [])
      if (this.#subscription.membership?.excludes(topic))
        this.#cluster.warnOnce(`consumer: pause names ${topic}, which is not in the subscription`);
    this.#setPaused(true, topics, partitions);
  }

  /** Ends a pause, by default every pause. A partition that the consumer has released meanwhile is ignored. */
  resume(targets?: PauseTargets): void {
    const { topics, partitions } = splitTargets(targets);
    if (this.closed) return;
    const isGone = (at: TopicPartition) =>
      !this.#positions.get(at) && this.#commits.released.has(partitionName(at));
    this.#setPaused(
      false,
      topics,
      partitions.filter((at) => !isGone(at)),
    );
    this.#onChange();
  }

  #setPaused(
    isPaused: boolean,
    topics: readonly string[] | undefined,
    partitions: readonly TopicPartition[],
  ): void {
    const states = partitions.map((partition) => this.#state(partition));
    this.#positions.pauses.set(isPaused, topics);
    if (topics?.length !== 0)
      for (const state of this.#positions.all())
        if (topics?.includes(state.topic) ?? true) states.push(state);
    for (const state of states) {
      state.paused = isPaused;
      state.inProgress?.onPauseChanged();
    }
    if (!isPaused && partitions.length > 0) this.#positions.pauses.onResumed(partitions, this.paused());
  }

  /** Returns the partitions that are currently paused. */
  paused(): TopicPartition[] {
    return [...this.#positions.all()].filter(({ paused }) => paused).map(toTopicPartition);
  }

  /** @internal Returns the id of the topic being consumed, even if the topic has since been recreated. */
  topicId(partition: TopicPartition): string {
    return this.#state(partition).topicId;
  }

  /**
   * Returns the consumer lag of a partition as of the last fetch, or undefined before the first fetch. It counts from
   * the position, during `run` from the first unfinished record, or from `offset`.
   */
  lag(partition: TopicPartition, offset?: number): number | undefined {
    return this.#state(partition).lagFrom(offset);
  }

  /**
   * Commits offsets and resolves once the coordinator has stored them. By default it commits the position
   * after the last returned record of each assigned partition, or during `run` the first unfinished record.
   * A handler can commit its own record with `offsets`, but no commit passes another unfinished record, and partitions
   * that the consumer has released are omitted. Retries for up to `apiTimeoutMs`.
   *
   * @throws ClientError `COMMIT_FAILED` if the consumer is no longer a member or has released all these partitions, or `INVALID_STATE`
   * without the `group` option
   * @throws KafkaError if the coordinator rejects an offset or stays unavailable
   */
  commitSync(offsets?: readonly PartitionOffset[], options?: CallOptions): Promise<void> {
    return this.#call(options, (deadlineMs, signal) =>
      this.#commits.commit(
        offsets === undefined ? offsets : listOf('commitSync', offsets),
        deadlineMs,
        signal,
      ),
    );
  }

  /**
   * Commits like `commitSync`, but in the background. `callback` receives the error, or undefined on success.
   * Without a callback, failures are logged. Commits are applied in the order of the calls. In JavaScript,
   * the callback can also be the only argument.
   *
   * @throws ClientError `INVALID_CONFIG` if `offsets` is not an array, or `callback` is not a function
   */
  commitAsync(offsets?: readonly PartitionOffset[], callback?: (error: Error | undefined) => void): void {
    if (typeof offsets === 'function' && !callback) [offsets, callback] = [undefined, offsets];
    if (callback && typeof callback !== 'function')
      throw new ClientError(
        'INVALID_CONFIG',
        `commitAsync: the callback must be a function, not ${typeof callback}`,
      );
    const list = offsets === undefined ? offsets : listOf('commitAsync', offsets);
    this.#commits.commitAsync(list, this.#deadline(), callback || undefined);
  }

  /** @internal The offsets that `sendOffsets` of a producer adds to its transaction: by default, the positions. */
  consumed(offsets?: readonly PartitionOffset[], transaction?: TransactionInputs): Consumed {
    // The positions would exclude the handler's own record, which would silently break exactly-once processing.
    if (this.#readers.isRunning)
      throw new ClientError(
        'INVALID_STATE',
        'sendOffsets does not work with run; use its option transaction, or use poll',
      );
    const consumed = this.#commits.consumed(
      offsets?.map((at) => {
        const { offset, leaderEpoch = -1, metadata = null } = at;
        // The coordinator checks only the member epoch, so it would accept another member's partition.
        // `#state` alone would also reject a closing consumer, which keeps its partitions while `onRevoked` runs.
        const { topic, topicId, partition } = this.#positions.get(at) ?? this.#state(at);
        checkOffset('sendOffsets', offset);
        return { topic, topicId, partition, offset, leaderEpoch, metadata };
      }),
    );
    if (transaction) this.#input.join(transaction, consumed.commits, offsets !== undefined);
    return consumed;
  }

  /**
   * Closes the consumer gracefully: commits offsets if `autoCommit` is on, calls `onRevoked`, waits for
   * pending commits and leaves the group. The record that a `for await` loop is processing, or exited on, is
   * not committed, and the member leaves only after that body. Repeated calls return the same promise. Rejects if `onRevoked` throws. `timeoutMs` defaults to
   * 10,000, or with an edition during `run` to `rebalanceTimeoutMs` if that is longer.
   */
  close(options: CloseOptions = {}): Promise<void> {
    warnOfCallback(this.#cluster, options);
    const handlersMs =
      this.#cluster.runtime.edition && this.#readers.isRunning ? this.#settings.limits.rebalanceTimeoutMs : 0;
    const { timeoutMs = Math.max(CLOSE_TIMEOUT_MS, handlersMs) } = options;
    this.#closing ??= closeWithin(this.#cluster, options, (signal) => this.#close(timeoutMs, signal));
    return this.#closing;
  }

  /**
   * @internal Like `close`, but first lets a `for await` loop finish its record. `close` itself cannot do that, because
   * loops often await it.
   */
  async closeAfterRecord(options: CloseOptions): Promise<void> {
    if (this.#loop.isInBody && !this.isFinished) await this.#closeAfterBody(options);
    else await this.close(options);
    await this.#subscription.leaving;
  }

  async #closeAfterBody(options: CloseOptions): Promise<void> {
    const { timeoutMs = CLOSE_TIMEOUT_MS, signal } = options;
    const { runtime } = this.#cluster;
    const sinceMs = this.#nowMs();
    await atMostUntil(runtime, sinceMs + timeoutMs * RUNNING_SHARE, this.#loop.endAfterRecord(), signal);
    if (this.#loop.isInBody)
      runtime.warnings.warn(
        { group: this.#settings.group },
        'A for await loop did not finish in time; its record will be processed again. Leave the loop before you await client.close()',
      );
    await this.close({ timeoutMs: Math.max(0, sinceMs + timeoutMs - this.#nowMs()), signal });
  }

  /** @internal True once `close` has completed, and a loop has finished its record or seems to be abandoned. */
  get isFinished(): boolean {
    if (this.#closedAtMs === undefined || this.#subscription.leaving) return false;
    return !this.#loop.isInBody || this.#nowMs() - this.#closedAtMs > CLOSE_TIMEOUT_MS;
  }

  async #close(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#subscription.close(this.#nowMs() + timeoutMs, signal);
    } finally {
      this.#commits.close();
      this.#fetcher.push.pump();
      for (const stop of this.#stopListening) stop();
      this.#workAlarm.clear();
      this.#closedAtMs = this.#nowMs();
    }
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #nowMs(): number {
    return this.#cluster.runtime.clock.monotonicMs();
  }

  #call<T>(
    options: CallOptions | undefined,
    work: (deadlineMs: number, signal?: AbortSignal) => Promise<T>,
  ): Promise<T> {
    warnOfCallback(this.#cluster, options);
    const deadlineMs = Math.max(this.#deadline(), this.#nowMs() + (options?.timeoutMs ?? 0));
    return bounded(this.#cluster, options, ({ signal }) => {
      // A wrong argument rejects like any other failure. An async function would delay every result.
      try {
        return work(deadlineMs, signal);
      } catch (error) {
        return Promise.reject(error);
      }
    });
  }

  #deadline(): number {
    return this.#nowMs() + this.#settings.limits.apiTimeoutMs;
  }

  #state(partition: TopicPartition): PartitionState {
    if (this.closed) throw closedError('consumer');
    const state = this.#positions.get(partition);
    if (state !== undefined) return state;
    throw new ClientError('INVALID_STATE', `${partitionName(partition)} is not assigned to this consumer`);
  }

  #seekTo(method: string, partitions: readonly TopicPartition[] | undefined, target: SeekTarget): void {
    const states = partitions
      ? listOf(method, partitions).map((partition) => this.#state(partition))
      : undefined;
    this.#seeks.toTarget(states, target);
    this.#work();
  }

  /** Starts the lookups and fetches that are due. */
  #work(): void {
    if (this.closed || this.#cluster.closed) return;
    const nowMs = this.#nowMs();
    const fetchAtMs = this.#fetcher.pump(nowMs);
    this.#workAlarm.set(Math.min(fetchAtMs, this.#resolver.pump(nowMs)));
  }

  #onChange(): void {
    this.#work();
    this.#changes.notify();
  }

  #onTruncation(error: LogTruncationError): void {
    const { topic, partition, offset, divergentOffset } = error;
    const { reset } = this.#settings;
    const { logger, warnings } = this.#cluster.runtime;
    const hasListener = this.#telemetry.events.emit('truncated', {
      topic,
      partition,
      offset,
      divergentOffset,
    });
    (hasListener ? logger : warnings).warn(
      { group: this.#settings.group, topic, partition, offset, divergentOffset, reset: reset.strategy },
      'The partition was truncated and lost records that had already been consumed',
    );
  }

  #onClusterReset(isSwitch: boolean): void {
    (this.#subscription.membership ?? this.#positions).onClusterReset(isSwitch);
    this.#onChange();
  }

  #onMetadata(): void {
    this.#fetcher.onLeadersChanged();
    this.#onChange();
  }
}

const isObject = (value: unknown): value is CallOptions => typeof value === 'object' && value !== null;
