/**
 * Decides which batches go into each Produce request and handles the responses. It does no I/O;
 * `sender-loop.ts` sends the requests. A batch is "settled" once it is acknowledged or has failed.
 *
 * Four rules ensure that a partition's records are written exactly once and in order (KIP-98, KIP-360):
 *
 * 1. A batch keeps the sequence number of its first attempt. After a failure, the producer waits for the
 * responses to later batches, then retries in sequence order before sending anything new. The broker
 * deduplicates only the last five batches, so no batch is sent more than four ahead of the oldest unsettled
 * one.
 *
 * 2. If an earlier batch is unsettled, OUT_OF_ORDER_SEQUENCE_NUMBER only means that it was not written yet.
 *
 * 3. For the oldest batch, that error means a sequence gap: an earlier batch failed permanently or the log
 * was truncated. No in-flight batch is then in the log, so the producer bumps the epoch and resends them from
 * sequence 0. Outside transactions, each partition has its own epoch. However, a stale leader returns the
 * same error for batches that its successor has, and a new epoch would duplicate them. If any batch may have
 * been written, the error is therefore trusted only after it has persisted longer than a stale leader can.
 *
 * 4. An expired batch that may have been written is still retried while later batches are in flight. Dropping
 * it would leave a gap that a delayed request could fill, and the later batches could then be written in both
 * the old and the new epoch. Once all in-flight batches have expired, the next batch bumps the epoch, which
 * fences their delayed requests.
 *
 * In a transaction, only the coordinator bumps the epoch (KIP-890). A batch that would need a new epoch fails
 * instead, and aborting the transaction fences delayed requests.
 */

import { assert } from '../../platform/assert.ts';
import { forTopic } from '../../protocol/access/denials.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { type ClientErrorCode, DeliveryError, isRetriable, isTokenUnavailable } from '../errors.ts';
import { addTo } from '../grouping.ts';
import { Accumulator, halvesOf, type PartitionQueue, type ProducerBatch } from './accumulator.ts';
import { delayCauseOf } from './delay-reporter.ts';
import { AdaptiveLinger } from './linger.ts';
import {
  type BatchResponse,
  type LeaderView,
  MAYBE_WRITTEN,
  type ProduceWork,
  SEQUENCE_ERRORS,
  type SenderLimits,
  type SendPlan,
  type Settled,
  TOO_LARGE,
} from './sender-types.ts';

/**
 * The number of attempts on one broker after which a sequence error is treated as a real gap, not as the
 * response of a stale leader. With backoff, these attempts take longer than a broker keeps serving without a
 * controller: its session timeout plus two election timeouts, 3.8 s by default.
 */
const STALE_LEADER_ATTEMPTS_MAX = 14;

/** The attempts, about 1.5 s in total, for the client and the leader to agree on a new number of partitions. */
const WRONG_PARTITION_ATTEMPTS_MAX = 6;

export class SenderCore {
  readonly #limits: SenderLimits;
  /** Holds the pending batches of each partition. */
  readonly accumulator: Accumulator;
  readonly #inFlightByNode = new Map<number, number>();
  /** Undefined if the linger is fixed. */
  readonly linger: AdaptiveLinger | undefined;
  /** The current request size limit. It is halved when a node rejects a request as too large. */
  #requestBytesMax: number;
  #settled: Settled[] = [];
  /** The batches from which records must be removed before anything else is sent. */
  readonly #withdrawing = new Set<ProducerBatch>();
  #nextRequestId = 1;
  #rotation = 0;
  /** Records up to this record number are being flushed and ignore `lingerMs`. */
  #flushUpTo = -1;
  /**
   * True if the producer bumps its own epoch to recover from a sequence gap, as it does when it is idempotent
   * but not transactional.
   */
  readonly #bumpsEpochs: boolean;
  readonly #sequences: Sequences;

