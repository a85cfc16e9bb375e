import { ERROR_CODE, errorDefinition, errorFor } from '../../protocol/errors.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import { Produce, type ProduceRequest, type ProduceResponse } from '../../protocol/messages/produce.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { ClientEvents } from '../client-events.ts';
import { backoffMs } from '../cluster/backoff.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Emitter } from '../emitter.ts';
import { closedError } from '../errors.ts';
import type { ProducerBatch } from './accumulator.ts';
import type { ProducerSettings } from './options.ts';
import type { SenderCore } from './sender.ts';
import type { ProduceWork } from './sender-types.ts';
import type { ProducerStats } from './stats.ts';

type RequestTopic = ProduceRequest['topicData'][number];
type Answer = ProduceResponse['responses'][number]['partitionResponses'][number];

interface ProduceExchange {
  readonly request: ProduceRequest;
  /** The topic ids used in the request, by name. A topic may be recreated before the response arrives. */
  readonly topicIds: ReadonlyMap<string, string>;
}

interface Watch {
  readonly events: Emitter<ClientEvents>;
  readonly stats: ProducerStats;
}

const NEW_PRODUCER = {
  transactionalId: null,
  transactionTimeoutMs: 0,
  producerId: -1,
  producerEpoch: -1,
} as const;

export class ProduceExchanges {
  readonly #cluster: Cluster;
  readonly #settings: ProducerSettings;
  readonly #core: SenderCore;
  readonly #watch: Watch;
  /** Called when the sender has learned something, so that it can plan its next requests. */
  readonly #onChange: () => void;
  #initializing = false;
  #closed = false;

  constructor(
    cluster: Cluster,
    settings: ProducerSettings,
    core: SenderCore,
    watch: Watch,
    onChange: () => void,
  ) {
    this.#watch = watch;
    this.#cluster = cluster;
    this.#settings = settings;
    this.#core = core;
    this.#onChange = onChange;
  }

  /** Sends one Produce request and reports the outcome to the core. */
  async carryOut(work: ProduceWork): Promise<void> {
    const { acks, limits } = this.#settings;
    const topicIdOf = (topic: string) => this.#cluster.metadata.topic(topic)?.topicId ?? ZERO_UUID;
    const { clock } = this.#cluster.runtime;
    const { stats } = this.#watch;
    const sentAtMs = clock.monotonicMs();
    stats.requestsInFlight++;
    const exchange = produceExchange(work, topicIdOf, this.#settings);
    try {
      const response = await this.#cluster.send(work.nodeId, Produce, exchange.request, {
        timeoutMs: limits.requestTimeoutMs,
        oneWay: acks === 0,
      });
      stats.latencyMs.observe(clock.monotonicMs() - sentAtMs);
      if (acks === 0) this.#acceptUnseen(work);
      else this.#onResponse(work, exchange, response);
    } catch (error) {
      this.#core.onRequestFailed(work, error as Error, this.#retryAtMs(work));
      for (const batch of work.batches) this.#note(batch, error as Error);
      this.#cluster.runtime.logger.info(
        { node: work.nodeId, batches: work.batches.length, err: error },
        'A produce request failed and will be retried',
      );
    }
    stats.requestsInFlight--;
    this.#core.onRequestDone(work);
    this.#onChange();
  }

  /**
   * Requests a producer id, retrying indefinitely. Batches that wait for it expire by their own delivery
   * timeout.
   */
  async initialize(): Promise<void> {
    if (this.#initializing) return;
    this.#initializing = true;
    try {
      const { producerId, producerEpoch } = await this.#cluster.retry(Number.POSITIVE_INFINITY, async () => {
        if (this.#closed) throw closedError('producer');
        try {
          const response = await this.#cluster.askAny(InitProducerId, NEW_PRODUCER);
          if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode);
          return response;
        } catch (error) {
          this.#core.onNoProducerId(error as Error);
          throw error;
        }
      });
      this.#core.setProducerId(producerId, producerEpoch);
    } catch (error) {
      this.#core.failAll(error as Error);
    } finally {
      this.#initializing = false;
      this.#onChange();
    }
  }

  close(): void {
    this.#closed = true;
  }

  #onResponse(work: ProduceWork, exchange: ProduceExchange, response: ProduceResponse): void {
    const retryAtMs = this.#retryAtMs(work);
    for (const { batch, topicId, answer } of answersOf(work, exchange, response)) {
      this.#core.onResponse(work, batch, answer, retryAtMs);
      if (answer.errorCode === ERROR_CODE.NONE) continue;
      const { name, action } = errorDefinition(answer.errorCode);
      const { topic, partition, attempts } = batch;
      this.#cluster.runtime.logger.info(
        { topic, partition, attempts, error: name },
        'A broker rejected a record batch',
      );
      this.#note(batch, errorFor(answer.errorCode, answer.errorMessage));
      const { leaderId, leaderEpoch } = answer.currentLeader;
      if (leaderId >= 0) this.#cluster.leaderHint(topicId, partition, leaderId, leaderEpoch);
      else if (action === 'refresh-metadata') this.#cluster.requestUpdate();
    }
  }

  /** Updates the metrics and emits an event if a failed batch was split or will be retried. */
  #note(batch: ProducerBatch, error: Error): void {
    const { events, stats } = this.#watch;
    const { topic, partition, attempts, count, sizeBytes } = batch;
    if (batch.state === 'split') {
      stats.batchesSplit++;
      events.emit('batchSplit', { topic, partition, records: count, bytes: sizeBytes });
    } else if (batch.state === 'retry') {
      stats.retries++;
      this.#cluster.noteRetry('produce', error, attempts, { topic, partition }, events);
    }
  }

  #acceptUnseen(work: ProduceWork): void {
    const unseen = { errorCode: ERROR_CODE.NONE, baseOffset: -1, logAppendTimeMs: -1 };
    for (const batch of work.batches) this.#core.onResponse(work, batch, unseen, 0);
  }

  #retryAtMs(work: ProduceWork): number {
    const { clock, random } = this.#cluster.runtime;
    // Count only attempts on the same node, so that a new leader does not inherit the old leader's backoff
    // (KIP-951).
    const attempts = Math.max(...work.batches.map((batch) => batch.attemptsThere));
    return clock.monotonicMs() + backoffMs(this.#cluster.limits, attempts, random);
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
function answersOf(
  work: ProduceWork,
  { topicIds }: ProduceExchange,
  { responses }: ProduceResponse,
): { readonly batch: ProducerBatch; readonly topicId: string; readonly answer: Answer }[] {
  const answers = new Map(
    responses.map(({ topicId, partitionResponses }) => [
      topicId,
      new Map(partitionResponses.map((answer) => [answer.index, answer])),
    ]),
  );
  return work.batches.map((batch) => {
    const topicId = topicIds.get(batch.topic) as string;
    return { batch, topicId, answer: answers.get(topicId)?.get(batch.partition) ?? missing(batch.partition) };
  });
}

const missing = (index: number): Answer => ({
  index,
  errorCode: ERROR_CODE.REQUEST_TIMED_OUT,
  baseOffset: -1,
  logAppendTimeMs: -1,
  logStartOffset: -1,
  errorMessage: 'the response omitted this partition',
  currentLeader: { leaderId: -1, leaderEpoch: -1 },
});
