/**
 * Decides which batches go into which produce request, and what their answers mean. Pure:
 * `produce-exchanges.ts` carries the requests out.
 *
 * Four rules write the records of a partition exactly once and in order (KIP-98, KIP-360):
 * 1. A batch gets its sequence number when it is first sent, and keeps it. After a failure, the batches in
 *    flight are sent again in the order of their numbers, once no later one is unanswered, and before
 *    anything new. The broker remembers a producer's last five batches, and answers a repeated one with its
 *    original offset. So no batch is sent more than four ahead of the oldest unsettled one, even when those
 *    between are settled.
 * 2. OUT_OF_ORDER_SEQUENCE_NUMBER for a batch behind an unsettled one only means that the earlier was not
 *    written.
 * 3. For the first batch in line, it means that the sequence has a hole: an earlier batch failed for good, or
 *    the log lost its end. Then neither this batch nor any behind it is in the log, so the partition begins a
 *    new producer epoch at sequence 0 and sends them again. (Each partition has its own epoch here, because
 *    without transactions nothing links the epochs of different partitions.) But a leader that was replaced
 *    and does not know it gives the same answer for batches that its successor has, and under a new epoch
 *    those would be written twice. So while a batch in flight may have been written, a node is believed only
 *    if it repeats this answer for longer than such a leader goes on serving.
 * 4. A batch whose time is up keeps its place if it may have been written, and is sent again for the sake of
 *    those that were sent behind it. Without it there would be a hole, which one of its late requests could
 *    still fill. Late requests of the batches behind it would then be written in the old epoch, and the same
 *    batches again in the new one. A batch that was never sent does not need that place: once the time of all
 *    in flight is up, it begins a new epoch, which also shuts out their late requests.
 *
 * Within a transaction, only its coordinator raises the epoch (KIP-890). A batch that would need a new one fails
 * instead, and its transaction is aborted: that shuts out late requests too.
 */

import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { type ClientErrorCode, DeliveryError, isRetriable } from '../errors.ts';
import { addTo } from '../grouping.ts';
import { Accumulator, halvesOf, type PartitionQueue, type ProducerBatch } from './accumulator.ts';
import { rejectionOf } from './long-waits.ts';
import {
  type BatchAnswer,
  type LeaderView,
  MAYBE_WRITTEN,
  type ProduceWork,
  SEQUENCE_ERRORS,
  type SenderLimits,
  type SendPlan,
  type Settled,
  TOO_LARGE,
} from './sender-types.ts';
import { Sequences } from './sequences.ts';

/**
 * A node that gives the answer of rule 3 this many times is believed. With the pauses between them, these
 * attempts take longer than a broker that hears no controller goes on serving (its session and two election
 * timeouts, 3.8 s by default).
 */
const ATTEMPTS_OF_A_LEADER = 14;

export class SenderCore {
  readonly #limits: SenderLimits;
  /** Takes the records that are to be sent. */
  readonly accumulator: Accumulator;
  readonly #inFlightByNode = new Map<number, number>();
  /** Lowered when a node refuses a request as too large. */
  #requestBytesMax: number;
  #settled: Settled[] = [];
  #nextRequestId = 1;
  #rotation = 0;
  /** Records up to this running number are sent without lingering. */
  #flushUpTo = -1;
  /** Partitions begin new epochs by themselves (rules 3 and 4). */
  readonly #raisesEpochs: boolean;
  readonly #sequences: Sequences;

  constructor(limits: SenderLimits) {
    this.#limits = limits;
    this.#raisesEpochs = limits.idempotent && limits.transactional !== true;
    this.#sequences = new Sequences(!this.#raisesEpochs);
    this.#requestBytesMax = limits.requestBytesMax;
    this.accumulator = new Accumulator(limits.batchBytes, limits.format);
  }

  flushUpTo(recordNumber: number): void {
    this.#flushUpTo = Math.max(this.#flushUpTo, recordNumber);
  }