  constructor(limits: SenderLimits) {
    this.#limits = limits;
    this.linger = limits.sendsWhenIdle
      ? new AdaptiveLinger(limits.lingerMs, this.#inFlightByNode)
      : undefined;
    this.#bumpsEpochs = limits.idempotent && limits.transactional !== true;
    this.#sequences = new Sequences(!this.#bumpsEpochs);
    this.#requestBytesMax = limits.requestBytesMax;
    this.accumulator = new Accumulator(limits.batchBytes, limits.format);
  }

  flushUpTo(recordNumber: number): void {
    this.#flushUpTo = Math.max(this.#flushUpTo, recordNumber);
  }

  /** Returns the record number of the oldest pending record, or infinity if there is none. */
  oldestRecordNumber(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const queue of this.accumulator.active) {
      oldest = Math.min(oldest, queue.oldest?.firstRecordNumber ?? oldest);
    }
    return oldest;
  }

  /** True if the producer must send InitProducerId before it can write to a new partition. */
  get lacksProducerId(): boolean {
    return this.#bumpsEpochs && !this.#sequences.hasProducerId;
  }

  setProducerId(producerId: number, producerEpoch: number): void {
    this.#sequences.setProducerId(producerId, producerEpoch);
  }

  /**
   * Discards the producer id, which a restored or replaced cluster may assign to another producer. In-flight
   * batches get new sequence numbers, because any earlier write may have gone to a log that no longer exists.
   */
  onClusterReset(): void {
    this.#sequences.forgetProducerId();
    for (const queue of this.accumulator.queues()) {
      // A batch before an acknowledged one was written too. A copy would follow that one and break the order.
      for (const batch of queue.inFlight.filter(({ ordinal }) => ordinal < queue.ackedOrdinal))
        if (this.#bumpsEpochs) this.#settle(batch, -1, -1, undefined);
      queue.producerId = -1;
      queue.mustBumpEpoch = this.#bumpsEpochs && queue.inFlight.length > 0;
    }
  }

  /** Records an InitProducerId failure as the cause of the delay for batches that wait for a producer id. */
  onNoProducerId(error: Error): void {
    for (const { producerId, oldest } of this.accumulator.active)
      if (producerId < 0 && oldest !== undefined) oldest.lastError = error;
  }

  /** Returns the batches that were acknowledged or failed since the last call. */
  takeSettled(): readonly Settled[] {
    const settled = this.#settled;
    this.#settled = [];
    return settled;
  }

  /**
   * Returns true if it is certain that a batch is not in the log. Its records that are `isWithdrawn` by the next `plan`
   * are then never sent. A batch with a sequence number can shrink only in a new epoch, which would duplicate any other
   * batch that may have been written (rule 3).
   */
  withdrawFrom(batch: ProducerBatch): boolean {
    const isUnwritten = this.canWithdrawFrom(batch);
    if (isUnwritten && batch.state !== 'done') this.#withdrawing.add(batch);
    return isUnwritten;
  }

  /** Returns what `withdrawFrom` would, and changes nothing. */
  canWithdrawFrom(batch: ProducerBatch): boolean {
    if (batch.state === 'done') return !batch.maybeWritten;
    const { inFlight } = this.accumulator.queue(batch.topic, batch.partition);
    return (
      batch.state === 'waiting' ||
      (!this.#limits.transactional && inFlight.every((each) => each.state === 'retry' && !each.maybeWritten))
    );
  }

  /**
   * True if nobody awaits a record of a request that has not left yet. The request then fails unsent, and `plan` removes
   * its records. That requires a new epoch, so no batch of their partitions may be in doubt (rule 3).
   */
  isAbandoned({ batches }: ProduceWork): boolean {
    return batches.every(
      (batch) =>
        batch.state === 'done' ||
        (!this.#limits.transactional &&
          batch.tags.every((_, i) => isWithdrawnAt(batch, i)) &&
          !this.accumulator.queue(batch.topic, batch.partition).inFlight.some((each) => each.maybeWritten)),
    );
  }

  /** Removes the records whose calls have failed during attempts that turned out not to have written them. */
  #withdrawBeforeRetry({ inFlight }: PartitionQueue): void {
    for (const batch of [...inFlight])
      if (batch.tags.some((_, i) => isWithdrawnAt(batch, i)) && this.withdrawFrom(batch))
        this.#removeWithdrawn(batch);
  }

  #removeWithdrawn(batch: ProducerBatch): void {
    this.#withdrawing.delete(batch);
    const { state, tags, lastError } = batch;
    if (state === 'done') return;
    const queue = this.accumulator.queue(batch.topic, batch.partition);
    if (state === 'retry') queue.mustBumpEpoch = this.#bumpsEpochs;
    const isWithdrawn = (i: number) => isWithdrawnAt(batch, i);
    const parts = tags.every((_, i) => isWithdrawn(i))
      ? [batch]
      : halvesOf(batch, this.#limits.format, isWithdrawn);
    for (const part of parts) Object.assign(part, { state, ordinal: batch.ordinal, closed: true });
    const batches = state === 'retry' ? queue.inFlight : queue.waiting;
    batches.splice(batches.indexOf(batch), 1, ...parts);
    this.#fail(parts[0] as ProducerBatch, 'TIMED_OUT', 'not sent within timeoutMs', lastError);
  }

  /** Plans the requests to send now, grouping the ready batches by leader. */
  plan(leaders: LeaderView, nowMs: number): SendPlan {
    if (this.#withdrawing.size > 0) for (const batch of this.#withdrawing) this.#removeWithdrawn(batch);
    const byNode = new Map<number, PartitionQueue[]>();
    let wakeAtMs = Number.POSITIVE_INFINITY;
    let needsMetadata = false;
    let needsProducerId = false;
    let records = 0;
    for (const queue of this.accumulator.active) {
      if (queue.inFlight[0]?.state === 'retry') this.#withdrawBeforeRetry(queue);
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
        // If the last error suggested a leader change, keep refreshing the metadata during the backoff. The
        // backoff applies only to the node that failed, so a new leader can be tried immediately.
        if (queue.seeksLeader) needsMetadata = true;
      } else if (this.#limits.idempotent && !this.#sequences.canNumber(queue)) {
        needsProducerId = true;
      } else {
        records += queue.waiting[0]?.count ?? 0;
        for (const { count } of queue.inFlight) records += count;
        addTo(byNode, nodeId, queue);
      }
    }
    const requests: ProduceWork[] = [];
    if (this.linger) this.linger.records = records;
    // Decide for all leaders first, because each new request changes the linger of the others.
    const lingersMs = Array.from(byNode.keys(), (nodeId) => this.linger?.of(nodeId, nowMs));
    for (const [nodeId, queues] of byNode) {
      const lingerMs = this.#sharedLinger(queues, lingersMs.shift(), nowMs);
      this.#fillRequests(nodeId, queues, lingerMs, nowMs, requests);
      for (const queue of queues) wakeAtMs = Math.min(wakeAtMs, this.#lingerEndOf(queue, lingerMs, nowMs));
    }
    return { requests, needsMetadata, needsProducerId, wakeAtMs };
  }

  /** Handles the response for one batch, unless the batch has been settled or resent in the meantime. */
  onResponse(work: ProduceWork, batch: ProducerBatch, response: BatchResponse, retryAtMs: number): void {
    if (batch.state !== 'sent' || batch.requestId !== work.requestId) return;
    const { errorCode } = response;
    if (errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.DUPLICATE_SEQUENCE_NUMBER) {
      const offset = errorCode === ERROR_CODE.NONE ? response.baseOffset : -1;
      const queue = this.accumulator.queue(batch.topic, batch.partition);
      queue.ackedOrdinal = Math.max(queue.ackedOrdinal, batch.ordinal);
      // The node accepts writes again, so cancel the backoff for the following batches.
      if (queue.blockedNode === work.nodeId) queue.blockedUntilMs = 0;
      this.#settle(batch, offset, response.logAppendTimeMs, undefined, response.skippedRecords);
    } else {
      this.#onFailure(batch, errorFor(errorCode, response.errorMessage), retryAtMs);
    }
  }

  /** Handles the failure of a whole request: a connection error, a timeout or an oversized request. */
  onRequestFailed(work: ProduceWork, error: Error, retryAtMs: number): void {
    const isTooMany = work.batches.length > 1 && (error as KafkaError).code === 'MESSAGE_TOO_LARGE';
    if (isTooMany) this.#requestBytesMax /= 2;
    for (const batch of work.batches) {
      if (batch.state !== 'sent' || batch.requestId !== work.requestId) continue;
      if (isTooMany) batch.state = 'retry';
      else this.#onFailure(batch, error, retryAtMs);
    }
  }

  /** Decrements the broker's in-flight request count. Called once per Produce request, whatever its outcome. */
  onRequestDone(work: ProduceWork): void {
    const left = (this.#inFlightByNode.get(work.nodeId) ?? 1) - 1;
    if (left > 0) this.#inFlightByNode.set(work.nodeId, left);
    else this.#inFlightByNode.delete(work.nodeId);
  }

  /**
   * Retries in-flight batches immediately after a leader change, without waiting for the old leader's
   * response. Only an idempotent producer can do this without risking duplicates.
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

  /**
   * Removes the batches of each partition whose leader rejected the oldest one with WRONG_PARTITION, if `canMove`
   * expects it to get another partition now. That batch is not in the log, and so neither are those after it.
   */
  takeMisplaced(canMove: (batch: ProducerBatch) => boolean): ProducerBatch[] {
    const taken: ProducerBatch[] = [];
    if (this.#limits.transactional) return taken;
    for (const queue of this.accumulator.active) {
      const [oldest] = queue.inFlight;
      if (!oldest?.misplacements || queue.inFlight.some(({ state }) => state === 'sent') || !canMove(oldest))
        continue;
      taken.push(...queue.inFlight.splice(0), ...queue.waiting.splice(0));
      queue.mustBumpEpoch = this.#bumpsEpochs;
      queue.blockedUntilMs = 0;
    }
    for (const batch of taken) batch.state = 'done';
    return taken.filter(({ expired }) => !expired);
  }

  failAll(error: Error): void {
    for (const queue of this.accumulator.active) {
      for (const batch of [...queue.inFlight, ...queue.waiting]) {
        this.#reject(batch, error);
      }
    }
  }

  /** An adaptive linger ends for all batches of a leader together, so that they share one request. */
  #sharedLinger(queues: readonly PartitionQueue[], adaptiveMs: number | undefined, nowMs: number): number {
    if (adaptiveMs === undefined) return this.#limits.lingerMs;
    const isOver = ({ waiting }: PartitionQueue) =>
      waiting[0] !== undefined && !waiting[0].closed && nowMs >= waiting[0].createdAtMs + adaptiveMs;
    return queues.some(isOver) ? 0 : adaptiveMs;
  }

  #fillRequests(
    nodeId: number,
    queues: PartitionQueue[],
    lingerMs: number,
    nowMs: number,
    requests: ProduceWork[],
  ): void {
    const { requestsInFlightMax } = this.#limits;
    let inFlight = this.#inFlightByNode.get(nodeId) ?? 0;
    for (; inFlight < requestsInFlightMax; inFlight++) {
      const batches: ProducerBatch[] = [];
      let requestBytes = 0;
      // Rotate the starting partition, so that the request size limit starves none of them.
      this.#rotation++;
      for (let i = 0; i < queues.length; i++) {
        const queue = queues[(i + this.#rotation) % queues.length] as PartitionQueue;
        const batch = this.#nextBatch(queue, nodeId, lingerMs, nowMs);
        if (batch === undefined) continue;
        this.accumulator.seal(batch);
        if (batches.length > 0 && requestBytes + batch.sizeBytes > this.#requestBytesMax) continue;
        requestBytes += batch.sizeBytes;
        batches.push(batch);
        this.#markSent(queue, batch, nodeId, nowMs);
      }
      if (batches.length === 0) break;
      requests.push({ requestId: this.#nextRequestId++, nodeId, batches });
      const records = batches.reduce((sum, { count }) => sum + count, 0);
      this.linger?.onSent(nodeId, records, nowMs);
    }
    if (inFlight > 0) this.#inFlightByNode.set(nodeId, inFlight);
  }

  /**
   * Returns the partition's next batch that can be sent to `nodeId` now, if any. Retries precede new batches.
   */
  #nextBatch(
    queue: PartitionQueue,
    nodeId: number,
    lingerMs: number,
    nowMs: number,
  ): ProducerBatch | undefined {
    const { inFlight } = queue;
    let retry: ProducerBatch | undefined;
    for (const batch of inFlight) {
      if (batch.state === 'retry') retry ??= batch;
      else if (retry !== undefined || batch.sentTo !== nodeId || queue.mustBumpEpoch) return undefined;
    }
    if (queue.mustBumpEpoch)
      return this.#bumpEpoch(queue) ? this.#nextBatch(queue, nodeId, lingerMs, nowMs) : undefined;
    if (retry !== undefined) {
      // Delay the retry if it is too far ahead of the oldest unacknowledged batch, because the broker detects
      // duplicates only among the last five batches. This can happen after an oversized batch was split in
      // two.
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
    return this.#isReady(batch, lingerMs, nowMs) ? batch : undefined;
  }

  #isReady(batch: ProducerBatch, lingerMs: number, nowMs: number): boolean {
    return (
      this.accumulator.isFull(batch) ||
      nowMs >= batch.createdAtMs + lingerMs ||
      batch.firstRecordNumber <= this.#flushUpTo
    );
  }

  #markSent(queue: PartitionQueue, batch: ProducerBatch, nodeId: number, nowMs: number): void {
    if (batch.state === 'waiting') {
      assert(queue.waiting[0] === batch, 'batches are first sent in order');
      queue.waiting.shift();
      queue.inFlight.push(batch);
      if (this.#limits.idempotent) this.#sequences.number(queue, batch);
    }
    batch.state = 'sent';
    batch.attempts++;
    batch.attemptsOnNode = batch.sentTo === nodeId ? batch.attemptsOnNode + 1 : 1;
    batch.sentTo = nodeId;
    batch.sentAtMs = nowMs;
    batch.requestId = this.#nextRequestId;
    batch.sentAsFirst = queue.inFlight[0] === batch;
  }

  /**
   * Bumps the partition's producer epoch after a sequence gap, and renumbers its batches from sequence 0. No
   * request for the partition may be in flight. Returns false if a new producer id is needed first.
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
    if (code === undefined ? !isTokenUnavailable(error) : MAYBE_WRITTEN.has(code)) batch.maybeWritten = true;
    batch.state = 'retry';
    if (this.#limits.idempotent && code !== undefined && SEQUENCE_ERRORS.has(code)) {
      if (queue.inFlight[0] !== batch || !batch.sentAsFirst) {
        // An earlier batch was still unacknowledged, so the sequence error may only mean that the broker has
        // not written that batch yet. Retry immediately twice, then back off, because the earlier batch may
        // not be resent until its request times out.
        if (batch.attemptsOnNode > 2) this.#block(queue, batch, retryAtMs, false);
        return;
      }
      if (batch.ordinal < queue.ackedOrdinal) {
        // The broker accepts batches only in sequence order and has acknowledged a later one, so this batch
        // must be in the log. Report it as delivered, with an unknown offset.
        this.#settle(batch, -1, -1, undefined);
        return;
      }
      if (
        batch.attemptsOnNode < STALE_LEADER_ATTEMPTS_MAX &&
        queue.inFlight.some(({ maybeWritten }) => maybeWritten)
      ) {
        this.#block(queue, batch, retryAtMs, true);
        return;
      }
      if (!this.#bumpsEpochs) {
        this.#reject(batch, error);
        return;
      }
      // The id belongs to another principal, such as the previous user of a token function. No epoch changes that.
      if (code === 'UNKNOWN_PRODUCER_ID' && batch.baseSequence === 0) this.#sequences.retire(queue);
      queue.mustBumpEpoch = true;
      // Resend the batch with the bumped producer epoch immediately. Back off after three failed attempts, so
      // that a broker that keeps rejecting it does not cause a busy loop.
      this.#block(queue, batch, batch.attempts > 2 ? retryAtMs : 0, false);
    } else if (code === 'WRONG_PARTITION' && ++batch.misplacements < WRONG_PARTITION_ATTEMPTS_MAX) {
      this.#block(queue, batch, retryAtMs, true);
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
      this.#reject(batch, error, code === 'END_OFFSET_CHANGED' ? code : undefined);
    }
  }

  /** Replaces an oversized batch with two halves that reuse its sequence numbers (KIP-126). */
  #split(queue: PartitionQueue, batch: ProducerBatch): void {
    const halves = halvesOf(batch, this.#limits.format);
    if (this.#limits.idempotent) this.#sequences.numberHalves(queue, batch, halves);
    const index = queue.inFlight.indexOf(batch);
    assert(index >= 0, 'a split batch is in flight');
    queue.inFlight.splice(index, 1, ...halves);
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
      // Compute the deadline as `createdAtMs + deliveryTimeoutMs`, exactly as `plan` does for the wake-up
      // timer. With different floating-point rounding, the timer could be due while the batch has not
      // expired, and would fire in an endless loop.
      if (oldest === undefined || nowMs < oldest.createdAtMs + deliveryTimeoutMs) break;
      const delayCause = delayCauseOf(oldest, leaders, nowMs);
      const reason = `not acknowledged within ${deliveryTimeoutMs} ms${delayCause ? `: ${delayCause.message}` : ''}`;
      this.#fail(oldest, 'DELIVERY_TIMEOUT', reason, delayCause);
    }
    if (queue.inFlight.at(-1)?.expired) {
      for (const batch of queue.inFlight.splice(0)) batch.state = 'done';
      queue.mustBumpEpoch = true;
    }
  }

  /** Returns the time at which the next unsent batch stops lingering, or infinity if no batch is lingering. */
  #lingerEndOf(queue: PartitionQueue, lingerMs: number, nowMs: number): number {
    const batch = queue.waiting[0];
    if (batch === undefined || this.#isReady(batch, lingerMs, nowMs)) return Number.POSITIVE_INFINITY;
    return batch.createdAtMs + lingerMs;
  }

  #reject(batch: ProducerBatch, error: Error, code: ClientErrorCode = 'DELIVERY_FAILED'): void {
    const cause = forTopic(error, batch.topic);
    this.#fail(batch, code, cause.message, cause);
  }

  #fail(batch: ProducerBatch, code: ClientErrorCode, reason: string, cause: unknown): void {
    // A batch that is still awaiting its response may yet be written.
    const maybeWritten = batch.maybeWritten || batch.state === 'sent';
    const { topic, partition } = batch;
    const error = new DeliveryError(code, `${topic}-${partition}: ${reason}`, {
      topic,
      partition,
      maybeWritten,
      retriable: code === 'DELIVERY_TIMEOUT' || isRetriable(cause),
      cause,
    });
    if (code !== 'DELIVERY_TIMEOUT' || !maybeWritten || !this.#bumpsEpochs) {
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
    skipped?: Settled['skipped'],
  ): void {
    const queue = this.accumulator.queue(batch.topic, batch.partition);
    const batches = batch.state === 'waiting' ? queue.waiting : queue.inFlight;
    const index = batches.indexOf(batch);
    assert(index >= 0, 'a batch is settled only once');
    batches.splice(index, 1);
    batch.state = 'done';
    batch.closed = true;
    if (queue.oldest === undefined) this.accumulator.active.delete(queue);
    if (!batch.expired) this.#settled.push({ batch, offset, appendTimeMs, error, skipped });
  }
}

const isWithdrawnAt = ({ deliveries, tags }: ProducerBatch, index: number): boolean =>
  deliveries[index]?.isWithdrawn?.(tags[index] as number) === true;

type BatchHalves = readonly [ProducerBatch, ProducerBatch];

const SEQUENCES = 0x8000_0000;
const PRODUCER_EPOCH_MAX = 0x7fff;

/** Assigns the sequence numbers by which brokers deduplicate and order batches (KIP-98). */
class Sequences {
  /** True if all partitions use the transaction's epoch. Otherwise each partition bumps its own. */
  readonly #isEpochShared: boolean;
  #producerId = -1;
  #producerEpoch = -1;

  constructor(isEpochShared: boolean) {
    this.#isEpochShared = isEpochShared;
  }

  setProducerId(producerId: number, producerEpoch: number): void {
    this.#producerId = producerId;
    this.#producerEpoch = producerEpoch;
  }

  /** Discards the producer id. A transactional producer keeps it until the coordinator assigns a new one. */
  forgetProducerId(): void {
    if (!this.#isEpochShared) this.#producerId = -1;
  }

  /** Makes a partition continue with a new producer id. */
  retire(queue: PartitionQueue): void {
    if (this.#producerId === queue.producerId) this.#producerId = -1;
    queue.producerId = -1;
  }

  get hasProducerId(): boolean {
    return this.#producerId >= 0;
  }

  /**
   * Returns true if a producer id is available, so that the partition's batches can be given sequence
   * numbers.
   */
  canNumber({ producerId }: PartitionQueue): boolean {
    return producerId >= 0 || this.hasProducerId;
  }

  number(queue: PartitionQueue, batch: ProducerBatch): void {
    const isReplaced =
      this.#isEpochShared &&
      (queue.producerId !== this.#producerId || queue.producerEpoch !== this.#producerEpoch);
    if (queue.producerId < 0 || isReplaced) {
      queue.producerId = this.#producerId;
      queue.producerEpoch = this.#producerEpoch;
      queue.nextSequence = 0;
    }
    batch.stamp(queue.producerId, queue.producerEpoch, queue.nextSequence);
    batch.ordinal = queue.nextOrdinal++;
    queue.nextSequence = (queue.nextSequence + batch.count) % SEQUENCES;
  }

  /** Begins a new producer epoch at sequence 0. Returns false when a new producer id is needed first. */
  beginEpoch(queue: PartitionQueue): boolean {
    if (queue.producerEpoch >= PRODUCER_EPOCH_MAX) {
      this.retire(queue);
      if (this.#producerId < 0) return false;
    } else {
      queue.producerEpoch++;
    }
    queue.mustBumpEpoch = false;
    queue.nextSequence = 0;
    return true;
  }

  /**
   * Divides the sequence numbers of a split batch between its halves, and shifts the ordinals of later
   * batches.
   */
  numberHalves(queue: PartitionQueue, batch: ProducerBatch, [first, second]: BatchHalves): void {
    const { inFlight, producerId, producerEpoch } = queue;
    for (const later of inFlight.slice(inFlight.indexOf(batch) + 1)) later.ordinal++;
    if (queue.ackedOrdinal > batch.ordinal) queue.ackedOrdinal++;
    queue.nextOrdinal++;
    first.stamp(producerId, producerEpoch, batch.baseSequence);
    second.stamp(producerId, producerEpoch, (batch.baseSequence + first.count) % SEQUENCES);
    first.ordinal = batch.ordinal;
    second.ordinal = batch.ordinal + 1;
  }
}
