/**
 * A member of a share group, on which both the share consumer and the queue worker are built. It decides when to
 * fetch from which leader.
 *
 * A fetch locks records, so the member cannot prefetch from every leader as a consumer does. It probes one leader
 * at a time without waiting, by priority and then round-robin. Only when all are drained does it long-poll them
 * all. Records that the application does not take soon are returned, so that an idle member can have them.
 */

import { uuidFrom } from '../../protocol/uuid.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { closedError } from '../errors.ts';
import { Alarm, atMostUntil, ChangeSignal } from '../waiting.ts';
import type { Delivery } from './delivery.ts';
import { DeliveryBuffer } from './delivery-buffer.ts';
import { Membership } from './membership.ts';
import { type FetchPlan, type SessionHost, ShareSession } from './session.ts';

interface MemberOptions {
  readonly groupId: string;
  /** The priority of each subscribed topic. Topics with a lower number are served first. */
  readonly topics: ReadonlyMap<string, number>;
  readonly renewsLocks: boolean;
  /** The time after which records that were not taken are returned, or earlier if their locks would expire. */
  readonly bufferedMsMax: number;
  /** Returns the number of records to fetch now. Call `wake` when it has grown. */
  demand(): number;
  onRecords(): void;
  onError(error: Error): void;
  /** Called when the leaders of the assigned partitions are known. */
  onAssigned?(): void;
  /** Called when records were returned because they waited too long. */
  onSurplus?(): void;
}

const BUFFERED_BYTES_MAX = 16 * 2 ** 20;
/** The time after which an unanswered probe no longer holds up fetches from other leaders. */
const PROBE_MS_MAX = 500;
const CLOSE_TIMEOUT_MS = 10_000;
const ALL_PRIORITIES = Number.POSITIVE_INFINITY;
/** A connection has at most 64 requests in flight, and long polls must leave room for acknowledgements. */
const MEMBERS_PER_CONNECTION = 16;
/** The numbers of each client's open members, which select their connections. */
const memberNumbers = new WeakMap<Cluster, Set<number>>();

export class ShareMember {
  readonly buffer = new DeliveryBuffer();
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
  /** The member holds at most one record that is suspected of crashing its holders. See `ShareFetch`. */
  #suspect: Delivery | undefined;
  /** The first fetch waits briefly for the metadata of all topics, since one may have a higher priority. */
  #startAtMs: number | undefined;
  #isAwake = false;
  #closing: Promise<void> | undefined;

