/**
 * The record locks that a member holds on one leader: their renewal, expiry and batched acknowledgement.
 *
 * Without leases, a lock ends with its connection or leader. With leases, it ends only when it expires or the leader
 * has given the record to another member. After any other failure, the session reports its locks again, and the
 * acknowledgements are repeated.
 *
 * With leases, a fetch can *carry* acceptances. A later response confirms them, so the next job waits for no write.
 */

import type { Time } from '../../../core/client/cluster/rpc.ts';
import { isRetriable, isTokenUnavailable } from '../../../core/client/errors.ts';
import { addTo } from '../../../core/client/grouping.ts';
import type { OpenTransaction } from '../../../core/client/producer/transactional-producer.ts';
import { Alarm } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  ACKNOWLEDGE_TYPE,
  LEASE_GRACE_MS,
  type ShareAcknowledgeRequest,
  type ShareAcknowledgeResponse,
} from '../../protocol/messages/share-acknowledge.ts';
import type { ShareFetchResponse } from '../../protocol/messages/share-fetch.ts';
import { type Delivery, type HeldPartition, isSamePartition, type SharePartition } from './delivery.ts';
import { addFailures, type Failures, NotHeldError, topicsFor } from './lock-requests.ts';

export type Acknowledgements = Omit<ShareAcknowledgeRequest, 'groupId' | 'memberId' | 'shareSessionEpoch'>;

interface LocksHost {
  readonly realTime: Time;
  readonly renewsLocks: boolean;
  hasLeases(): boolean;
  /** False while the locks must be reported before any other request. */
  isOpen(): boolean;
  isFetching(): boolean;
  /** Returns the assigned partitions that this node leads. */
  assigned(): readonly SharePartition[];
  send(request: Acknowledgements): Promise<ShareAcknowledgeResponse>;
  /** Called when a partition failed in a way that a later report can repair. */
  onInterrupted(error: Error): void;
  /** Schedules a call of `flush`. */
  wake(): void;
}

/** The acceptances that one fetch carries. */
export interface Carried {
  readonly number: number;
  readonly deliveries: readonly Delivery[];
  /** True once a request has asked for the confirmation. */
  isAwaited: boolean;
}

/** An acknowledgement takes a replicated write, so several requests overlap. */
const REQUESTS_IN_FLIGHT_MAX = 4;
/** Keeps a request small even if every record has its own error text. */
const RECORDS_PER_REQUEST_MAX = 2_000;
/** A lease is renewed at least this often, so that its member finds a new leader within the grace period. */
export const LEASE_RENEWAL_MS = LEASE_GRACE_MS / 3;
/** A transaction waits this long for a connection or a leader, which is its default timeout. */
const TRANSACTION_WAIT_MS = 10_000;
const TRANSACTION_RETRY_MS = 50;

/** The errors after which a session must be opened again. A request that merely times out does not end it. */
export const SESSION_ERRORS: readonly ErrorName[] = [
  'NETWORK_EXCEPTION',
  'BROKER_NOT_AVAILABLE',
  'SHARE_SESSION_NOT_FOUND',
  'INVALID_SHARE_SESSION_EPOCH',
];

const keyOf = ({ topicId, partition }: SharePartition) => `${topicId} ${partition}`;

export class Locks {
  readonly #host: LocksHost;
  readonly #partitions = new Map<string, HeldPartition>();
  #queued: Delivery[] = [];
  /** The calls of `confirm` in the current microtask, which share one request per transaction. */
  readonly #confirming = new Map<
    OpenTransaction | undefined,
    { deliveries: Set<Delivery>; failures: Promise<Failures> }
  >();
  /** The acknowledgement requests whose responses are awaited. */
  readonly #requests = new Set<object>();
  /** The unconfirmed acceptances that fetches have carried, oldest first. */
  #carried: Carried[] = [];
  #carriedNumber = 0;
  /** True if the leader has shown since the last report that it confirms what a fetch carries. */
  #mayCarry = false;
  readonly #alarm: Alarm;
  #checkAtMs = Number.POSITIVE_INFINITY;
  #durationMs = 0;
  #renewals = 0;

