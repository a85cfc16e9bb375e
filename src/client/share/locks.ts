/** The record locks that a member holds on one leader: their renewal, expiry and batched acknowledgement. */

import { asError } from '../../platform/as-error.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import {
  ACKNOWLEDGE_TYPE,
  ACKNOWLEDGEMENT_ERROR_CHARS_MAX,
  type ShareAcknowledgeRequest,
  type ShareAcknowledgeResponse,
} from '../../protocol/messages/share-acknowledge.ts';
import type { Time } from '../cluster/rpc.ts';
import { addTo, topicsOf } from '../grouping.ts';
import type { OpenTransaction } from '../producer/transactional-producer.ts';
import { Alarm } from '../waiting.ts';
import type { Delivery, HeldPartition, SharePartition } from './delivery.ts';

export type Acknowledgements = Omit<ShareAcknowledgeRequest, 'groupId' | 'memberId' | 'shareSessionEpoch'>;

interface LocksHost {
  readonly realTime: Time;
  readonly renewsLocks: boolean;
  send(request: Acknowledgements): Promise<ShareAcknowledgeResponse>;
  /** Schedules a call of `flush`. */
  wake(): void;
}

/** The deliveries of a request for which it failed. */
type Failures = Map<Delivery, Error>;

/** An acknowledgement takes a replicated write, so several requests overlap. */
const REQUESTS_IN_FLIGHT_MAX = 4;
/** Keeps a request small even if every record has its own error text. */
const RECORDS_PER_REQUEST_MAX = 2_000;
/** A lock is renewed after a third of its duration, so four checks can try before it expires. */
const CHECKS_PER_LOCK = 6;

export class Locks {
  readonly #host: LocksHost;
  readonly #partitions = new Map<string, HeldPartition>();
  readonly #queued: Delivery[] = [];
  /** The calls of `confirm` in the current microtask, which share one request per transaction. */
  readonly #confirming = new Map<
    OpenTransaction | undefined,
    { deliveries: Set<Delivery>; failures: Promise<Failures> }
  >();
  readonly #alarm: Alarm;
  #checkAtMs = Number.POSITIVE_INFINITY;
  #durationMs = 0;
  #requestsInFlight = 0;

  constructor(host: LocksHost) {
    this.#host = host;
    this.#alarm = new Alarm(host.realTime, () => this.#check());
  }

  /** True if no acknowledgement is waiting to be sent or confirmed. */
  get isFlushed(): boolean {
    return this.#requestsInFlight === 0 && this.#queued.length === 0;
  }

  /** True if acknowledgements pile up, in which case more records would only add to the redeliveries. */
  get isCongested(): boolean {
    return this.#queued.length >= RECORDS_PER_REQUEST_MAX;
  }

  partitions(): Iterable<HeldPartition> {
    return this.#partitions.values();
  }

  partition(assigned: SharePartition): HeldPartition {
    const key = `${assigned.topicId} ${assigned.partition}`;
    const held = this.#partitions.get(key) ?? { ...assigned, deliveries: new Map(), locks: this };
    this.#partitions.set(key, held);
    return held;
  }

  /** Starts to watch the locks that a fetch has acquired. */
  watch(durationMs: number): void {
    this.#durationMs = durationMs;
    this.#checkBy(this.#host.realTime.clock.monotonicMs() + durationMs / CHECKS_PER_LOCK);
  }