  /** Returns the running number of the oldest record that is not settled, or infinity when there is none. */
  oldestRecordNumber(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const queue of this.accumulator.active) {
      oldest = Math.min(oldest, queue.oldest?.firstRecordNumber ?? oldest);
    }
    return oldest;
  }

  /** True when records of a partition that had none before would wait for a producer id. */
  get lacksProducerId(): boolean {
    return this.#raisesEpochs && !this.#sequences.hasProducerId;
  }

  setProducerId(producerId: number, producerEpoch: number): void {
    this.#sequences.setProducerId(producerId, producerEpoch);
  }

  /**
   * Starts over under a new producer id, because a restored or replaced cluster may give the old one to another
   * producer. Batches in flight are numbered again: if they were written, it was to a log that is gone.
   */
  onClusterReset(): void {
    this.#sequences.forgetProducerId();
    for (const queue of this.accumulator.queues()) {
      queue.producerId = -1;
      queue.mustBumpEpoch = this.#raisesEpochs && queue.inFlight.length > 0;
    }
  }

  /** No node gives this producer an id: the batches that wait for one keep the error as their reason. */
  onNoProducerId(error: Error): void {
    for (const { producerId, oldest } of this.accumulator.active)
      if (producerId < 0 && oldest !== undefined) oldest.lastError = error;
  }

  /** Returns the batches that were settled since the last call. */
  takeSettled(): readonly Settled[] {
    const settled = this.#settled;
    this.#settled = [];
    return settled;
  }

  /** Takes as many batches as may be sent now, in requests that combine all partitions led by one node. */
  plan(leaders: LeaderView, nowMs: number): SendPlan {
    const byNode = new Map<number, PartitionQueue[]>();
    let wakeAtMs = Number.POSITIVE_INFINITY;
    let needsMetadata = false;
    let needsProducerId = false;
    for (const queue of this.accumulator.active) {
      this.#expire(queue, leaders, nowMs);
      const { oldest } = queue;
      if (oldest === undefined) {
        this.accumulator.active.delete(queue);
        continue;
      }
      wakeAtMs = Math.min(wakeAtMs, oldest.createdAtMs + this.#limits.deliveryTimeoutMs);
      const nodeId = leaders.leaderOf(queue.topic, queue.partition);
      if (nodeId === undefined) {
        needsMetadata = true;
      } else if (queue.blockedNode === nodeId && nowMs < queue.blockedUntilMs) {
        wakeAtMs = Math.min(wakeAtMs, queue.blockedUntilMs);
        // The backoff spares only this node. Meanwhile others are asked, again and again, who leads instead.
        if (queue.seeksLeader) needsMetadata = true;
      } else if (this.#limits.idempotent && !this.#sequences.canNumber(queue)) {
        needsProducerId = true;
      } else {
        wakeAtMs = Math.min(wakeAtMs, this.#lingerEndOf(queue, nowMs));
        addTo(byNode, nodeId, queue);
      }
    }
    const requests: ProduceWork[] = [];
    for (const [nodeId, queues] of byNode) this.#fillRequests(nodeId, queues, nowMs, requests);
    return { requests, needsMetadata, needsProducerId, wakeAtMs };
  }

  /** Handles the answer about one batch. It is ignored when the batch was settled or sent again meanwhile. */
  onResponse(work: ProduceWork, batch: ProducerBatch, answer: BatchAnswer, retryAtMs: number): void {
    if (batch.state !== 'sent' || batch.requestId !== work.requestId) return;
    const { errorCode } = answer;
    if (errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.DUPLICATE_SEQUENCE_NUMBER) {
      const offset = errorCode === ERROR_CODE.NONE ? answer.baseOffset : -1;
      const queue = this.accumulator.queue(batch.topic, batch.partition);
      queue.ackedOrdinal = Math.max(queue.ackedOrdinal, batch.ordinal);
      // The node takes records again, so the batches behind this one need not wait for its backoff.
      if (queue.blockedNode === work.nodeId) queue.blockedUntilMs = 0;
      this.#settle(batch, offset, answer.logAppendTimeMs, undefined);
    } else {
      this.#onFailure(batch, errorFor(errorCode, answer.errorMessage), retryAtMs);
    }
  }

  /** Handles the failure of a whole request: no connection, no answer, or too many batches at once. */
  onRequestFailed(work: ProduceWork, error: Error, retryAtMs: number): void {
    const isTooMany = work.batches.length > 1 && (error as KafkaError).code === 'MESSAGE_TOO_LARGE';
    if (isTooMany) this.#requestBytesMax /= 2;
    for (const batch of work.batches) {
      if (batch.state !== 'sent' || batch.requestId !== work.requestId) continue;
      if (isTooMany) batch.state = 'retry';
      else this.#onFailure(batch, error, retryAtMs);
    }
  }

  /** Called once at the end of every request, whatever its outcome. */
  onRequestDone(work: ProduceWork): void {
    const left = (this.#inFlightByNode.get(work.nodeId) ?? 1) - 1;
    if (left > 0) this.#inFlightByNode.set(work.nodeId, left);
    else this.#inFlightByNode.delete(work.nodeId);
  }

  /**
   * Sends batches again at once when another node leads now and the old leader has not answered. Their
   * sequence numbers keep them from being written twice. Without these, it is better to wait for the answer.
   */
  onLeadersChanged(leaders: LeaderView): void {
    if (!this.#limits.idempotent) return;
    for (const queue of this.accumulator.active) {
      const nodeId = leaders.leaderOf(queue.topic, queue.partition);
      if (nodeId === undefined) continue;
      for (const batch of queue.inFlight) {
        if (batch.state !== 'sent' || batch.sentTo === nodeId) continue;
        batch.maybeWritten = true;
        batch.state = 'retry';
      }
    }
  }

  failAll(error: Error): void {
    for (const queue of this.accumulator.active) {
      for (const batch of [...queue.inFlight, ...queue.waiting]) {
        this.#fail(batch, 'DELIVERY_FAILED', error.message, error);
      }
    }
  }

  #fillRequests(nodeId: number, queues: PartitionQueue[], nowMs: number, requests: ProduceWork[]): void {
    const { requestsInFlightMax } = this.#limits;
    let inFlight = this.#inFlightByNode.get(nodeId) ?? 0;
    for (; inFlight < requestsInFlightMax; inFlight++) {
      const batches: ProducerBatch[] = [];
      let requestBytes = 0;
      // Another partition comes first each time, so that a full request starves none.
      this.#rotation++;
      for (let i = 0; i < queues.length; i++) {
        const queue = queues[(i + this.#rotation) % queues.length] as PartitionQueue;
        const batch = this.#nextBatch(queue, nodeId, nowMs);
        if (batch === undefined) continue;
        this.accumulator.seal(batch);
        if (batches.length > 0 && requestBytes + batch.sizeBytes > this.#requestBytesMax) continue;
        requestBytes += batch.sizeBytes;
        batches.push(batch);
        this.#markSent(queue, batch, nodeId, nowMs);
      }
      if (batches.length === 0) break;
      requests.push({ requestId: this.#nextRequestId++, nodeId, batches });
    }
    if (inFlight > 0) this.#inFlightByNode.set(nodeId, inFlight);
  }

  /** Returns the batch of a partition that may go to `nodeId` now, if there is one (rule 1 above). */
  #nextBatch(queue: PartitionQueue, nodeId: number, nowMs: number): ProducerBatch | undefined {
    const { inFlight } = queue;
    let retry: ProducerBatch | undefined;
    for (const batch of inFlight) {
      if (batch.state === 'retry') retry ??= batch;
      else if (retry !== undefined || batch.sentTo !== nodeId || queue.mustBumpEpoch) return undefined;
    }
    if (queue.mustBumpEpoch)
      return this.#bumpEpoch(queue) ? this.#nextBatch(queue, nodeId, nowMs) : undefined;
    if (retry !== undefined) {
      // The split of a batch may have made one more than brokers remember.
      const isTooFar =
        this.#limits.idempotent &&
        inFlight[0] !== undefined &&
        retry.ordinal - inFlight[0].ordinal >= this.#limits.requestsInFlightMax;
      return isTooFar ? undefined : retry;
    }
    const batch = queue.waiting[0];
    if (batch === undefined) return undefined;
    const ahead =
      this.#limits.idempotent && inFlight[0] ? queue.nextOrdinal - inFlight[0].ordinal : inFlight.length;
    if (ahead >= this.#limits.requestsInFlightMax) return undefined;
    return this.#isReady(batch, nowMs) ? batch : undefined;
  }

  #isReady(batch: ProducerBatch, nowMs: number): boolean {
    return (
      this.accumulator.isFull(batch) ||
      nowMs >= batch.createdAtMs + this.#limits.lingerMs ||
      batch.firstRecordNumber <= this.#flushUpTo
    );
  }

  #markSent(queue: PartitionQueue, batch: ProducerBatch, nodeId: number, nowMs: number): void {
    if (batch.state === 'waiting') {
      queue.waiting.shift();
      queue.inFlight.push(batch);
      if (this.#limits.idempotent) this.#sequences.number(queue, batch);
    }
    batch.state = 'sent';
    batch.attempts++;
    batch.attemptsThere = batch.sentTo === nodeId ? batch.attemptsThere + 1 : 1;
    batch.sentTo = nodeId;
    batch.sentAtMs = nowMs;
    batch.requestId = this.#nextRequestId;
    batch.sentAsFirst = queue.inFlight[0] === batch;
  }

  /**
   * Begins a new producer epoch (rule 3 above) when nothing of the partition is unanswered. Returns false
   * when a new producer id is needed first.
   */
  #bumpEpoch(queue: PartitionQueue): boolean {
    if (!this.#sequences.beginEpoch(queue)) return false;
    for (const batch of [...queue.inFlight]) {
      if (batch.expired) this.#settle(batch, -1, -1, undefined);
      else this.#sequences.number(queue, batch);
    }
    return true;
  }

  #onFailure(batch: ProducerBatch, error: Error, retryAtMs: number): void {
    const queue = this.accumulator.queue(batch.topic, batch.partition);
    batch.lastError = error;
    const code = error instanceof KafkaError ? error.code : undefined;
    if (code === undefined || MAYBE_WRITTEN.has(code)) batch.maybeWritten = true;
    batch.state = 'retry';
    if (this.#limits.idempotent && code !== undefined && SEQUENCE_ERRORS.has(code)) {
      if (queue.inFlight[0] !== batch || !batch.sentAsFirst) {
        // The earlier batch may have been written by now, so this one is sent again at once. But the earlier
        // one may also take as long as a request may, so after the third refusal there is a pause.
        if (batch.attemptsThere > 2) this.#block(queue, batch, retryAtMs, false);
        return;
      }
      if (batch.ordinal < queue.ackedOrdinal) {
        // A later batch was acknowledged, so this one is in the log, although the broker has forgotten where.
        this.#settle(batch, -1, -1, undefined);
        return;
      }
      if (
        batch.attemptsThere < ATTEMPTS_OF_A_LEADER &&
        queue.inFlight.some(({ maybeWritten }) => maybeWritten)
      ) {
        this.#block(queue, batch, retryAtMs, true);
        return;
      }
      if (!this.#raisesEpochs) {
        this.#fail(batch, 'DELIVERY_FAILED', error.message, error);
        return;
      }
      queue.mustBumpEpoch = true;
      // The first new epoch needs no pause. A broker that refuses every epoch must not be asked without one.
      this.#block(queue, batch, batch.attempts > 2 ? retryAtMs : 0, false);
    } else if (isRetriable(error)) {
      this.#block(
        queue,
        batch,
        retryAtMs,
        error instanceof KafkaError && error.action === 'refresh-metadata',
      );
    } else if (code !== undefined && TOO_LARGE.has(code) && batch.count > 1 && !batch.maybeWritten) {
      this.#split(queue, batch);
    } else {
      const isOutrun = code === 'END_OFFSET_CHANGED';
      this.#fail(batch, isOutrun ? code : 'DELIVERY_FAILED', error.message, error);
    }
  }

  /** Halves a batch that is too large for the topic. The halves take its place and its numbers (KIP-126). */
  #split(queue: PartitionQueue, batch: ProducerBatch): void {
    const halves = halvesOf(batch, this.#limits.format);
    if (this.#limits.idempotent) this.#sequences.numberHalves(queue, batch, halves);
    queue.inFlight.splice(queue.inFlight.indexOf(batch), 1, ...halves);
    batch.state = 'split';
  }

  #block(queue: PartitionQueue, batch: ProducerBatch, untilMs: number, seeksLeader: boolean): void {
    queue.blockedUntilMs = untilMs;
    queue.blockedNode = batch.sentTo;
    queue.seeksLeader = seeksLeader;
  }

  #expire(queue: PartitionQueue, leaders: LeaderView, nowMs: number): void {
    const { deliveryTimeoutMs } = this.#limits;
    while (true) {
      const { oldest } = queue;
      // This must be the same sum as in the deadline. A difference may round to just before it, and the
      // wake-up would repeat for ever.
      if (oldest === undefined || nowMs < oldest.createdAtMs + deliveryTimeoutMs) break;
      const refusal = rejectionOf(oldest, leaders, nowMs);
      const reason = `not acknowledged within ${deliveryTimeoutMs} ms${refusal ? `: ${refusal.message}` : ''}`;
      this.#fail(oldest, 'DELIVERY_TIMEOUT', reason, refusal);
    }
    if (queue.inFlight.at(-1)?.expired) {
      for (const batch of queue.inFlight.splice(0)) batch.state = 'done';
      queue.mustBumpEpoch = true;
    }
  }

  /**
   * Returns the time at which the next waiting batch has lingered enough. Infinite when there is no such
   * batch, or when it is ready but waits for something else.
   */
  #lingerEndOf(queue: PartitionQueue, nowMs: number): number {
    const batch = queue.waiting[0];
    if (batch === undefined || this.#isReady(batch, nowMs)) return Number.POSITIVE_INFINITY;
    return batch.createdAtMs + this.#limits.lingerMs;
  }

  #fail(batch: ProducerBatch, code: ClientErrorCode, reason: string, cause: unknown): void {
    // A batch that is still unanswered may yet be written.
    const maybeWritten = batch.maybeWritten || batch.state === 'sent';
    const { topic, partition } = batch;
    const error = new DeliveryError(code, `${topic}-${partition}: ${reason}`, {
      topic,
      partition,
      maybeWritten,
      retriable: code === 'DELIVERY_TIMEOUT' || isRetriable(cause),
      cause,
    });
    if (code !== 'DELIVERY_TIMEOUT' || !maybeWritten || !this.#raisesEpochs) {
      this.#settle(batch, -1, -1, error);
      return;
    }
    this.#settled.push({ batch, offset: -1, appendTimeMs: -1, error });
    batch.state = 'retry';
    batch.maybeWritten = true;
    batch.expired = true;
  }

  #settle(
    batch: ProducerBatch,
    offset: number,
    appendTimeMs: number,
    error: DeliveryError | undefined,
  ): void {
    const queue = this.accumulator.queue(batch.topic, batch.partition);
    const line = batch.state === 'waiting' ? queue.waiting : queue.inFlight;
    line.splice(line.indexOf(batch), 1);
    batch.state = 'done';
    batch.closed = true;
    if (queue.oldest === undefined) this.accumulator.active.delete(queue);
    if (!batch.expired) this.#settled.push({ batch, offset, appendTimeMs, error });
  }
}
