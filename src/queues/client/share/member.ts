/**
 * A member of a share group, on which both the share consumer and the queue worker are built. It decides when to
 * fetch from which leader.
 *
 * A fetch locks records, so the member cannot prefetch from every leader as a consumer does. It probes one leader
 * at a time without waiting, by priority and then round-robin. Only when all are drained does it long-poll them
 * all. Records that the application does not take soon are returned, so that an idle member can have them.
 */

import { warnUnconfirmed } from '../../../core/client/close-limit.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { ClientError, closedError } from '../../../core/client/errors.ts';
import { Alarm, atMostUntil, ChangeSignal } from '../../../core/client/waiting.ts';
import { uuidFrom } from '../../../core/protocol/bytes/uuid.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import { alignPause, idleBackoffFactor, memberNumbersOf } from './crowd.ts';
import { isSamePartition, type SharePartition } from './delivery.ts';
import { DeliveryBuffer } from './delivery-buffer.ts';
import { LEASE_RENEWAL_MS } from './locks.ts';
import { Membership } from './membership.ts';
import { type FetchPlan, type SessionHost, ShareSession } from './session.ts';
import { Suspects } from './suspects.ts';

interface MemberOptions {
  readonly groupId: string;
  /** The priority of each subscribed topic. Topics with a lower number are served first. */
  readonly topics: ReadonlyMap<string, number>;
  /** If true, the locks are also leases, as soon as the cluster supports them. */
  readonly renewsLocks: boolean;
  /** The time after which records that were not taken are returned, or earlier if their locks would expire. */
  readonly bufferedMsMax: number;
  /** Returns the number of records to fetch now. Call `wake` when it has grown. */
  demand(): number;
  onRecords(): void;
  onError(error: Error): void;
  /** Called when the leaders of the assigned partitions are known, and none of them rejects the member with a limit. */
  onAssigned?(): void;
  /** Called when records were returned because they waited too long. */
  onSurplus?(): void;
  /** Called after each heartbeat, with whether the group has claimable jobs that the member may run. */
  onMayClaim?(mayClaim: boolean): void;
  /** Called when the page is left, before the member gives up its records. */
  onPageLeft?(cause: Error): void;
}

const BUFFERED_BYTES_MAX = 16 * 2 ** 20;
/** The time after which an unanswered probe no longer holds up fetches from other leaders. */
const PROBE_MS_MAX = 500;
const CLOSE_TIMEOUT_MS = 10_000;
const ALL_PRIORITIES = Number.POSITIVE_INFINITY;
/** A connection has at most 64 requests in flight, and long polls must leave room for acknowledgements. */
const MEMBERS_PER_CONNECTION = 16;

export class ShareMember {
  readonly buffer = new DeliveryBuffer();
  /** The group's attempt limit as of the last fetch, or 0 if the cluster does not report it. */
  deliveryCountLimit = 0;
  readonly #cluster: Cluster;
  readonly #options: MemberOptions;
  readonly #host: SessionHost;
  readonly #membership: Membership;
  readonly #sessions = new Map<number, ShareSession>();
  /** For each leader, the priority up to which it has just run out of records. */
  readonly #drained = new Map<ShareSession, number>();
  /** For each priority, the leader that was probed last. */
  readonly #lastProbed = new Map<number, ShareSession>();
  readonly #alarm: Alarm;
  readonly #flushed: ChangeSignal;
  readonly #cleanUps: readonly (() => void)[];
  readonly #suspects: Suspects;
  /** The first fetch waits briefly for the metadata of all topics, since one may have a higher priority. */
  #startAtMs: number | undefined;
  #owesOnAssigned = false;
  #hasLeases = false;
  #isStarted = false;
  #isAwake = false;
  #isClosed = false;
  #closing: Promise<void> | undefined;