  constructor(host: LocksHost) {
    this.#host = host;
    this.#alarm = new Alarm(host.realTime, () => this.#check());
  }

  get hasLeases(): boolean {
    return this.#host.hasLeases();
  }

  /** True if no acknowledgement is waiting to be sent or confirmed. */
  get isFlushed(): boolean {
    const isOpen = ({ state, request }: Delivery) => state === 'queued' || (state === 'sent' && request);
    return this.#requests.size === 0 && !this.#all().some(isOpen);
  }

  /** The deliveries whose outcome the application has decided, and the leader has not confirmed. */
  get unconfirmed(): Delivery[] {
    return this.#all().filter(
      ({ state, type }) => (state === 'queued' || state === 'sent') && type !== ACKNOWLEDGE_TYPE.unprocessed,
    );
  }

  /** True if the member holds no record here. */
  get isEmpty(): boolean {
    for (const { deliveries } of this.#partitions.values()) if (deliveries.size > 0) return false;
    return true;
  }

  /** True if acknowledgements pile up, in which case more records would only add to the redeliveries. */
  get isCongested(): boolean {
    return this.#queued.length >= RECORDS_PER_REQUEST_MAX;
  }

  partitions(): Iterable<HeldPartition> {
    return this.#partitions.values();
  }

  partition(assigned: SharePartition): HeldPartition {
    const key = keyOf(assigned);
    const held = this.#partitions.get(key) ?? { ...assigned, deliveries: new Map(), locks: this };
    this.#partitions.set(key, held);
    return held;
  }

  /** Starts to watch the locks that a fetch has acquired. */
  watch(durationMs: number): void {
    this.#durationMs = durationMs;
    this.#checkBy(this.#nowMs() + this.#renewalMs / 2);
  }

  /**
   * Moves the leases of a partition to its new leader, whose session must then report them. In a standby that has
   * taken over, the topic has another id.
   */
  handOver(held: HeldPartition, to: Locks, topicId = held.topicId): void {
    this.#partitions.delete(keyOf(held));
    held.topicId = topicId;
    this.#queued = this.#queued.filter(({ source }) => source !== held);
    for (const delivery of held.deliveries.values()) this.#interrupt(delivery);
    held.locks = to;
    to.#partitions.set(keyOf(held), held);
    to.watch(this.#durationMs);
  }

  /** No other member can have acquired a leased record within the grace period after its last renewal. */
  isExclusive({ expiresAtMs }: Delivery, nowMs: number): boolean {
    return nowMs < expiresAtMs - Math.max(0, this.#durationMs - LEASE_GRACE_MS);
  }

  acknowledge(delivery: Delivery): void {
    if (this.#queued.push(delivery) === 1) this.#host.wake();
  }

  /** Sends the queued acknowledgements. The last flush of a session cannot wait for responses to earlier requests. */
  flush(isLast = false): void {
    if (!this.#host.isOpen()) return;
    while (
      this.#queued.length > 0 &&
      (isLast || (this.#requests.size < REQUESTS_IN_FLIGHT_MAX && !this.#mayWait))
    )
      void this.#sendQueued(this.#queued.splice(0, RECORDS_PER_REQUEST_MAX));
    if (this.#carried.at(-1)?.isAwaited === false && !this.#host.isFetching()) void this.#awaitCarried();
  }

  /** Takes the queued acknowledgements for a fetch of these partitions. If it cannot carry all, they are sent first. */
  carry(partitions: readonly SharePartition[]): Carried | undefined {
    const deliveries = this.#queued;
    if (deliveries.length === 0) return undefined;
    const nowMs = this.#nowMs();
    const count = this.#carried.reduce((sum, each) => sum + each.deliveries.length, deliveries.length);
    // Only an acknowledgement that is almost certain to succeed is carried, because a failure costs a report.
    const isPlain = (delivery: Delivery) =>
      delivery.type === ACKNOWLEDGE_TYPE.accept &&
      delivery.state === 'queued' &&
      !delivery.isRepeated &&
      this.isExclusive(delivery, nowMs) &&
      partitions.some((each) => isSamePartition(each, delivery.source));
    if (!(this.#mayCarry && this.hasLeases && count < RECORDS_PER_REQUEST_MAX && deliveries.every(isPlain))) {
      this.flush();
      return undefined;
    }
    const carried = { number: ++this.#carriedNumber, deliveries, isAwaited: false };
    markSent(deliveries, carried);
    this.#queued = [];
    this.#carried.push(carried);
    return carried;
  }

  /** Applies the response to a fetch, and to what it has `carried`. */
  onFetched({ confirmedNumber = -1, responses }: ShareFetchResponse, carried: Carried | undefined): void {
    this.#mayCarry = confirmedNumber >= 0;
    if (this.#carried.length === 0) return;
    // Authorization can reject a part of the request. ShareAcknowledge then gives each record its own result.
    const isRejected = responses.some(({ partitions }) =>
      partitions.some(({ acknowledgeErrorCode }) => acknowledgeErrorCode !== ERROR_CODE.NONE),
    );
    for (const delivery of (isRejected && carried?.deliveries) || []) {
      if (delivery.request !== carried) continue;
      this.#interrupt(delivery);
      this.#queued.push(delivery);
    }
    this.#concludeCarried(confirmedNumber);
  }

  /**
   * Renews all locks with a report, and queues the acknowledgements whose outcome is unknown. Responses to earlier
   * requests no longer count, because the report may restore a lock that one of them has released.
   */
  async report(): Promise<void> {
    this.#requests.clear();
    this.#carried = [];
    this.#mayCarry = false;
    for (const delivery of this.#all()) {
      this.#interrupt(delivery);
      // The report returns the records that it does not list.
      if (delivery.state === 'queued' && delivery.type === ACKNOWLEDGE_TYPE.unprocessed) delivery.settle();
    }
    const listed = this.#all().filter(({ isPrepared }) => !isPrepared);
    this.#queued = listed.filter(({ state }) => state === 'queued');
    await this.#renew(listed, true);
  }

  async confirm(delivery: Delivery, transaction?: OpenTransaction): Promise<void> {
    const deadlineMs = this.#nowMs() + TRANSACTION_WAIT_MS;
    let error = await this.#confirm(delivery, transaction);
    while (transaction && error && this.#canRepair(error) && isCurrent(delivery)) {
      if (this.#nowMs() >= Math.min(deadlineMs, delivery.expiresAtMs)) break;
      await sleep(this.#host.realTime.timers, TRANSACTION_RETRY_MS);
      error = await (delivery.source.locks as Locks).#confirm(delivery, transaction);
    }
    if (error === undefined) return;
    if (transaction !== undefined && (!isCurrent(delivery) || this.#meansLost(error))) delivery.settle(error);
    throw delivery.error ?? error;
  }

  /** Renews all locks now, to find out whether they and their session still exist. */
  verify(): void {
    if (this.#host.renewsLocks && this.#host.isOpen()) void this.#renew(this.#unsent());
  }

  loseAll(cause: Error): void {
    for (const delivery of this.#unsent()) delivery.lose(cause);
    for (const carried of this.#carried.splice(0))
      for (const delivery of carried.deliveries) if (delivery.request === carried) delivery.settle(cause);
    this.#mayCarry = false;
    for (const { deliveries } of this.#partitions.values()) deliveries.clear();
    this.#checkAtMs = Number.POSITIVE_INFINITY;
    this.#alarm.clear();
  }

  /** A lock is renewed at this age, and checked twice as often, so at least four checks can try before it expires. */
  get #renewalMs(): number {
    return Math.min(this.#durationMs / 3, this.hasLeases ? LEASE_RENEWAL_MS : Number.POSITIVE_INFINITY);
  }

  /** True if the queued acknowledgements can wait for an unconfirmed one, and then share a request or a fetch. */
  get #mayWait(): boolean {
    const isUnconfirmed = this.#requests.size + this.#carried.length > 0;
    return isUnconfirmed && !this.isCongested && this.#queued.every(({ isRecorded }) => isRecorded);
  }

  #nowMs(): number {
    return this.#host.realTime.clock.monotonicMs();
  }

  #unsent(): Delivery[] {
    return this.#all().filter(({ state }) => state !== 'sent');
  }

  #all(): Delivery[] {
    return [...this.#partitions.values()].flatMap(({ deliveries }) => [...deliveries.values()]);
  }

  /** Stops waiting for the response to a delivery's acknowledgement. The next report queues it again. */
  #interrupt(delivery: Delivery): void {
    if (delivery.state !== 'sent' || delivery.request === undefined) return;
    delivery.request = undefined;
    delivery.state = 'queued';
    delivery.isRepeated = true;
  }

  #checkBy(atMs: number): void {
    this.#checkAtMs = Math.min(this.#checkAtMs, atMs);
    this.#alarm.set(this.#checkAtMs);
  }

  #check(): void {
    const nowMs = this.#nowMs();
    this.#checkAtMs = Number.POSITIVE_INFINITY;
    let nextMs = nowMs + this.#renewalMs / 2;
    const all = this.#all();
    const due: Delivery[] = [];
    for (const delivery of all) {
      delivery.expire(nowMs);
      if (delivery.state === 'settled') this.#host.wake();
      if (delivery.state === 'sent' || delivery.state === 'settled') continue;
      nextMs = Math.min(nextMs, delivery.expiresAtMs);
      if (delivery.expiresAtMs - nowMs <= this.#durationMs - this.#renewalMs) due.push(delivery);
    }
    const mayRenew = this.#host.renewsLocks && this.#host.isOpen() && this.#renewals < REQUESTS_IN_FLIGHT_MAX;
    if (mayRenew && due.length > 0) void this.#renew(due);
    if (all.length > 0) this.#checkBy(Math.max(nextMs, nowMs + 1));
  }

  async #confirm(delivery: Delivery, transaction: OpenTransaction | undefined): Promise<Error | undefined> {
    if (!this.#host.isOpen()) return new KafkaError('BROKER_NOT_AVAILABLE', 'the leader is not connected');
    let batch = this.#confirming.get(transaction);
    if (batch === undefined) {
      const deliveries = new Set<Delivery>();
      const failures = Promise.resolve().then(() => {
        this.#confirming.delete(transaction);
        return transaction ? this.#exchange([...deliveries], transaction) : this.#renew([...deliveries]);
      });
      batch = { deliveries, failures };
      this.#confirming.set(transaction, batch);
    }
    batch.deliveries.add(delivery);
    return (await batch.failures).get(delivery);
  }

  async #renew(deliveries: readonly Delivery[], isReport = false): Promise<Failures> {
    const sentAtMs = this.#nowMs();
    this.#renewals++;
    const failures = await this.#exchange(deliveries, { isRenewAck: true, isReport });
    this.#renewals--;
    for (const delivery of deliveries) {
      const error = failures.get(delivery);
      // A former leader's response says nothing about the lease.
      if (delivery.source.locks !== this) continue;
      if (error === undefined) {
        delivery.expiresAtMs = sentAtMs + this.#durationMs;
        // The group's lock duration may have been shortened.
        if (delivery.state === 'held') this.#checkBy(sentAtMs + this.#renewalMs);
      } else if (this.#meansLost(error) && !delivery.isRepeated) {
        delivery.lose(error);
        this.#host.wake();
      }
    }
    return failures;
  }

  async #sendQueued(queued: readonly Delivery[]): Promise<void> {
    const nowMs = this.#nowMs();
    // After an expiry, the acknowledgement could apply to a later delivery of the record to this member.
    for (const delivery of queued) delivery.expire(nowMs);
    const deliveries = queued.filter(({ state }) => state === 'queued');
    const request = {};
    markSent(deliveries, request);
    this.#requests.add(request);
    const failures = await this.#exchange(deliveries, {});
    this.#requests.delete(request);
    for (const delivery of deliveries)
      if (delivery.request === request)
        this.#conclude(delivery, failures.size > 0 ? failures.get(delivery) : undefined);
    this.#host.wake();
  }

  /** Asks for the confirmations that no fetch is going to bring. */
  async #awaitCarried(): Promise<void> {
    const newest = this.#carried.at(-1) as Carried;
    newest.isAwaited = true;
    try {
      const { wantsReport } = await this.#host.send({ topics: [], confirmsFetches: true });
      if (!wantsReport) this.#concludeCarried(newest.number);
    } catch (error) {
      this.#concludeCarried(newest.number, asError(error));
    }
  }

  #concludeCarried(number: number, error?: Error): void {
    for (let first = this.#carried[0]; first && first.number <= number; first = this.#carried[0]) {
      this.#carried.shift();
      for (const delivery of first.deliveries)
        if (delivery.request === first) this.#conclude(delivery, error);
    }
    this.#host.wake();
  }

  #conclude(delivery: Delivery, error: Error | undefined): void {
    if (error === undefined || this.#wasApplied(delivery, error)) delivery.settle();
    else if (this.#canRepair(error) && isCurrent(delivery)) this.#interrupt(delivery);
    else delivery.settle(error);
  }

  /** True if the record's outcome comes from this member's earlier request. */
  #wasApplied(delivery: Delivery, error: Error): boolean {
    const isDecided = delivery.isRepeated && error instanceof NotHeldError && error.isDecided;
    return isDecided && this.isExclusive(delivery, this.#nowMs());
  }

  #canRepair(error: Error): boolean {
    const isSessionError = error instanceof KafkaError && SESSION_ERRORS.includes(error.code);
    return this.hasLeases && (isSessionError || isRetriable(error) || isTokenUnavailable(error));
  }

  #meansLost(error: Error): boolean {
    if (!(error instanceof KafkaError)) return false;
    return (
      error.code === 'INVALID_RECORD_STATE' || (error.code === 'NOT_LEADER_OR_FOLLOWER' && !this.hasLeases)
    );
  }

  /** Sends one ShareAcknowledge request. Never rejects. */
  async #exchange(
    deliveries: readonly Delivery[],
    fields: Omit<Acknowledgements, 'topics'>,
  ): Promise<Failures> {
    const failures: Failures = new Map();
    const { hasLeases } = this;
    const isRenewal = fields.isRenewAck === true;
    const bySource = new Map<HeldPartition, Delivery[]>();
    // Listing all partitions lets each of them ask for a report.
    if (hasLeases && isRenewal)
      for (const each of this.#host.assigned()) bySource.set(this.partition(each), []);
    for (const delivery of deliveries) addTo(bySource, delivery.source, delivery);
    if (bySource.size === 0 && !fields.isReport) return failures;
    try {
      const response = await this.#host.send({
        ...fields,
        topics: topicsFor(bySource, isRenewal, hasLeases),
      });
      this.#durationMs = response.acquisitionLockTimeoutMs || this.#durationMs;
      for (const [source, ofPartition] of bySource) {
        const error = addFailures(failures, response, source, ofPartition);
        if (error !== undefined && this.#canRepair(error)) this.#host.onInterrupted(error);
      }
    } catch (error) {
      for (const delivery of deliveries) failures.set(delivery, asError(error));
    }
    return failures;
  }
}

function markSent(deliveries: readonly Delivery[], request: object): void {
  for (const delivery of deliveries) {
    delivery.state = 'sent';
    delivery.request = request;
  }
}

/** False if the delivery has ended, or the record was delivered to this member again. */
const isCurrent = (delivery: Delivery): boolean =>
  delivery.source.deliveries.get(delivery.record.offset) === delivery;
