/**
 * The consumer: a shell around `group-member.ts` and `fetch-positions.ts`. Heartbeats and fetches run in the
 * background. What changes the application's view (partitions granted and revoked, positions, errors) happens
 * only within `poll`, or between two records of `for await`.
 *
 * An application that asks for more records is done with the earlier ones, and automatic commits cover only
 * records that it is done with.
 */

import type { ClientEvents } from '../client-events.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { Emitter } from '../emitter.ts';
import { ClientError, closedError, type LogTruncationError } from '../errors.ts';
import type { ConsumerMetrics } from '../metrics.ts';
import { placeOf } from '../topic-partition.ts';
import { type Abortable, Alarm, abortable, abortedError, ChangeSignal } from '../waiting.ts';
import { ConsumerCommits } from './commits.ts';
import { FetchPositions } from './fetch-positions.ts';
import { Fetcher } from './fetcher.ts';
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
import { RecordLoop } from './record-loop.ts';
import { ConsumerStats, type ConsumerWatch } from './stats.ts';
import { SubscriptionState } from './subscription-state.ts';
import { readUntilEnd } from './until-end.ts';

/** The options of `poll`, besides its timeout. */
export type PollOptions = Abortable;

/**
 * Reads records, as a member of a group (`subscribe`) or on its own (`assign`). Made by `client.consumer()`:
 *     const consumer = client.consumer({ group: 'readers', value: json<Order>(), autoOffsetReset: 'earliest' });
 *     consumer.subscribe('orders');
 *     for await (const { key, value, offset } of consumer) await handle(value);
 *
 * After `close`, calls such as `poll`, `seek` and `commitSync` fail with `CLOSED`. For a partition that is
 * not assigned, calls such as `seek` and `pause` fail with `INVALID_STATE`.
 */
export class Consumer<K = Uint8Array, V = Uint8Array> implements AsyncIterable<ConsumerRecord<K, V>> {
  readonly #cluster: Cluster;
  readonly #settings: ConsumerSettings;
  readonly #positions: FetchPositions;
  readonly #watch: ConsumerWatch;
  readonly #lookups: OffsetLookups;
  readonly #fetcher: Fetcher;
  readonly #resolver: OffsetResolver;
  readonly #loop: RecordLoop<K, V>;
  readonly #commits: ConsumerCommits;
  readonly #subscription: SubscriptionState;
  readonly #changes: ChangeSignal;
  readonly #workAlarm: Alarm;
  readonly #stopListening: readonly (() => void)[];
  #closing: Promise<void> | undefined;

