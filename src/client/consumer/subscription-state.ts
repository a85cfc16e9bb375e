/**
 * Manages a consumer's group subscription or manual assignment. The two modes are mutually exclusive until
 * the consumer unsubscribes.
 */

import type { Cluster } from '../cluster/cluster.ts';
import { ClientError, closedError } from '../errors.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import { abortable, type ChangeSignal } from '../waiting.ts';
import type { ConsumerCommits } from './commits.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { Subscription } from './group-member.ts';
import { GroupMembership } from './group-membership.ts';
import { knownPartition, partitionsOf } from './known-partition.ts';
import { letGo } from './letting-go.ts';
import { type CommitIdentity, NO_MEMBER } from './offset-committer.ts';
import type { ConsumerSettings, RebalanceListener } from './options.ts';
import type { ConsumerMode, RecordLoop } from './record-loop.ts';
import type { ConsumerWatch } from './stats.ts';

interface Parts {
  readonly cluster: Cluster;
  readonly settings: ConsumerSettings;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly watch: ConsumerWatch;
  readonly loop: Pick<RecordLoop<unknown, unknown>, 'isInside' | 'polledAtMs'>;
  readonly changes: ChangeSignal;
  /** Called when there may be something to fetch, or to look up. */
  onChange(): void;
}

export class SubscriptionState {
  readonly #parts: Parts;
  #mode: ConsumerMode = 'none';
  #membership: GroupMembership | undefined;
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

  /** Undefined while the consumer is in no group. */
  get membership(): GroupMembership | undefined {
    return this.#membership;
  }

  /** The identity used for commits, or undefined while a subscribed consumer is not a group member. */
  get identity(): CommitIdentity | undefined {
    return this.#membership === undefined ? NO_MEMBER : this.#membership.identity;
  }

  subscribe(group: string, subscription: Subscription, listener: RebalanceListener): void {
    const { cluster, settings, positions, commits, watch, loop, onChange } = this.#parts;
    this.#enter('group');
    for (const name of subscription.names) cluster.addInterest(name);
    this.#membership ??= new GroupMembership(
      cluster,
      positions,
      watch,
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
    this.#markDone();
    const committed = commits.commitDone(replaced, deadlineMs);
    for (const state of replaced) positions.remove(state);
    // The next reader of these partitions, which may be this consumer, starts at the committed offsets.
    await abortable(committed, signal);
    if (this.#assigning !== call) return;
    for (const { topic, partition } of partitions) {
      if (positions.get({ topic, partition }) !== undefined) continue;
      const metadata = await abortable(knownPartition(cluster, topic, partition, deadlineMs), signal);
      if (this.#assigning !== call) return;
      positions.add(topic, partition, metadata.topicId, settings.from);
    }
    commits.schedule();
    onChange();
  }

  /** Releases all partitions and leaves the group. The consumer can then subscribe or assign again. */
  async unsubscribe(deadlineMs: number): Promise<void> {
    if (this.#mode === 'closed') throw closedError('consumer');
    if (this.#mode === 'none') return;
    this.#stopReading();
    try {
      await this.#letGo(deadlineMs);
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
  async close(deadlineMs: number): Promise<void> {
    this.#mode = 'closed';
    this.#stopReading();
    this.#parts.changes.notify();
    await this.#letGo(deadlineMs);
  }

  /** Applies pending assignment changes and detects recreated topics. */
  async reconcile(): Promise<void> {
    const { cluster, positions } = this.#parts;
    // Manual assignment is by topic name, so it must follow recreated topics. Group assignment is by topic
    // id.
    if (this.#mode === 'assigned') positions.followNames((topic) => cluster.metadata.topic(topic)?.topicId);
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
    this.#markDone();
    this.#assigning = undefined;
    this.#parts.commits.stopSchedule();
  }

  #letGo(deadlineMs: number): Promise<void> {
    const { cluster, positions, commits } = this.#parts;
    return letGo(cluster.runtime, deadlineMs, { positions, commits, membership: this.#membership });
  }

  /** Marks all returned records as processed, unless a `for await` loop is still processing one. */
  #markDone(): void {
    if (!this.#parts.loop.isInside) this.#parts.positions.markDone();
  }
}
