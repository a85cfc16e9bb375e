/**
 * Performs the I/O for `sender.ts`, like the sender thread of Kafka's Java producer. It obtains producer ids,
 * sends the Produce requests that `SenderCore` plans, passes the responses back, and settles the records'
 * promises.
 */

import { asError } from '../../platform/as-error.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { hasCompressor, loadCompressor } from '../../protocol/codecs/compression.ts';
import { ERROR_CODE, errorDefinition, errorFor } from '../../protocol/errors/errors.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { Produce, type ProduceRequest, type ProduceResponse } from '../../protocol/messages/produce.ts';
import type { ClientEvents } from '../client-events.ts';
import { retryDelayMs } from '../cluster/backoff.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Emitter } from '../emitter.ts';
import { closedError, DeliveryError } from '../errors.ts';
import { Alarm } from '../waiting.ts';
import type { Delivery, ProducerBatch } from './accumulator.ts';
import { DelayReporter, delayCauseOf } from './delay-reporter.ts';
import type { ProducerSettings } from './options.ts';
import type { RecordBuffer } from './record-buffer.ts';
import { SenderCore } from './sender.ts';
import { type LeaderView, MAYBE_WRITTEN, type ProduceWork, type Settled } from './sender-types.ts';
import type { ProducerStats } from './stats.ts';

type RequestTopic = ProduceRequest['topicData'][number];
type PartitionResponse = ProduceResponse['responses'][number]['partitionResponses'][number];

interface ProduceExchange {
  readonly request: ProduceRequest;
  /**
   * The topic ids used in the request, by topic name. The response is matched against these ids and not the
   * metadata cache, because a topic may be recreated with a new id while the request is in flight.
   */
  readonly topicIds: ReadonlyMap<string, string>;
}

const NEW_PRODUCER = {
  transactionalId: null,
  transactionTimeoutMs: 0,
  producerId: -1,
  producerEpoch: -1,
} as const;

const NOW = Promise.resolve();

export class SenderLoop {
  readonly core: SenderCore;
  readonly waits: DelayReporter;
  readonly #cluster: Cluster;
  readonly #events: Emitter<ClientEvents>;
  readonly #stats: ProducerStats;
  readonly #buffer: Pick<RecordBuffer<never, never>, 'release' | 'advance'>;
  readonly #onSettled: () => void;
  readonly #settings: ProducerSettings;
  readonly #leaders: LeaderView;
  readonly #alarm: Alarm;
  /** The nodes that were sent requests with `acks=0`. */
  readonly #unconfirmed = new Set<number>();
  #isScheduled = false;
  #codecState: 'ready' | 'loading' | Error = 'ready';
  #isInitializing = false;
  #isClosed = false;