  constructor(cluster: Cluster, options: MemberOptions) {
    this.#cluster = cluster;
    this.#options = options;
    const numbers = memberNumbers.get(cluster) ?? new Set();
    let number = 0;
    while (numbers.has(number)) number++;
    memberNumbers.set(cluster, numbers.add(number));
    this.#host = {
      cluster,
      groupId: options.groupId,
      memberId: uuidFrom(cluster.runtime.random.bytes(16)),
      channel: `shares ${Math.floor(number / MEMBERS_PER_CONNECTION)}`,
      renewsLocks: options.renewsLocks,
      wake: () => this.wake(),
      onError: (error) => {
        if (this.#closing === undefined) options.onError(error);
      },
    };
    this.#membership = new Membership(this.#host, [...options.topics.keys()], () => this.#route());
    this.#alarm = new Alarm(cluster.runtime.realTime, () => this.wake());
    this.#flushed = new ChangeSignal(cluster.runtime);
    this.#cleanUps = [
      () => numbers.delete(number),
      cluster.onUpdate(() => (cluster.closed ? void this.close() : this.#route())),
      cluster.onReset(() => {
        for (const session of this.#sessions.values())
          session.end(new Error('the cluster was restored or replaced'));
      }),
      cluster.events.on('disconnected', () => {
        for (const { locks } of this.#sessions.values()) locks.verify();
      }),
    ];
  }

  /** Joins the group. */
  start(): void {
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
  close(timeoutMs = CLOSE_TIMEOUT_MS): Promise<void> {
    this.#closing ??= this.#close(timeoutMs);
    return this.#closing;
  }

  async #close(timeoutMs: number): Promise<void> {
    const { runtime } = this.#cluster;
    const deadlineMs = runtime.clock.monotonicMs() + timeoutMs;
    const sessions = [...this.#sessions.values()];
    this.#alarm.clear();
    for (const cleanUp of this.#cleanUps) cleanUp();
    this.buffer.release();
    for (const { locks } of sessions) locks.flush();
    while (sessions.some(({ locks }) => !locks.isFlushed) && runtime.clock.monotonicMs() < deadlineMs)
      await this.#flushed.next(deadlineMs);
    const closed = Promise.all(sessions.map((session) => session.close(closedError('share group member'))));
    await atMostUntil(runtime, deadlineMs, closed);
    await atMostUntil(runtime, deadlineMs, this.#membership.leave());
  }

  /** Distributes the assigned partitions over the sessions of their leaders. */
  #route(): void {
    if (this.#closing !== undefined) return;
    const { metadata } = this.#cluster;
    for (const [nodeId, session] of this.#sessions) {
      session.partitions = [];
      for (const held of session.locks.partitions()) {
        if ((metadata.partitionById(held)?.leaderId ?? nodeId) === nodeId) continue;
        for (const delivery of held.deliveries.values())
          delivery.lose(new Error('the partition has a new leader'));
      }
    }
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
    if (hasUnknownTopics)
      this.#startAtMs ??= this.#cluster.runtime.realTime.clock.monotonicMs() + PROBE_MS_MAX;
    else if (this.#membership.assignment.length > 0) {
      this.#startAtMs = 0;
      this.#options.onAssigned?.();
    }
    this.wake();
  }

  #session(nodeId: number): ShareSession {
    const session = this.#sessions.get(nodeId) ?? new ShareSession(this.#host, nodeId);
    this.#sessions.set(nodeId, session);
    return session;
  }

  #step(): void {
    const nowMs = this.#cluster.runtime.realTime.clock.monotonicMs();
    if (nowMs >= this.buffer.releaseAtMs) {
      this.buffer.release();
      this.#options.onSurplus?.();
    }
    for (const { locks } of this.#sessions.values()) locks.flush();
    if (this.#closing !== undefined) {
      this.#flushed.notify();
      return;
    }
    if (this.#startAtMs !== undefined && nowMs < this.#startAtMs) {
      this.#alarm.set(Math.ceil(this.#startAtMs));
      return;
    }
    const sessions = [...this.#sessions.values()].filter(({ partitions }) => partitions.length > 0);
    const demand = this.buffer.bytes < BUFFERED_BYTES_MAX ? this.#options.demand() : 0;
    if (demand <= 0) this.#drained.clear();
    else if (sessions.every((session) => probeEndMs(session) <= nowMs)) this.#plan(sessions, demand, nowMs);
    const times = sessions.flatMap((session) => [session.pausedUntilMs, probeEndMs(session)]);
    const nextMs = Math.min(this.buffer.releaseAtMs, ...times.filter((ms) => ms > nowMs));
    this.#alarm.set(Math.ceil(nextMs));
  }

  #plan(sessions: readonly ShareSession[], recordsMax: number, nowMs: number): void {
    const idle = sessions.filter(
      (each) => !each.fetching && each.pausedUntilMs <= nowMs && !each.locks.isCongested,
    );
    const plan = { recordsMax, priorityMax: ALL_PRIORITIES, waits: false, includesSuspects: false };
    const suspecting = idle.find(({ hasSuspects }) => hasSuspects);
    if (suspecting !== undefined && !this.#mayHoldSuspect()) {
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

  #mayHoldSuspect(): boolean {
    if (this.#suspect !== undefined && this.#suspect.state !== 'settled') return true;
    return [...this.#sessions.values()].some(({ fetching }) => fetching?.includesSuspects);
  }

  async #fetch(session: ShareSession, plan: FetchPlan): Promise<void> {
    const { deliveries, isFull, suspect, rateLimitedMs } = await session.fetch(plan);
    if (this.#closing !== undefined) return;
    this.#suspect = suspect ?? this.#suspect;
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

/** Returns the time until which other fetches wait for this session's probe. */
const probeEndMs = ({ fetching, fetchedAtMs }: ShareSession): number =>
  fetching?.waits === false ? fetchedAtMs + PROBE_MS_MAX : Number.NEGATIVE_INFINITY;
