/**
 * Manages a consumer's group subscription or manual assignment. The two modes are mutually exclusive until
 * the consumer unsubscribes.
 */

import { asError } from '../../platform/as-error.ts';
import type { PageState } from '../../platform/ports.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import { ClientError, closedError } from '../errors.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import { abortable, atMostUntil, type ChangeSignal, onAbort } from '../waiting.ts';
import { GroupSubscription } from './group-subscription.ts';
import type { Subscription } from './member-state-machine.ts';
import { type CommitIdentity, NO_MEMBER } from './offset-committer.ts';
import type { ConsumerSettings, RebalanceListener } from './options.ts';
import type { RebalancerParts } from './rebalancer.ts';
import { type ConsumerMode, type RecordLoop, RUNNING_SHARE } from './record-loop.ts';

interface Parts extends RebalancerParts {
  readonly settings: ConsumerSettings;
  readonly loop: RecordLoop<unknown, unknown>;
  readonly changes: ChangeSignal;
}

export class SubscriptionState {
  readonly #parts: Parts;
  #mode: ConsumerMode = 'none';
  #membership: GroupSubscription | undefined;
  /**
   * A token for the latest `assign` call. An earlier call that is still pending returns when it sees a
   * different token.
   */
  #assigning: object | undefined;
  #unsubscribing: Promise<void> | undefined;
  #ended = new AbortController();
  /** Set after `close` while the member waits for a loop body before it leaves its group. */
  leaving: Promise<void> | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  get mode(): ConsumerMode {
    return this.#mode;
  }

  get isClosed(): boolean {
    return this.#mode === 'closed';
  }

  /** Fires when `unsubscribe` or `close` ends the current subscription or assignment. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** The consumer's group subscription, or undefined if the consumer has not subscribed. */
  get membership(): GroupSubscription | undefined {
    return this.#membership;
  }

  /** The identity used for commits, or undefined while a subscribed consumer is not a group member. */
  get identity(): CommitIdentity | undefined {
    return this.#membership === undefined ? NO_MEMBER : this.#membership.identity;
  }

  subscribe(group: string, subscription: Subscription, listener: RebalanceListener): void {
    const { cluster, settings, commits, loop } = this.#parts;
    this.#enter('group');
    for (const name of subscription.names) cluster.useTopic(name);
    this.#membership ??= new GroupSubscription(this.#parts, { ...settings, group }, () => loop.polledAtMs);
    this.#membership.subscribe(subscription, listener);
    commits.schedule();
  }

