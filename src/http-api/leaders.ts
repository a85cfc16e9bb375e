/** Sends requests to partition leaders with the node's identity, and retries them through a failover. */

import { asError } from '../platform/as-error.ts';
import { boundedLogger } from '../platform/logging/bounded-logger.ts';
import type { Logger } from '../platform/ports.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../protocol/errors.ts';
import { Fetch } from '../protocol/messages/fetch.ts';
import { ListOffsets } from '../protocol/messages/list-offsets.ts';
import { Produce, type ProduceResponse } from '../protocol/messages/produce.ts';
import { FROM } from '../protocol/messages/subscribe.ts';
import { RpcError } from '../transport/rpc-error.ts';
import type { Batch } from './batches.ts';
import { HttpError } from './errors.ts';
import { type HttpApiHost, sleep } from './host.ts';
import { HTTP_API_METRICS } from './metrics.ts';

/** Longer than a failover by session timeout, and shorter than the usual timeouts of HTTP proxies. */
const RETRY_FOR_MS = 20_000;
const RETRY_INTERVAL_MS = 100;
const PRODUCE_TIMEOUT_MS = 3_000;

type Produced = ProduceResponse['responses'][number]['partitionResponses'][number];
export type Appended = Pick<Produced, 'baseOffset' | 'logAppendTimeMs' | 'skippedRecords'>;

interface Fetched {
  readonly records: readonly Uint8Array[];
  readonly highWatermark: number;
  readonly logStartOffset: number;
}

export class Leaders {
  readonly #host: HttpApiHost;
  readonly #logger: Logger;

  constructor(host: HttpApiHost) {
    this.#host = host;
    this.#logger = boundedLogger(host.context.logger, host.context.clock);
  }

  /** Writes a batch with `acks=all`. */
  append({ topicId, partition, bytes }: Omit<Batch, 'indexes'>): Promise<Appended> {
    return this.#retry(topicId, partition, async (leaderId, name) => {
      // A local leader stamps the batch and keeps it, so each attempt gets a copy.
      const partitionData = [{ index: partition, records: [Buffer.from(bytes)], expectedEndOffset: -1 }];
      const { responses } = await this.#host.send(leaderId, Produce, {
        transactionalId: null,
        acks: -1,
        timeoutMs: PRODUCE_TIMEOUT_MS,
        topicData: [{ name, topicId, partitionData }],
      });
      const result = responses[0]?.partitionResponses[0] as Produced;
      const { errorCode, errorMessage, baseOffset, logAppendTimeMs, skippedRecords = [] } = result;
      if (errorCode === ERROR_CODE.NONE) return { baseOffset, logAppendTimeMs, skippedRecords };
      throw errorFor(errorCode, result.recordErrors?.[0]?.batchIndexErrorMessage ?? errorMessage);
    });
  }

  /** Reads at least one batch of partition 0 without waiting. An offset below the log start yields no records. */
  fetch(topicId: string, fetchOffset: number, maxBytes: number): Promise<Fetched> {
    const position = { partition: 0, fetchOffset, currentLeaderEpoch: -1, lastFetchedEpoch: -1 };
    return this.#retry(topicId, 0, async (leaderId, topic) => {
      const response = await this.#host.send(leaderId, Fetch, {
        replicaId: -1,
        replicaState: { replicaId: -1, replicaEpoch: -1 },
        maxWaitMs: 0,
        minBytes: 0,
        maxBytes,
        isolationLevel: 0,
        sessionId: 0,
        sessionEpoch: -1,
        topics: [
          { topic, topicId, partitions: [{ ...position, logStartOffset: -1, partitionMaxBytes: maxBytes }] },
        ],
        forgottenTopicsData: [],
        rackId: '',
      });
      const result = response.responses[0]?.partitions[0];
      if (result && (result.errorCode === ERROR_CODE.NONE || result.logStartOffset > fetchOffset))
        return result;
      throw errorFor(result?.errorCode ?? response.errorCode);
    });
  }

  /** Returns the first offset at a time or a value of `FROM`, or the end of the partition if there is none. */
  async offsetAt(
    topicId: string,
    partition: number,
    timestamp: number,
    isolationLevel: number,
  ): Promise<number> {
    const list = (time: number) =>
      this.#retry(topicId, partition, async (leaderId, name) => {
        const partitions = [{ partitionIndex: partition, currentLeaderEpoch: -1, timestamp: time }];
        const request = { replicaId: -1, isolationLevel, topics: [{ name, partitions }] };
        const result = (await this.#host.send(leaderId, ListOffsets, request)).topics[0]?.partitions[0];
        if (result?.errorCode === ERROR_CODE.NONE) return result.offset;
        throw errorFor(result?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR);
      });
    if (timestamp < 0) return list(timestamp);
    // The end is read first, so that a record written between the two requests is not skipped.
    const [end, found] = [await list(FROM.latest), await list(timestamp)];
    return found < 0 ? end : found;
  }

  async #retry<T>(
    topicId: string,
    partition: number,
    attempt: (leaderId: number, name: string) => Promise<T>,
  ): Promise<T> {
    const { clock, timers, image } = this.#host.context;
    const deadlineMs = clock.monotonicMs() + RETRY_FOR_MS;
    for (;;) {
      const topic = image().topics.get(topicId);
      if (!topic) throw new KafkaError('UNKNOWN_TOPIC_ID', 'the topic was deleted');
      try {
        const leaderId = topic.partitions[partition]?.leader ?? -1;
        if (leaderId < 0) throw new KafkaError('LEADER_NOT_AVAILABLE');
        return await attempt(leaderId, topic.name);
      } catch (error) {
        if (!isTransient(error)) throw error;
        const reason = asError(error).message;
        if (clock.monotonicMs() >= deadlineMs)
          throw new HttpError(
            503,
            'REQUEST_TIMED_OUT',
            `${topic.name}-${partition} was unavailable for ${RETRY_FOR_MS} ms, and the outcome is unknown: ${reason}`,
          );
        this.#host.meter.counter(HTTP_API_METRICS.retries).add();
        this.#logger.info({ topic: topic.name, partition, reason }, 'Retrying a request of the HTTP API');
        await sleep(timers, RETRY_INTERVAL_MS);
      }
    }
  }
}

const isTransient = (error: unknown): boolean =>
  error instanceof RpcError ||
  (error instanceof KafkaError && (error.retriable || error.code === 'BROKER_NOT_AVAILABLE'));