  constructor(cluster: Cluster, options: ConsumerOptions<K, V>) {
    this.#cluster = cluster;
    this.#settings = consumerSettings(options);
    const { reset, limits } = this.#settings;
    const onChange = () => this.#onChange();
    this.#watch = { events: new Emitter(cluster.runtime.logger, cluster.events), stats: new ConsumerStats() };
    this.#positions = new FetchPositions(reset.place, (error) => this.#onTruncation(error), limits);
    this.#lookups = new OffsetLookups(cluster, this.#settings, this.#positions);
    this.#fetcher = new Fetcher(cluster, this.#positions, this.#watch, this.#settings, onChange);
    this.#resolver = new OffsetResolver(
      cluster,
      this.#positions,
      this.#watch,
      this.#settings,
      () => this.#subscription.membership?.member,
      onChange,
    );
    const identity = () => this.#subscription.identity;
    this.#commits = new ConsumerCommits(cluster, this.#positions, this.#settings, identity);
    this.#changes = new ChangeSignal(cluster.runtime.realTime);
    this.#loop = new RecordLoop(cluster, this.#positions, options, this.#watch.stats, this.#changes, {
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
      watch: this.#watch,
      loop: this.#loop,
      changes: this.#changes,
      onChange,
    });
    this.#workAlarm = new Alarm(cluster.runtime, onChange);
    this.#stopListening = [
      cluster.onUpdate(() => this.#onMetadata()),
      cluster.onReset(() => this.#onClusterReset()),
    ];
  }

  /** True once `close` was called. */
  get closed(): boolean {
    return this.#subscription.isClosed;
  }

  /** Calls `listener` for each event of this name until the returned function is called. */
  on<N extends 'retry' | 'rebalance' | 'assigned' | 'revoked' | 'lost' | 'truncated'>(
    name: N,
    listener: (event: ClientEvents[N]) => void,
  ): () => void {
    return this.#watch.events.on(name, listener);
  }

  /** Returns this consumer's numbers since it was made, and how far it is behind. */
  metrics(): ConsumerMetrics {
    return this.#watch.stats.snapshot(this.#positions);
  }

  /**
   * Joins the group and lets its coordinator assign partitions of these topics. Replaces an earlier
   * subscription. With a RegExp such as `/^orders-/`, those are all topics with a match in their name, also
   * ones that are created later. The coordinator looks for them, in the syntax of RE2, which has no
   * backreferences and nothing that looks ahead or behind. A RegExp never matches `__consumer_offsets`.
   */
  subscribe(topics: readonly string[] | string | RegExp, listener: RebalanceListener = {}): void {
    const { group } = this.#settings;
    if (group === undefined)
      throw new ClientError('INVALID_STATE', 'subscribe needs a consumer with a group');
    this.#subscription.subscribe(group, subscriptionTo(topics), listener);
  }

  /**
   * Leaves the group or gives up what was assigned, as `close` does, within `timeoutMs` (10,000 by default).
   * Then the consumer may subscribe or assign anew.
   */
  unsubscribe({ timeoutMs = 10_000 }: { readonly timeoutMs?: number } = {}): Promise<void> {
    return this.#subscription.unsubscribe(this.#nowMs() + timeoutMs);
  }

  /**
   * Reads exactly these partitions, or all that a topic has now, without a group's help. Replaces an earlier
   * assignment, and commits (if automatic) what was handed out of the partitions that are given up. Waits for a
   * topic that does not exist yet for up to `apiTimeoutMs`, and for a partition, which may have been added a
   * moment ago, for up to 5,000 ms.
   *
   * @throws ClientError `INVALID_STATE` after `subscribe`, or where there is no such partition
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` when the topic did not appear in time
   */
  assign(of: readonly TopicPartition[] | string, { signal }: Abortable = {}): Promise<void> {
    return this.#subscription.assign(of, this.#deadline(), signal);
  }

  /** The partitions that this consumer reads now. */
  assignment(): TopicPartition[] {
    return [...this.#positions.all()].map(placeOf);
  }

  /**
   * Returns the next records as soon as there are any, or none after `timeoutMs` (1,000 by default). Throws
   * what went wrong in the background: a `LogTruncationError`, an `OffsetResetError`, a refusal by a broker.
   * Throws a `DeserializationError` at a record that cannot be read, unless `onDeserializationError` skips it.
   */
  poll(timeoutMs = 1_000, { signal }: PollOptions = {}): Promise<ConsumerRecord<K, V>[]> {
    return this.#loop.poll(timeoutMs, signal);
  }

  /**
   * Returns records one by one, until you leave the loop or close the consumer. Asking for the next record
   * means that the application is done with the last one.
   */
  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord<K, V>> {
    return { next: () => this.#loop.next() };
  }

  /**
   * Returns records one by one, as a loop over the consumer does, and ends where the log ends now: to load a table,
   * or to check what was written. The next loop goes on from there. Without `from: 'earliest'`, a consumer begins at
   * the end, and there is nothing to read. Needs `assign`, because a group may move partitions meanwhile.
   */
  untilEnd(): AsyncGenerator<ConsumerRecord<K, V>, void, undefined> {
    return readUntilEnd(this.#positions, this.#loop, (partitions) => {
      if (this.closed) throw closedError('consumer');
      if (this.#subscription.mode !== 'assigned')
        throw new ClientError('INVALID_STATE', 'untilEnd needs assign');
      return this.#lookups.ends(partitions, this.#deadline());
    });
  }

  /** Moves to an offset: the next record handed out is the first one at or after it. */
  seek(to: PartitionOffset): void {
    const state = this.#state(to);
    if (!Number.isSafeInteger(to.offset) || to.offset < 0) {
      throw new ClientError('INVALID_STATE', `seek: ${to.offset} is not an offset`);
    }
    this.#positions.seek(state, to.offset, to.leaderEpoch ?? -1);
    this.#work();
  }

  /**
   * Moves to the first record that the log still has, in all assigned partitions by default. The offsets are
   * looked up in the background.
   */
  seekToBeginning(partitions: readonly TopicPartition[] = this.assignment()): void {
    this.#seekToEnd(partitions, 'earliest');
  }

  /**
   * Moves to the high watermark, behind the last record that can be read, in all assigned partitions by
   * default. The offsets are looked up in the background.
   */
  seekToEnd(partitions: readonly TopicPartition[] = this.assignment()): void {
    this.#seekToEnd(partitions, 'latest');
  }

  /**
   * Moves to the first record at or after a time (milliseconds since the epoch), or to the end if there is
   * none. Resolves once all partitions have moved; they do so together.
   */
  async seekToTimestamp(
    timestampMs: number,
    partitions: readonly TopicPartition[] = this.assignment(),
    { signal }: Abortable = {},
  ): Promise<void> {
    const wanted = partitions.map((partition) => ({ ...partition, timestamp: timestampMs }));
    const found = await this.offsetsForTimes(wanted, { signal });
    for (const [i, partition] of partitions.entries()) {
      const offset = found[i]?.offset;
      if (offset === undefined) this.#positions.seekTo(this.#state(partition), 'latest');
      else this.#positions.seek(this.#state(partition), offset);
    }
    this.#work();
  }

  /**
   * Finds for each partition the first record at or after a time (milliseconds since the epoch), or undefined
   * if there is none. The results are in the order of the partitions, which need not be assigned.
   */
  offsetsForTimes(
    partitions: readonly (TopicPartition & { readonly timestamp: number })[],
    { signal }: Abortable = {},
  ): Promise<(OffsetAndTimestamp | undefined)[]> {
    return this.#lookups.offsetsForTimes(partitions, this.#deadline(), signal);
  }

  /** Returns the offset of the next record to be handed out, and waits for it if it is not known yet. */
  async position(partition: TopicPartition, { signal }: Abortable = {}): Promise<number> {
    const deadlineMs = this.#deadline();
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
   * Returns the group's committed offsets in the order of the partitions, with undefined where there is none.
   */
  committed(
    partitions: readonly TopicPartition[],
    { signal }: Abortable = {},
  ): Promise<(PartitionOffset | undefined)[]> {
    return this.#lookups.committed(partitions, this.#deadline(), signal);
  }

  /** This consumer's membership; undefined while it is in no group. */
  groupMetadata(): GroupMetadata | undefined {
    return this.#subscription.membership?.metadata;
  }

  /** Fetches nothing more of these partitions, and hands out nothing, until `resume`. */
  pause(partitions: readonly TopicPartition[]): void {
    for (const partition of partitions) this.#state(partition).paused = true;
  }

  /** Continues with partitions that were paused. */
  resume(partitions: readonly TopicPartition[]): void {
    for (const partition of partitions) this.#state(partition).paused = false;
    this.#onChange();
  }

  /** The partitions that are paused now. */
  paused(): TopicPartition[] {
    return [...this.#positions.all()].filter(({ paused }) => paused).map(placeOf);
  }

  /** @internal The id of the topic that this consumer reads by its name; another one may have the name by now. */
  topicId(partition: TopicPartition): string {
    return this.#state(partition).topicId;
  }

  /** Returns how many records follow the position, as of the last fetch; undefined before the first. */
  lag(partition: TopicPartition): number | undefined {
    return this.#state(partition).lag;
  }

  /**
   * Commits these offsets, and resolves once that is done. By default it commits the position behind every
   * record handed out so far.
   */
  commitSync(offsets?: readonly PartitionOffset[], { signal }: Abortable = {}): Promise<void> {
    return abortable(this.#commits.commit(offsets, this.#deadline()), signal);
  }

  /**
   * Commits without waiting. `callback` is called with the error, or with undefined if all went well. Commits
   * never overtake each other.
   */
  commitAsync(offsets?: readonly PartitionOffset[], callback?: (error: Error | undefined) => void): void {
    this.#commits.commitAsync(offsets, this.#deadline(), callback);
  }

  /** @internal The positions that `sendOffsets` of a producer adds to its transaction. */
  consumed(): Consumed {
    return this.#commits.consumed();
  }

  /**
   * Closes the consumer: commits (if automatic) what was handed out, tells the listener, waits for commits
   * that are under way, and leaves the group, all within `timeoutMs` (10,000 by default). A record that
   * `for await` is at, or was left at, counts as not done. A second call waits for the first. Throws what the
   * listener threw.
   */
  close({ timeoutMs = 10_000 }: { readonly timeoutMs?: number } = {}): Promise<void> {
    this.#closing ??= this.#close(timeoutMs);
    return this.#closing;
  }

  async #close(timeoutMs: number): Promise<void> {
    try {
      await this.#subscription.close(this.#nowMs() + timeoutMs);
    } finally {
      this.#commits.close();
      for (const stop of this.#stopListening) stop();
      this.#workAlarm.clear();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #nowMs(): number {
    return this.#cluster.runtime.clock.monotonicMs();
  }

  #deadline(): number {
    return this.#nowMs() + this.#settings.limits.apiTimeoutMs;
  }

  #state(partition: TopicPartition): PartitionState {
    if (this.closed) throw closedError('consumer');
    const state = this.#positions.get(partition);
    if (state !== undefined) return state;
    const name = `${partition.topic}-${partition.partition}`;
    throw new ClientError('INVALID_STATE', `${name} is not assigned to this consumer`);
  }

  #seekToEnd(partitions: readonly TopicPartition[], end: 'earliest' | 'latest'): void {
    for (const partition of partitions) this.#positions.seekTo(this.#state(partition), end);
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
    this.#cluster.runtime.logger.warn(
      { group: this.#settings.group, topic, partition, offset, divergentOffset, reset: reset.place },
      'A log lost records that were read',
    );
    this.#watch.events.emit('truncated', { topic, partition, offset, divergentOffset });
  }

  #onClusterReset(): void {
    (this.#subscription.membership ?? this.#positions).onClusterReset();
    this.#onChange();
  }

  #onMetadata(): void {
    this.#fetcher.onLeadersChanged();
    this.#onChange();
  }
}
