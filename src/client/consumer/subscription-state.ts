/**
 * Manages a consumer's group subscription or manual assignment. The two modes are mutually exclusive until
 * the consumer unsubscribes.
 */

import { asError } from '../../platform/as-error.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import type { ClientRuntime } from '../cluster/rpc.ts';
import { ClientError, closedError } from '../errors.ts';
import { keyOf, type TopicPartition, toTopicPartition } from '../topic-partition.ts';
import { abortable, atMostUntil, type ChangeSignal, onAbort } from '../waiting.ts';
import type { ConsumerCommits } from './commits.ts';
import type { FetchPositions } from './fetch-positions.ts';
import { GroupSubscription } from './group-subscription.ts';
import type { Subscription } from './member-state-machine.ts';
import { type CommitIdentity, NO_MEMBER } from './offset-committer.ts';
import type { ConsumerSettings, RebalanceListener } from './options.ts';
import type { ConsumerMode, RecordLoop } from './record-loop.ts';
import type { ConsumerTelemetry } from './stats.ts';

interface Parts {
  readonly cluster: Cluster;
  readonly settings: ConsumerSettings;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly telemetry: ConsumerTelemetry;
  readonly loop: Pick<RecordLoop<unknown, unknown>, 'isProcessing' | 'polledAtMs'>;
  readonly changes: ChangeSignal;
  /** Notifies the consumer that a fetch or offset lookup may be due. */
  onChange(): void;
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

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  get mode(): ConsumerMode {
    return this.#mode;
  }

  get isClosed(): boolean {
    return this.#mode === 'closed';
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
    const { cluster, settings, positions, commits, telemetry, loop, onChange } = this.#parts;
    this.#enter('group');
    for (const name of subscription.names) cluster.useTopic(name);
    this.#membership ??= new GroupSubscription(
      cluster,
      positions,
      telemetry,
      { ...settings, group },
      commits,
      () => loop.polledAtMs,
      onChange,
    );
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
    commits.schedule();
    onChange();
  }

  /** Releases all partitions and leaves the group. The consumer can then subscribe or assign again. */
  async unsubscribe(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#mode === 'closed') throw closedError('consumer');
    if (this.#mode === 'none') return;
    this.#stopReading();
    try {
      await this.#releaseAssignment(deadlineMs, signal);
    } finally {
      this.#membership = undefined;
      if (!this.isClosed) this.#mode = 'none';
      this.#parts.changes.notify();
    }
  }

  /**
   * Releases all partitions and leaves the group permanently, waiting no longer than the deadline
   * (monotonic).
   */
  async close(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    this.#mode = 'closed';
    this.#stopReading();
    this.#parts.changes.notify();
    await this.#releaseAssignment(deadlineMs, signal);
  }

  /** Applies pending assignment changes and detects recreated topics. */
  async reconcile(): Promise<void> {
    const { cluster, positions } = this.#parts;
    // After `assign`, the consumer itself must switch to the new topic id if a topic is deleted and
    // recreated. In a group, the coordinator does that by assigning the partitions of the new topic.
    if (this.#mode === 'assigned')
      positions.followRecreatedTopics((topic) => cluster.metadata.topic(topic)?.topicId);
    await this.#membership?.reconcile();
  }

  #enter(mode: 'group' | 'assigned'): void {
    if (this.#mode === 'closed') throw closedError('consumer');
    if (this.#mode !== 'none' && this.#mode !== mode) {
      throw new ClientError('INVALID_STATE', 'one consumer cannot both subscribe and assign');
    }
    this.#mode = mode;
  }

  #stopReading(): void {
    this.#markProcessed();
    this.#assigning = undefined;
    this.#parts.commits.stopSchedule();
  }

  #releaseAssignment(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    const { cluster, positions, commits } = this.#parts;
    return releaseAssignment(cluster.runtime, deadlineMs, signal, {
      positions,
      commits,
      membership: this.#membership,
    });
  }

  /** Marks all returned records as processed, unless a `for await` loop is still processing one. */
  #markProcessed(): void {
    if (!this.#parts.loop.isProcessing) this.#parts.positions.markProcessed();
  }
}

/** The parts of a consumer that `releaseAssignment` shuts down. */
interface AssignmentParts {
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly membership: GroupSubscription | undefined;
}

/**
 * Commits processed offsets (with `autoCommit`), calls `onRevoked`, drops all partitions and leaves the
 * group. Every step is started, but none is awaited past the deadline (monotonic), because brokers may be
 * unreachable.
 */
async function releaseAssignment(
  runtime: ClientRuntime,
  deadlineMs: number,
  signal: AbortSignal | undefined,
  { positions, commits, membership }: AssignmentParts,
): Promise<void> {
  const inTime = (step: Promise<void>) => atMostUntil(runtime, deadlineMs, step, signal);
  const owned = [...positions.all()];
  // Stop a concurrent `poll` from returning more records. The final commit below would not include them, so
  // the partition's next owner would consume them again.
  for (const state of owned) positions.suspend(state);
  // A handler that fails because the client's writers have closed must not count as finished.
  const stopListening = onAbort(signal, () => {
    for (const { inProgress } of owned) inProgress?.abandon();
  });
  try {
    await inTime(commits.drainAndCommit(owned, deadlineMs));
    const names = owned.map(toTopicPartition);
    if (membership && names.length > 0) await inTime(membership.revokeAll(names));
    await inTime(commits.settled());
  } finally {
    stopListening();
    commits.reportUncommitted(owned);
    for (const state of [...positions.all()]) positions.remove(state);
    if (membership) await inTime(membership.leave(deadlineMs));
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