  acknowledge(delivery: Delivery): void {
    if (this.#queued.push(delivery) === 1) this.#host.wake();
  }

  flush(): void {
    while (this.#queued.length > 0 && this.#requestsInFlight < REQUESTS_IN_FLIGHT_MAX)
      void this.#sendQueued(this.#queued.splice(0, RECORDS_PER_REQUEST_MAX));
  }

  async confirm(delivery: Delivery, transaction?: OpenTransaction): Promise<void> {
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
    const error = (await batch.failures).get(delivery);
    if (error === undefined) return;
    const isReplaced = delivery.source.deliveries.get(delivery.record.offset) !== delivery;
    if (transaction !== undefined && (isReplaced || meansLost(error))) delivery.settle(error);
    throw delivery.error ?? error;
  }

  /** Renews all locks now, to find out whether they still exist. */
  verify(): void {
    if (this.#host.renewsLocks) void this.#renew(this.#unsent());
  }

  loseAll(cause: Error): void {
    for (const delivery of this.#unsent()) delivery.lose(cause);
    for (const { deliveries } of this.#partitions.values()) deliveries.clear();
    this.#checkAtMs = Number.POSITIVE_INFINITY;
    this.#alarm.clear();
  }

  #unsent(): Delivery[] {
    return this.#all().filter(({ state }) => state !== 'sent');
  }

  #all(): Delivery[] {
    return [...this.#partitions.values()].flatMap(({ deliveries }) => [...deliveries.values()]);
  }

  #checkBy(atMs: number): void {
    this.#checkAtMs = Math.min(this.#checkAtMs, atMs);
    this.#alarm.set(this.#checkAtMs);
  }

  #check(): void {
    const nowMs = this.#host.realTime.clock.monotonicMs();
    this.#checkAtMs = Number.POSITIVE_INFINITY;
    let nextMs = nowMs + this.#durationMs / CHECKS_PER_LOCK;
    const all = this.#all();
    const due: Delivery[] = [];
    for (const delivery of all) {
      delivery.expire(nowMs);
      if (delivery.state === 'sent' || delivery.state === 'settled') continue;
      nextMs = Math.min(nextMs, delivery.expiresAtMs);
      if (delivery.expiresAtMs - nowMs <= (this.#durationMs * 2) / 3) due.push(delivery);
    }
    if (this.#host.renewsLocks) void this.#renew(due);
    if (all.length > 0) this.#checkBy(Math.max(nextMs, nowMs + 1));
  }

  async #renew(deliveries: readonly Delivery[]): Promise<Failures> {
    const sentAtMs = this.#host.realTime.clock.monotonicMs();
    const failures = await this.#exchange(deliveries, { isRenewAck: true });
    for (const delivery of deliveries) {
      const error = failures.get(delivery);
      if (error === undefined) {
        delivery.expiresAtMs = sentAtMs + this.#durationMs;
        // The group's lock duration may have been shortened.
        if (delivery.state === 'held') this.#checkBy(sentAtMs + this.#durationMs / 3);
      } else if (meansLost(error)) delivery.lose(error);
    }
    return failures;
  }

  async #sendQueued(queued: readonly Delivery[]): Promise<void> {
    const nowMs = this.#host.realTime.clock.monotonicMs();
    // After an expiry, the acknowledgement could apply to a later delivery of the record to this member.
    for (const delivery of queued) delivery.expire(nowMs);
    const deliveries = queued.filter(({ state }) => state === 'queued');
    for (const delivery of deliveries) delivery.state = 'sent';
    this.#requestsInFlight++;
    const failures = await this.#exchange(deliveries, {});
    this.#requestsInFlight--;
    for (const delivery of deliveries)
      delivery.settle(failures.size > 0 ? failures.get(delivery) : undefined);
    this.#host.wake();
  }

  /** Sends one ShareAcknowledge request. Never rejects. */
  async #exchange(
    deliveries: readonly Delivery[],
    fields: Omit<Acknowledgements, 'topics'>,
  ): Promise<Failures> {
    const failures: Failures = new Map();
    if (deliveries.length === 0) return failures;
    const bySource = new Map<HeldPartition, Delivery[]>();
    for (const delivery of deliveries) addTo(bySource, delivery.source, delivery);
    const topics = new Map<string, { partitionIndex: number; acknowledgementBatches: Range[] }[]>();
    for (const [{ topicId, partition }, ofPartition] of bySource)
      addTo(topics, topicId, {
        partitionIndex: partition,
        acknowledgementBatches: rangesOf(ofPartition, fields.isRenewAck),
      });
    try {
      const response = await this.#host.send({ ...fields, topics: topicsOf(topics) });
      this.#durationMs = response.acquisitionLockTimeoutMs || this.#durationMs;
      for (const [source, ofPartition] of bySource) addFailures(failures, response, source, ofPartition);
    } catch (error) {
      for (const delivery of deliveries) failures.set(delivery, asError(error));
    }
    return failures;
  }
}

const meansLost = (error: Error): boolean =>
  error instanceof KafkaError &&
  (error.code === 'INVALID_RECORD_STATE' || error.code === 'NOT_LEADER_OR_FOLLOWER');

type Range = { firstOffset: number; lastOffset: number; acknowledgeTypes: number[]; error: string | null };

/** Sorts the deliveries of a partition, and merges adjacent ones that have the same outcome. */
function rangesOf(deliveries: Delivery[], isRenewal = false): Range[] {
  const ranges: Range[] = [];
  let last: Range | undefined;
  for (const delivery of deliveries.sort((a, b) => a.record.offset - b.record.offset)) {
    const { offset } = delivery.record;
    const type = isRenewal ? ACKNOWLEDGE_TYPE.renew : delivery.type;
    const error = delivery.reason?.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX) ?? null;
    if (last?.lastOffset === offset - 1 && last.acknowledgeTypes[0] === type && last.error === error) {
      last.lastOffset = offset;
    } else {
      last = { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type], error };
      ranges.push(last);
    }
  }
  return ranges;
}

function addFailures(
  failures: Failures,
  { responses }: ShareAcknowledgeResponse,
  source: SharePartition,
  deliveries: readonly Delivery[],
): void {
  const result = responses
    .find(({ topicId }) => topicId === source.topicId)
    ?.partitions.find(({ partitionIndex }) => partitionIndex === source.partition);
  if (result?.errorCode !== ERROR_CODE.NONE) {
    const error = errorFor(result?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR, result?.errorMessage);
    for (const delivery of deliveries) failures.set(delivery, error);
    return;
  }
  for (const { firstOffset, lastOffset } of result.notAcquired ?? []) {
    const error = new KafkaError('INVALID_RECORD_STATE', 'this member no longer holds its lock');
    for (const delivery of deliveries)
      if (delivery.record.offset >= firstOffset && delivery.record.offset <= lastOffset)
        failures.set(delivery, error);
  }
}