  constructor(cluster: Cluster, options: MemberOptions) {
    this.#cluster = cluster;
    this.#options = options;
    const topics = [...options.topics.keys()];
    const numbers = memberNumbersOf(cluster);
    let number = 0;
    while (numbers.has(number)) number++;
    numbers.add(number);
    this.#suspects = options.renewsLocks ? Suspects.of(cluster.runtime.realTime.timers) : new Suspects();
    this.#suspects.members.add(this);
    this.#host = {
      cluster,
      groupId: options.groupId,
      memberId: uuidFrom(cluster.runtime.random.bytes(16)),
      channel: `shares ${Math.floor(number / MEMBERS_PER_CONNECTION)}`,
      renewsLocks: options.renewsLocks,
      hasLeases: false,
      align: (pauseMs) => alignPause(cluster, number, pauseMs),
      backoffFactor: () =>
        [...this.#sessions.values()].every(({ locks }) => locks.isEmpty) ? idleBackoffFactor(cluster) : 1,
      hasOtherWork: () => this.#suspects.members.size > 1 || this.#leaders().length > 1,
      exceededLimit: () => this.#leaders().find((each) => each.exceededLimit)?.exceededLimit,
      onMetadataStale: () => {
        cluster.requestUpdate(topics);
        this.#membership.heartbeatSoon();
      },
      onMayClaim: (mayClaim) => options.onMayClaim?.(mayClaim),
      wake: () => this.wake(),
      onError: (error) => {
        if (this.#closing === undefined) options.onError(error);
      },
    };
    this.#membership = new Membership(this.#host, topics, () => this.#route());
    // On a busy node, hundreds of heartbeats on one connection time out, and its loss evicts all their members.
    if (number >= MEMBERS_PER_CONNECTION) this.#membership.channel = this.#host.channel;
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.wake());
    this.#flushed = new ChangeSignal(cluster.runtime);
    this.#cleanUps = [
      () => numbers.delete(number),
      () => this.#suspects.members.delete(this),
      cluster.onUpdate((updated) => {
        if (updated && !topics.some((topic) => updated.has(topic))) return;
        if (cluster.closed) void this.close();
        else this.#route();
        this.#flushed.notify();
      }),
      cluster.onReset(() => {
        for (const session of this.#sessions.values()) session.onClusterReset();
        this.#membership.heartbeatSoon();
        this.wake();
      }),
      cluster.page.onState((state) => {
        if (state === 'left' && this.#isStarted) this.#withdraw();
        if (state === 'returned' && this.#isStarted) this.#membership.rejoin();
      }),
      cluster.onDisconnected((channel) => {
        // Otherwise each of a client's many connections would cost two requests for each of its members.
        if (channel !== this.#membership.channel && channel !== this.#host.channel) return;
        for (const { locks } of this.#sessions.values()) locks.verify();
        if (this.#host.hasLeases) this.#membership.heartbeatSoon();
      }),
    ];
  }

  get memberId(): string {
    return this.#host.memberId;
  }

  get isFetchingSuspect(): boolean {
    return [...this.#sessions.values()].some(({ fetching }) => fetching?.includesSuspects);
  }

  /** Joins the group. */
  start(): void {
    this.#isStarted = true;
    this.#membership.heartbeat();
  }

  /** Sends acknowledgements and fetches in the next event loop iteration, which batches them. */
  wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.#cluster.runtime.timers.soon(() => {
      this.#isAwake = false;
      this.#step();
    });
  }

  /** Sends the queued acknowledgements, releases all other records, and leaves the group. */
  close(timeoutMs = CLOSE_TIMEOUT_MS, signal?: AbortSignal): Promise<void> {
    this.#closing ??= this.#close(timeoutMs, signal);
    return this.#closing;
  }

  async #close(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { runtime } = this.#cluster;
    const deadlineMs = runtime.clock.monotonicMs() + timeoutMs;
    this.buffer.release();
    this.#flush();
    const decided = [...this.#sessions.values()].flatMap(({ locks }) => locks.unconfirmed);
    const isFlushed = () => [...this.#sessions.values()].every(({ locks }) => locks.isFlushed);
    while (
      !isFlushed() &&
      !signal?.aborted &&
      !this.#cluster.closed &&
      runtime.clock.monotonicMs() < deadlineMs
    )
      await this.#flushed.next(deadlineMs, signal);
    const { groupId: group } = this.#host;
    if (!isFlushed() || decided.some(({ error }) => error))
      warnUnconfirmed(
        this.#cluster,
        { group },
        `the last acknowledgements of ${group}; those jobs or records may be delivered again`,
      );
    this.#isClosed = true;
    this.#alarm.clear();
    for (const cleanUp of this.#cleanUps) cleanUp();
    const cause = closedError('share group member');
    const closed = Promise.all([...this.#sessions.values()].map((session) => session.close(cause)));
    this.#suspects.update();
    await atMostUntil(runtime, deadlineMs, closed, signal);
    await atMostUntil(runtime, deadlineMs, this.#membership.leave(), signal);
  }

  /** Does what `close` does without waiting for any response. The next assignment opens new sessions. */
  #withdraw(): void {
    const cause = new ClientError('ABORTED', 'the page was left or frozen');
    this.#options.onPageLeft?.(cause);
    this.buffer.release();
    for (const session of this.#sessions.values()) {
      session.locks.flush(true);
      void session.close(cause);
    }
    for (const map of [this.#sessions, this.#drained, this.#lastProbed]) map.clear();
    this.#membership.withdraw();
  }

  /** Distributes the assigned partitions and the leases over the sessions of their leaders. */
  #route(): void {
    if (this.#isClosed || this.#cluster.page.isLeft) return;
    const { metadata } = this.#cluster;
    const { hasLeases } = this.#host;
    const before = new Map<ShareSession, readonly SharePartition[]>();
    for (const [nodeId, session] of [...this.#sessions]) {
      if (hasLeases === this.#hasLeases) before.set(session, session.partitions);
      session.partitions = [];
      for (const held of [...session.locks.partitions()]) {
        const topic = held.isUnbound ? metadata.topic(held.topic) : metadata.topicById(held.topicId);
        const leaderId = topic?.partitions[held.partition]?.leaderId ?? nodeId;
        if (!topic || (leaderId === nodeId && !held.isUnbound)) continue;
        held.isUnbound = false;
        if (hasLeases) {
          session.locks.handOver(held, this.#session(leaderId).locks, topic.topicId);
          this.#session(leaderId).reportAtMs = 0;
        } else
          for (const delivery of held.deliveries.values())
            delivery.lose(new Error('the partition has a new leader'));
      }
    }
    this.#hasLeases = hasLeases;
    let hasUnknownTopics = false;
    for (const { topicId, partitions } of this.#membership.assignment) {
      const topic = metadata.topicById(topicId);
      if (topic === undefined) {
        hasUnknownTopics = true;
        this.#cluster.addInterestById(topicId);
        continue;
      }
      this.#cluster.addInterest(topic.name);
      const priority = this.#options.topics.get(topic.name) ?? 0;
      for (const partition of partitions) {
        const leaderId = topic.partitions[partition]?.leaderId;
        if (leaderId === undefined) this.#cluster.requestUpdate();
        else this.#session(leaderId).partitions.push({ topic: topic.name, topicId, partition, priority });
      }
    }
    for (const session of this.#sessions.values()) {
      const isKnown = (each: SharePartition) =>
        before.get(session)?.some((old) => isSamePartition(old, each));
      if (!session.partitions.every(isKnown)) session.reportAtMs = 0;
    }
    if (hasUnknownTopics)
      this.#startAtMs ??= this.#cluster.runtime.realTime.clock.monotonicMs() + PROBE_MS_MAX;
    else if (this.#membership.assignment.length > 0) {
      this.#startAtMs = 0;
      this.#owesOnAssigned = true;
    }
    this.wake();
  }

  #session(nodeId: number): ShareSession {
    const session = this.#sessions.get(nodeId) ?? new ShareSession(this.#host, nodeId);
    this.#sessions.set(nodeId, session);
    return session;
  }

  #leaders(): ShareSession[] {
    return [...this.#sessions.values()].filter(({ partitions }) => partitions.length > 0);
  }

  #step(): void {
    const nowMs = this.#cluster.runtime.realTime.clock.monotonicMs();
    if (nowMs >= this.buffer.releaseAtMs) {
      this.buffer.release();
      this.#options.onSurplus?.();
    }
    this.#suspects.update();
    if (this.#isClosed) return;
    let reportAtMs = Number.POSITIVE_INFINITY;
    for (const session of this.#sessions.values()) {
      if (this.#hasLeases && nowMs >= session.reportAtMs) void session.report();
      if (this.#hasLeases) reportAtMs = Math.min(reportAtMs, session.reportAtMs);
      if (session.locks.isCongested) session.locks.flush();
    }
    const startAtMs = this.#closing === undefined ? (this.#startAtMs ?? 0) : Number.POSITIVE_INFINITY;
    if (nowMs < startAtMs) {
      this.#flush();
      this.#alarm.set(Math.ceil(Math.min(startAtMs, reportAtMs)));
      this.#flushed.notify();
      return;
    }
    const sessions = this.#leaders();
    // Without leases, only a fetch opens a session, and a paused member sends none.
    if (
      this.#owesOnAssigned &&
      (!this.#hasLeases || sessions.every((each) => each.hasOutcome && !each.exceededLimit))
    ) {
      this.#owesOnAssigned = false;
      this.#options.onAssigned?.();
    }
    const mayFetch = this.buffer.bytes < BUFFERED_BYTES_MAX && !this.#suspects.isIsolated;
    const demand = mayFetch ? this.#options.demand() : 0;
    if (demand <= 0) this.#drained.clear();
    else if (sessions.every((session) => probeEndMs(session) <= nowMs)) this.#plan(sessions, demand, nowMs);
    this.#flush();
    const times = sessions.flatMap((session) => [session.pausedUntilMs, probeEndMs(session)]);
    // A new leader waits for every member, so one that does not fetch must also notice it.
    for (const session of this.#hasLeases && demand <= 0 ? sessions : []) {
      if (session.fetching || !session.isOpen) continue;
      if (nowMs >= session.sentAtMs + LEASE_RENEWAL_MS) session.locks.verify();
      times.push(session.sentAtMs + LEASE_RENEWAL_MS);
    }
    const nextMs = Math.min(this.buffer.releaseAtMs, reportAtMs, ...times.filter((ms) => ms > nowMs));
    this.#alarm.set(Math.ceil(nextMs));
  }

  /** Sends the acknowledgements that no fetch has carried. */
  #flush(): void {
    for (const { locks } of this.#sessions.values()) locks.flush();
  }

  #plan(sessions: readonly ShareSession[], recordsMax: number, nowMs: number): void {
    const idle = sessions.filter(
      (each) => each.isOpen && !each.fetching && each.pausedUntilMs <= nowMs && !each.locks.isCongested,
    );
    const plan = { recordsMax, priorityMax: ALL_PRIORITIES, waits: false, includesSuspects: false };
    const suspecting = idle.find(({ hasSuspects }) => hasSuspects);
    if (suspecting !== undefined && this.#suspects.hasRoom) {
      void this.#fetch(suspecting, { ...plan, includesSuspects: true });
      return;
    }
    // A single leader applies the priorities itself.
    const priorities = sessions.length > 1 ? [...new Set(this.#options.topics.values())].sort() : [];
    for (const priorityMax of priorities) {
      const start = sessions.indexOf(this.#lastProbed.get(priorityMax) as ShareSession) + 1;
      const next = [...sessions.slice(start), ...sessions.slice(0, start)].find(
        (each) =>
          idle.includes(each) &&
          (this.#drained.get(each) ?? -1) < priorityMax &&
          each.partitions.some(({ priority }) => priority === priorityMax),
      );
      if (next === undefined) continue;
      this.#lastProbed.set(priorityMax, next);
      void this.#fetch(next, { ...plan, priorityMax });
      return;
    }
    for (const session of idle) void this.#fetch(session, { ...plan, waits: true });
  }

  async #fetch(session: ShareSession, plan: FetchPlan): Promise<void> {
    const { deliveries, isFull, suspect, isIsolated, rateLimitedMs } = await session.fetch(plan);
    if (this.#closing !== undefined) return;
    // A session whose first fetch has failed does not know the limit.
    this.deliveryCountLimit = session.deliveryCountLimit || this.deliveryCountLimit;
    // A long poll can return after the isolation has begun.
    if (this.#suspects.isIsolated)
      for (const delivery of deliveries.splice(0)) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
    else if (suspect !== undefined) this.#suspects.hold(suspect, isIsolated);
    const nowMs = this.#cluster.runtime.realTime.clock.monotonicMs();
    // Long polls on several leaders would compete for the next interval's permits regardless of priority.
    if (rateLimitedMs > 0 && this.#sessions.size > 1)
      for (const each of this.#sessions.values())
        each.pausedUntilMs = Math.max(each.pausedUntilMs, nowMs + rateLimitedMs);
    if (isFull || rateLimitedMs > 0) this.#drained.clear();
    else this.#drained.set(session, plan.priorityMax);
    this.wake();
    const [first] = deliveries;
    if (first === undefined) return;
    this.buffer.add(
      deliveries,
      nowMs + Math.min(this.#options.bufferedMsMax, (first.expiresAtMs - nowMs) / 2),
    );
    this.#options.onRecords();
  }
}

/** Returns the time until which other fetches wait for this session's probe or report. */
const probeEndMs = ({ fetching, fetchedAtMs, isOpen }: ShareSession): number =>
  fetching?.waits === false || !isOpen ? fetchedAtMs + PROBE_MS_MAX : Number.NEGATIVE_INFINITY;