  async assign(
    of: readonly TopicPartition[] | string,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { cluster, settings, positions, commits, onChange } = this.#parts;
    this.#enter('assigned');
    const call = {};
    this.#assigning = call;
    const partitions =
      typeof of === 'string' ? await abortable(partitionsOf(cluster, of, deadlineMs), signal) : of;
    if (this.#assigning !== call) return;
    const wanted = new Set(partitions.map(({ topic, partition }) => keyOf(topic, partition)));
    const replaced = [...positions.all()].filter((s) => !wanted.has(keyOf(s.topic, s.partition)));
    this.#markProcessed();
    const committed = commits.commitProcessed(replaced, deadlineMs);
    for (const state of replaced) positions.remove(state);
    // Wait for the commit, because the next consumer of the removed partitions starts at the committed
    // offsets.
    await abortable(committed, signal);
    if (this.#assigning !== call) return;
    for (const { topic, partition } of partitions) {
      if (positions.get({ topic, partition }) !== undefined) continue;
      const metadata = await abortable(waitForPartition(cluster, topic, partition, deadlineMs), signal);
      if (this.#assigning !== call) return;
      positions.add(topic, partition, metadata.topicId, settings.from);
    }
    if (partitions.length > 0) positions.deferredSeek = undefined;
    commits.schedule();
    onChange();
  }

  /** Releases all partitions and leaves the group. The consumer can then subscribe or assign again. */
  async unsubscribe(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#mode === 'closed') throw closedError('consumer');
    if (this.#mode === 'none') return;
    this.#unsubscribing ??= this.#unsubscribe(deadlineMs, signal);
    await this.#unsubscribing;
  }

  async #unsubscribe(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { positions, commits, changes } = this.#parts;
    try {
      await this.#release(deadlineMs, signal);
    } finally {
      this.#membership = undefined;
      this.#unsubscribing = undefined;
      this.#ended = new AbortController();
      commits.released.clear();
      positions.wasAssigned = false;
      positions.deferredSeek = undefined;
      if (!this.isClosed) this.#mode = 'none';
      changes.notify();
    }
  }

  /**
   * Releases all partitions and leaves the group permanently, waiting no longer than the deadline
   * (monotonic).
   */
  async close(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    this.#mode = 'closed';
    this.#parts.input.close();
    this.#parts.changes.notify();
    await this.#release(deadlineMs, signal);
  }

  /** Applies pending assignment changes and detects recreated topics. */
  async reconcile(): Promise<void> {
    const { cluster, positions, input } = this.#parts;
    // After `assign`, the consumer itself must switch to the new topic id if a topic is deleted and
    // recreated. In a group, the coordinator does that by assigning the partitions of the new topic.
    if (this.#mode === 'assigned')
      positions.followRecreatedTopics((topic) => cluster.metadata.topic(topic)?.topicId);
    input.beforeRead();
    // The release of all partitions has taken over from the rebalancer.
    if (this.#ended.signal.aborted) return;
    this.#membership?.startReading();
    await this.#membership?.reconcile();
    // A rebalance listener may have aborted a transaction.
    input.beforeRead();
  }

  /** Commits the finished records of a page that may not run again. Only a page that is left gives up its partitions. */
  onPageState(state: PageState): void {
    const { settings, positions, commits, onChange } = this.#parts;
    if (state === 'hidden') void commits.commitProcessed([...positions.all()]);
    else if (state === 'left') {
      commits.commitNow();
      this.#membership?.onPageLeft(settings.autoCommit);
    } else {
      this.#membership?.onPageReturned();
      onChange();
    }
  }

  #enter(mode: 'group' | 'assigned'): void {
    if (this.#mode === 'closed') throw closedError('consumer');
    if (this.#unsubscribing) throw new ClientError('INVALID_STATE', 'await unsubscribe() first');
    if (this.#mode !== 'none' && this.#mode !== mode) {
      throw new ClientError('INVALID_STATE', 'one consumer cannot both subscribe and assign');
    }
    this.#mode = mode;
  }

  /**
   * Commits processed offsets (with `autoCommit`), calls `onRevoked`, drops all partitions and leaves the
   * group. Every step is started, but none is awaited past the deadline (monotonic), because brokers may be
   * unreachable.
   */
  async #release(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { cluster, positions, commits, input } = this.#parts;
    const membership = this.#membership;
    const inTime = (step: Promise<unknown>) => atMostUntil(cluster.runtime, deadlineMs, step, signal);
    input.beforeRead();
    this.#warnOfUnprocessed();
    this.#markProcessed();
    this.#assigning = undefined;
    commits.stopSchedule();
    const owned = [...positions.all()];
    // Stop a concurrent `poll` from returning more records. The final commit below would not include them, so
    // the partition's next owner would consume them again.
    for (const state of owned) positions.suspend(state);
    this.#ended.abort();
    // A handler that fails because the client's writers have closed must not count as finished.
    const stopListening = onAbort(signal, () => {
      for (const { inProgress } of owned) inProgress?.abandon();
    });
    try {
      const commit = () => commits.commitProcessed(owned, deadlineMs);
      await inTime(commits.drain(owned, deadlineMs)?.then(commit) ?? commit());
      if (membership && owned.length > 0) await inTime(membership.revokeAll(owned));
      await inTime(commits.settled());
    } finally {
      stopListening();
      commits.reportUncommitted(owned);
      for (const state of [...positions.all()]) {
        input.onReleased(state, false);
        positions.remove(state);
      }
      if (membership) await this.#leave(membership, deadlineMs, signal);
    }
  }

  /**
   * Leaves the group. During a loop body that happens later, so that the next owner does not run the same record at
   * the same time. `close` cannot wait for that, because the body may be waiting for `close`.
   */
  async #leave(
    membership: GroupSubscription,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { cluster, loop } = this.#parts;
    const { runtime } = cluster;
    const leave = () => atMostUntil(runtime, deadlineMs, membership.leave(deadlineMs), signal);
    if (!this.isClosed || !loop.isInBody) return await leave();
    const nowMs = runtime.clock.monotonicMs();
    this.leaving = atMostUntil(
      runtime,
      nowMs + (deadlineMs - nowMs) * RUNNING_SHARE,
      loop.endAfterRecord(),
      signal,
    )
      .then(leave)
      .finally(() => {
        this.leaving = undefined;
      });
  }

  /** As in Kafka's Java client, the last poll counts as processed. That loses records if the application was interrupted. */
  #warnOfUnprocessed(): void {
    const { cluster, settings, positions, loop } = this.#parts;
    if (settings.autoCommit && !loop.isProcessing && !loop.onRecord && positions.hasUnprocessed)
      cluster.warnOnce(
        'consumer: closing commits all records of the last poll, even unprocessed ones; use run, or call commitSync() after processing them',
      );
  }

  /** Marks all returned records as processed, unless a `for await` loop is still processing one. */
  #markProcessed(): void {
    if (!this.#parts.loop.isProcessing) this.#parts.positions.markProcessed();
  }
}

/**
 * The maximum wait for an unknown partition, which may have been added too recently for all brokers to know
 * it.
 */
const PARTITION_WAIT_MS = 5_000;

/**
 * Waits until a topic exists and has the given partition, then returns the topic's metadata.
 *
 * @throws ClientError `INVALID_STATE` if the partition does not exist after 5,000 ms
 * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if the topic does not appear before the deadline
 */
async function waitForPartition(
  cluster: Cluster,
  name: string,
  partition: number,
  deadlineMs: number,
): Promise<TopicMetadata> {
  const topic = await cluster.topic(name, deadlineMs, 'toRead');
  if (topic.partitions[partition] !== undefined) return topic;
  const untilMs = Math.min(deadlineMs, cluster.runtime.clock.monotonicMs() + PARTITION_WAIT_MS);
  try {
    return await cluster.topicWithPartition(name, partition, untilMs);
  } catch (cause) {
    throw new ClientError('INVALID_STATE', asError(cause).message, { cause });
  }
}

/** Returns all partitions of a topic, once it exists. */
async function partitionsOf(cluster: Cluster, topic: string, deadlineMs: number): Promise<TopicPartition[]> {
  const { partitions } = await cluster.topic(topic, deadlineMs, 'toRead');
  return partitions.map((_, partition) => ({ topic, partition }));
}