  constructor(
    cluster: Cluster,
    settings: ProducerSettings,
    telemetry: { readonly events: Emitter<ClientEvents>; readonly stats: ProducerStats },
    buffer: Pick<RecordBuffer<never, never>, 'release' | 'advance'>,
    onSettled: () => void,
  ) {
    this.#cluster = cluster;
    this.#settings = settings;
    this.#events = telemetry.events;
    this.#stats = telemetry.stats;
    this.#buffer = buffer;
    this.#onSettled = onSettled;
    const { limits, idempotent, compression, compressionLevel, transactionalId, sendsWhenIdle } = settings;
    const transactional = transactionalId !== null;
    const format = {
      compression,
      transactional,
      ...(compressionLevel !== undefined && { compressionLevel }),
    };
    this.core = new SenderCore({ ...limits, idempotent, transactional, sendsWhenIdle, format });
    this.#leaders = {
      leaderOf: (topic, partition) => cluster.metadata.partition(topic, partition)?.leaderId,
      whyNone: (topic, partition) => cluster.whyNoLeader(topic, partition),
    };
    this.#alarm = new Alarm(cluster.runtime, () => this.#run());
    this.waits = new DelayReporter(
      cluster.runtime,
      this.#events,
      this.core.accumulator.active,
      this.#leaders,
    );
    if (!hasCompressor(compression)) void this.#loadCodec(compression);
  }

  /**
   * Schedules the loop in a microtask, so that records appended synchronously are batched even with
   * `lingerMs: 0`.
   */
  wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void NOW.then(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  /** Requests the producer id early, in parallel with the first metadata lookup. */
  prepare(): void {
    if (this.core.lacksProducerId) void this.#initProducerId();
  }

  /** Returns the reason why a batch has not been acknowledged yet, if one is known. */
  delayCauseOf(batch: ProducerBatch): Error | undefined {
    return delayCauseOf(batch, this.#leaders, this.#cluster.runtime.clock.monotonicMs());
  }

  onMetadata(): void {
    this.core.onLeadersChanged(this.#leaders);
    this.wake();
  }

  /** Settles the promises of acknowledged and failed records, and frees their buffer space. */
  settle(): void {
    const nowMs = this.#cluster.runtime.clock.monotonicMs();
    for (const settled of this.core.takeSettled()) {
      const { batch, error } = settled;
      this.#buffer.release(batch.bufferBytes);
      this.#stats.onSettled(batch, error, nowMs);
      const { topic, partition, deliveries } = batch;
      if (error !== undefined)
        this.#events.emit('deliveryFailed', { topic, partition, records: deliveries.length, error });
      deliver(settled);
    }
    this.#buffer.advance();
    this.#onSettled();
  }

  /**
   * Waits until the requests with `acks=0` have left this process and reached their nodes. A node starts the requests
   * of a connection in order, so its response to an empty one confirms all earlier ones.
   */
  confirmSent(timeoutMs: number): Promise<unknown> {
    const empty = { transactionalId: null, acks: 1, timeoutMs: 0, topicData: [] };
    return Promise.allSettled(
      [...this.#unconfirmed].map((nodeId) => this.#cluster.send(nodeId, Produce, empty, { timeoutMs })),
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#alarm.clear();
    this.waits.close();
  }

  #run(): void {
    if (this.#isClosed || this.#codecState === 'loading') return;
    if (this.#codecState instanceof Error) this.core.failAll(this.#codecState);
    const plan = this.core.plan(this.#leaders, this.#cluster.runtime.clock.monotonicMs());
    for (const work of plan.requests) void this.#send(work);
    if (plan.needsMetadata) this.#cluster.requestUpdate();
    if (plan.needsProducerId) void this.#initProducerId();
    this.#alarm.set(plan.wakeAtMs);
    this.waits.watch();
    this.settle();
  }

  /** Loads the compression codec. No batch is sealed or sent until it has loaded. */
  async #loadCodec(compression: number): Promise<void> {
    this.#codecState = 'loading';
    try {
      await loadCompressor(compression);
      this.#codecState = 'ready';
    } catch (error) {
      this.#codecState = asError(error);
    }
    this.#run();
  }

  /** Sends one Produce request and passes its response or error to `SenderCore`. */
  async #send(work: ProduceWork): Promise<void> {
    const { acks, limits } = this.#settings;
    const topicIdOf = (topic: string) => this.#cluster.metadata.topic(topic)?.topicId ?? ZERO_UUID;
    const { clock } = this.#cluster.runtime;
    const sentAtMs = clock.monotonicMs();
    this.#stats.requestsInFlight++;
    const exchange = produceExchange(work, topicIdOf, this.#settings);
    try {
      const response = await this.#cluster.send(work.nodeId, Produce, exchange.request, {
        timeoutMs: limits.requestTimeoutMs,
        oneWay: acks === 0,
        isAbandoned: () => this.core.isAbandoned(work),
      });
      const latencyMs = clock.monotonicMs() - sentAtMs;
      this.#stats.latencyMs.observe(latencyMs);
      this.core.linger?.observe(work.nodeId, latencyMs);
      if (acks === 0) this.#completeWithoutAck(work);
      else this.#onResponse(work, exchange, response);
    } catch (error) {
      this.core.onRequestFailed(work, error as Error, this.#retryAtMs(work));
      for (const batch of work.batches) this.#reportRetry(batch, error as Error);
      this.#cluster.runtime.logger.info(
        { node: work.nodeId, batches: work.batches.length, err: error },
        'A produce request failed and will be retried',
      );
    }
    this.#stats.requestsInFlight--;
    this.core.onRequestDone(work);
    this.settle();
    // Let the callers of the last response run first, so that their next records join those that wait.
    if (this.#stats.requestsInFlight === 0 && this.core.linger?.isBusy)
      this.#cluster.runtime.timers.soon(() => this.wake());
    else this.wake();
  }

  /**
   * Requests a producer id, retrying indefinitely. Batches that wait for it expire by their own delivery
   * timeout.
   */
  async #initProducerId(): Promise<void> {
    if (this.#isInitializing) return;
    this.#isInitializing = true;
    try {
      const { producerId, producerEpoch } = await this.#cluster.retry(Number.POSITIVE_INFINITY, async () => {
        if (this.#isClosed) throw closedError('producer');
        try {
          const response = await this.#cluster.sendHedged(InitProducerId, NEW_PRODUCER);
          if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode);
          return response;
        } catch (error) {
          this.core.onNoProducerId(error as Error);
          throw error;
        }
      });
      this.core.setProducerId(producerId, producerEpoch);
    } catch (error) {
      this.core.failAll(error as Error);
    } finally {
      this.#isInitializing = false;
      this.settle();
      this.wake();
    }
  }

  #onResponse(work: ProduceWork, exchange: ProduceExchange, response: ProduceResponse): void {
    const retryAtMs = this.#retryAtMs(work);
    for (const { batch, topicId, result } of partitionResponsesOf(work, exchange, response)) {
      this.core.onResponse(work, batch, result, retryAtMs);
      if (result.errorCode === ERROR_CODE.NONE) continue;
      const { name, action } = errorDefinition(result.errorCode);
      const { topic, partition, attempts } = batch;
      this.#cluster.runtime.logger.info(
        { topic, partition, attempts, error: name },
        'A broker rejected a record batch',
      );
      this.#reportRetry(batch, errorFor(result.errorCode, result.errorMessage));
      const { leaderId, leaderEpoch } = result.currentLeader;
      if (leaderId >= 0) this.#cluster.leaderHint(topicId, partition, leaderId, leaderEpoch);
      else if (action === 'refresh-metadata') this.#cluster.requestUpdate();
    }
  }

  /** Updates the metrics and emits an event if a failed batch was split or will be retried. */
  #reportRetry(batch: ProducerBatch, error: Error): void {
    const { topic, partition, attempts, count, sizeBytes } = batch;
    if (batch.state === 'split') {
      this.#stats.batchesSplit++;
      this.#events.emit('batchSplit', { topic, partition, records: count, bytes: sizeBytes });
    } else if (batch.state === 'retry') {
      this.#stats.retries++;
      this.#cluster.noteRetry('produce', error, attempts, { topic, partition }, this.#events);
    }
  }

  /** With `acks=0` there is no response, so batches count as delivered once they are sent. */
  #completeWithoutAck(work: ProduceWork): void {
    const success = { errorCode: ERROR_CODE.NONE, baseOffset: -1, logAppendTimeMs: -1 };
    this.#unconfirmed.add(work.nodeId);
    for (const batch of work.batches) this.core.onResponse(work, batch, success, 0);
  }

  #retryAtMs(work: ProduceWork): number {
    const { clock, random } = this.#cluster.runtime;
    // Count only attempts on the same node, so that a new leader does not inherit the old leader's backoff
    // (KIP-951).
    const attempts = Math.max(...work.batches.map((batch) => batch.attemptsOnNode));
    return clock.monotonicMs() + retryDelayMs(this.#cluster.limits, attempts, random);
  }
}

