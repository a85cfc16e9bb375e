/**
 * A consumer's group subscription. It connects the member state machine, the heartbeat sender and the
 * rebalancer.
 */

import { uuidFrom, ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { Metadata } from '../../protocol/messages/metadata.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import { HeartbeatSender } from './heartbeat-sender.ts';
import { MemberStateMachine, type Subscription } from './member-state-machine.ts';
import { NewPartitions } from './new-partitions.ts';
import type { CommitIdentity } from './offset-committer.ts';
import type { ConsumerSettings, GroupMetadata, RebalanceListener } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { Rebalancer, type RebalancerParts } from './rebalancer.ts';

const MEMBER_ID_BYTES = 16;
/** Another process of the same deployment may be about to create a topic. */
const TOPIC_WAIT_MS = 10_000;
const NO_TOPICS: Subscription = { names: [] };

export class GroupSubscription {
  readonly member: MemberStateMachine;
  readonly #cluster: Cluster;
  readonly #groupId: string;
  readonly #instanceId: string | null;
  readonly #maxPollIntervalMs: number;
  readonly #heartbeats: HeartbeatSender;
  readonly #rebalancer: Rebalancer;
  readonly #newPartitions: NewPartitions;
  readonly #startsAtLatest: boolean;
  #subscription: Subscription = NO_TOPICS;
  /** The time (monotonic) at which the application started to read, or the member left. */
  #readingSinceMs: number | undefined;
  #topicCheckAtMs = Number.POSITIVE_INFINITY;

  constructor(
    parts: RebalancerParts,
    settings: ConsumerSettings & { readonly group: string },
    polledAtMs: () => number,
  ) {
    const { cluster, telemetry, onChange } = parts;
    const { group, groupInstanceId, rackId, assignor, from, reset, limits } = settings;
    this.#cluster = cluster;
    this.#groupId = group;
    this.#instanceId = groupInstanceId;
    this.#maxPollIntervalMs = limits.maxPollIntervalMs;
    this.member = new MemberStateMachine({
      groupId: group,
      memberId: uuidFrom(cluster.runtime.random.bytes(MEMBER_ID_BYTES)),
      instanceId: groupInstanceId,
      rackId,
      rebalanceTimeoutMs: limits.rebalanceTimeoutMs,
      sessionTimeoutMs: limits.sessionTimeoutMs,
      disconnectGrace: { requestedMs: limits.disconnectGraceMs, warnings: cluster.runtime.warnings },
      maxPollIntervalMs: limits.maxPollIntervalMs,
      serverAssignor: assignor,
    });
    this.#newPartitions = new NewPartitions(cluster);
    this.#startsAtLatest = from === 'latest' || (from === 'committed' && reset.strategy === 'latest');
    this.#rebalancer = new Rebalancer(parts, this.member, from, group, this.#newPartitions);
    const readAtMs = () =>
      Math.max(polledAtMs(), this.#readingSinceMs ?? this.#nowMs(), cluster.page.returnedAtMs);
    this.#heartbeats = new HeartbeatSender(cluster, settings, this.member, telemetry, readAtMs, () => {
      this.#checkTopics();
      onChange();
    });
  }

  /** The member id and epoch sent with offset commits, or undefined while the consumer is not a group member. */
  get identity(): CommitIdentity | undefined {
    const { memberId, epoch, membership } = this.member;
    return epoch < 0 ? undefined : { memberId, epoch, instanceId: this.#instanceId, membership };
  }

  /** The group id, member id and member epoch that `consumer.groupMetadata()` returns. */
  get metadata(): GroupMetadata | undefined {
    const { identity } = this;
    return identity && { groupId: this.#groupId, memberId: identity.memberId, memberEpoch: identity.epoch };
  }

  subscribe(subscription: Subscription, listener: RebalanceListener): void {
    const { names, pattern } = this.#subscription;
    const drops =
      names.some((name) => !subscription.names.includes(name)) ||
      (pattern && pattern !== subscription.pattern);
    if (drops && !this.#isReading)
      this.#cluster.warnOnce(
        "consumer: subscribe replaces the previous subscription; to read several topics, write subscribe(['orders', 'returns'])",
      );
    this.#rebalancer.listener = listener;
    if (this.#startsAtLatest) void this.#newPartitions.subscribe(subscription);
    this.#subscription = subscription;
    this.#scheduleTopicCheck();
    // A static member that joined without topics would give up the partitions that are reserved for it.
    if (this.#isReading || this.#instanceId !== null) this.#send(subscription);
    // Partitions would stall with a member that does not read yet, so it joins without topics.
    else this.#cluster.runtime.timers.soon(() => this.#isReading || this.#send(NO_TOPICS));
  }

  excludes(topic: string): boolean {
    return this.#subscription.pattern === undefined && !this.#subscription.names.includes(topic);
  }

  /** Notes that the application reads, which makes the member take partitions. */
  startReading(): void {
    if (this.#isReading) return;
    this.#readingSinceMs = this.#nowMs();
    if (this.#instanceId === null) this.#send(this.#subscription);
  }

  #send(subscription: Subscription): void {
    this.member.subscribe(subscription, this.#nowMs());
    this.#heartbeats.pump();
  }

  /** True if `reconcile` may have work to do. This is checked for every record, so it must be cheap. */
  get isPending(): boolean {
    return this.member.hasStep || this.#rebalancer.isPending;
  }

  /**
   * Executes all pending reconciliation steps and acknowledges each to the coordinator. Called on every poll.
   */
  async reconcile(): Promise<void> {
    const wasStalled = this.member.wake(this.#nowMs());
    await this.#rebalancer.reconcile(() => this.#heartbeats.pump());
    if (!wasStalled) return;
    this.#heartbeats.pump();
    const message = `the consumer left its group because it did not poll within ${this.#maxPollIntervalMs} ms`;
    throw new ClientError('MAX_POLL_INTERVAL_EXCEEDED', message, { retriable: true });
  }

  onClusterReset(isSwitch: boolean): void {
    this.#scheduleTopicCheck();
    this.#rebalancer.onClusterReset(isSwitch);
    this.member.onClusterReset(this.#nowMs(), isSwitch);
    this.#heartbeats.pump();
  }

  /** Leaves the group at once. The listener learns of the loss at the next read, after the page has returned. */
  onPageLeft(hasCommitted: boolean): void {
    this.#heartbeats.withdraw();
    this.#rebalancer.abandonAll(hasCommitted);
  }

  onPageReturned(): void {
    this.#heartbeats.pump();
  }

  /** Calls the rebalance listener's `onRevoked` before the consumer leaves the group. */
  async revokeAll(states: readonly PartitionState[]): Promise<void> {
    await this.#rebalancer.callOnRevoked(states);
  }

  /** Sends the leave request to the coordinator. */
  leave(deadlineMs: number): Promise<void> {
    this.#readingSinceMs = this.#nowMs();
    this.#newPartitions.unsubscribe();
    return this.#heartbeats.leave(deadlineMs);
  }

  get #isReading(): boolean {
    return this.#readingSinceMs !== undefined;
  }

  #nowMs(): number {
    return this.#cluster.runtime.realTime.clock.monotonicMs();
  }

  #scheduleTopicCheck(): void {
    this.#topicCheckAtMs = this.#cluster.runtime.clock.monotonicMs() + TOPIC_WAIT_MS;
  }

  /** The coordinator waits for a missing topic without an error, so a misspelt name would look like an idle topic. */
  #checkTopics(): void {
    const cluster = this.#cluster;
    if (cluster.runtime.clock.monotonicMs() < this.#topicCheckAtMs) return;
    const topics = this.#subscription.names.flatMap((name) =>
      cluster.metadata.topic(name) ? [] : { topicId: ZERO_UUID, name },
    );
    this.#topicCheckAtMs = Number.POSITIVE_INFINITY;
    if (topics.length === 0) return;
    cluster.sendHedged(Metadata, { topics, allowAutoTopicCreation: false }).then(
      (response) => {
        for (const { name, errorCode } of response.topics)
          if (errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION)
            cluster.warnOnce(
              `consumer: the group ${this.#groupId} waits for the topic ${name}, which does not exist`,
            );
      },
      // The heartbeats report an outage.
      () => {},
    );
  }
}