/** Builds the Produce request for a set of batches. */
function produceExchange(
  work: ProduceWork,
  topicIdOf: (topic: string) => string,
  { transactionalId, acks, limits }: ProducerSettings,
): ProduceExchange {
  const topics = new Map<string, RequestTopic>();
  const topicIds = new Map<string, string>();
  for (const batch of work.batches) {
    let topic = topics.get(batch.topic);
    if (topic === undefined) {
      topic = { topicId: topicIdOf(batch.topic), partitionData: [] };
      topics.set(batch.topic, topic);
      topicIds.set(batch.topic, topic.topicId);
    }
    const { partition: index, expectedEndOffset } = batch;
    topic.partitionData.push({ index, records: [batch.bytes()], expectedEndOffset });
  }
  const timeoutMs = limits.requestTimeoutMs;
  return { request: { transactionalId, acks, timeoutMs, topicData: [...topics.values()] }, topicIds };
}

/**
 * Pairs each batch with its partition response. A missing response is treated as a timeout, with unknown
 * outcome.
 */
function partitionResponsesOf(
  work: ProduceWork,
  { topicIds }: ProduceExchange,
  { responses }: ProduceResponse,
): { readonly batch: ProducerBatch; readonly topicId: string; readonly result: PartitionResponse }[] {
  const results = new Map(
    responses.map(({ topicId, partitionResponses }) => [
      topicId,
      new Map(partitionResponses.map((result) => [result.index, result])),
    ]),
  );
  return work.batches.map((batch) => {
    const topicId = topicIds.get(batch.topic) as string;
    return { batch, topicId, result: results.get(topicId)?.get(batch.partition) ?? missing(batch.partition) };
  });
}

const missing = (index: number): PartitionResponse => ({
  index,
  errorCode: ERROR_CODE.REQUEST_TIMED_OUT,
  baseOffset: -1,
  logAppendTimeMs: -1,
  logStartOffset: -1,
  errorMessage: 'the response omitted this partition',
  currentLeader: { leaderId: -1, leaderEpoch: -1 },
});

function deliver({ batch, offset, appendTimeMs, error, skipped }: Settled): void {
  const { topic, partition, deliveries, tags } = batch;
  for (let i = 0, next = 0; i < deliveries.length; i++) {
    const skip = skipped?.[next]?.batchIndex === i ? skipped[next++] : undefined;
    const delivery = deliveries[i] as Delivery;
    const tag = tags[i] as number;
    if (error !== undefined) delivery.failed(tag, error);
    else if (skip?.errorCode) {
      const cause = errorFor(skip.errorCode, skip.errorMessage);
      const details = {
        topic,
        partition,
        maybeWritten: MAYBE_WRITTEN.has(cause.code),
        retriable: false,
        cause,
      };
      delivery.failed(tag, new DeliveryError('DELIVERY_FAILED', cause.message, details));
    } else
      delivery.delivered(tag, topic, partition, offset < 0 ? -1 : offset + i, appendTimeMs, skip && true);
  }
}
