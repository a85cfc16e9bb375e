/** Retries the HTTP API's requests to partition leaders through a failover. */

import type { Produced } from '../core/cluster/metadata/leader-client.ts';
import { redirectOf } from '../core/cluster/metadata/sections/freezes.ts';
import { asError } from '../core/platform/as-error.ts';
import { boundedLogger } from '../core/platform/logging/bounded-logger.ts';
import type { Logger } from '../core/platform/ports.ts';
import { backoffMs, sleep } from '../core/platform/time/retry.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../core/protocol/errors/errors.ts';
import { LOOKUP_RECORDS_MAX } from '../core/protocol/messages/lookup-keys.ts';
import { FROM } from '../core/protocol/messages/subscribe.ts';
import { verifyFetched } from '../core/protocol/reading/verify-fetched.ts';
import { splitBatches } from '../core/protocol/records/record-batch.ts';
import type { Batch } from './batches.ts';
import { HttpError, httpErrorOf } from './errors.ts';
import type { HttpApiHost } from './host.ts';
import { HTTP_API_METRICS } from './metrics.ts';
import { noTopic } from './topics.ts';

/** Longer than a failover by session timeout, and shorter than the usual timeouts of HTTP proxies. */
const RETRY_FOR_MS = 20_000;
const LOOKUP_BYTES = 2 ** 20;
const LOOKUP_BACKOFF_MS = { min: 50, max: 400 };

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
    return this.#retry(topicId, partition, async () => {
      const result = await this.#host.leaders.produce(topicId, partition, bytes);
      const { errorCode, errorMessage, baseOffset, logAppendTimeMs, skippedRecords = [] } = result;
      if (errorCode === ERROR_CODE.NONE) return { baseOffset, logAppendTimeMs, skippedRecords };
      throw errorFor(errorCode, result.recordErrors?.[0]?.batchIndexErrorMessage ?? errorMessage);
    });
  }

  /** Reads at least one batch of partition 0 without waiting. An offset below the log start yields no records. */
  fetch(topicId: string, offset: number, maxBytes: number): Promise<Fetched> {
    const { leaders } = this.#host;
    const reads = [{ topicId, partition: 0, offset, lastFetchedEpoch: -1 }];
    const options = { isolationLevel: 0, maxWaitMs: 0, maxBytes, partitionMaxBytes: maxBytes };
    return this.#retry(topicId, 0, async () => {
      const response = await leaders.fetch(leaders.leaderOf(topicId, 0), reads, options);
      const result = response.responses[0]?.partitions[0];
      verifyFetched(result?.records ?? [], `${topicId}-0`);
      if (result && (result.errorCode === ERROR_CODE.NONE || result.logStartOffset > offset)) return result;
      throw errorFor(result?.errorCode ?? response.errorCode);
    });
  }

  /** Reads the batch at an offset of partition 0. Returns undefined if the offset is outside of the log. */
  batchAt(topicId: string, offset: number): Promise<Uint8Array | undefined> {
    return this.#retry(topicId, 0, async () => {
      const { records, logStartOffset } = await this.fetch(topicId, offset, 1);
      const [batch] = records.flatMap(splitBatches);
      // A new leader's high watermark may lag, and it lists the end of the log only once that is current (KIP-207).
      if (!batch && offset >= logStartOffset && offset < (await this.offsetAt(topicId, 0, FROM.latest, 0)))
        throw new KafkaError('OFFSET_NOT_AVAILABLE');
      return batch;
    });
  }

  /**
   * Yields the batches of partition 0 that have one of the keys, newest first, at least down to the offset `from`.
   *
   * @param before The offset below which to read, or -1 for all that was acknowledged
   */
  async *lookUp(
    topicId: string,
    keys: Uint8Array[],
    from: number,
    before: number,
  ): AsyncGenerator<readonly Uint8Array[]> {
    const { leaders, context } = this.#host;
    for (let offset = before, isComplete = false; !isComplete;) {
      const page = await this.#retry(topicId, 0, async () => {
        const { leader = -1, leaderEpoch = -1 } = context.image().partition(topicId, 0) ?? {};
        const { partitions } = await leaders.lookupKeys(leader, {
          topic: context.image().topics.get(topicId)?.name ?? '',
          topicId,
          partitions: [{ partition: 0, currentLeaderEpoch: leaderEpoch, offset, leaderEpoch: -1 }],
          keys,
          keyPrefixes: [],
          isBackward: true,
          newestOnly: false,
          isolationLevel: 0,
          skipsOpenTransactions: false,
          maxRecords: LOOKUP_RECORDS_MAX,
          maxBytes: LOOKUP_BYTES,
        });
        const [result] = partitions;
        if (result?.errorCode !== ERROR_CODE.NONE)
          throw errorFor(result?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR, result?.errorMessage);
        // This node may still take a deposed leader for the current one.
        if (result.endOffset < before) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
        return result;
      });
      offset = page.nextOffset;
      isComplete = page.isComplete || offset <= from;
      yield page.records;
    }
  }

  /** Returns the first offset at a time or a value of `FROM`, or the end of the partition if there is none. */
  async offsetAt(
    topicId: string,
    partition: number,
    timestamp: number,
    isolationLevel: number,
  ): Promise<number> {
    const list = (time: number) =>
      this.#retry(topicId, partition, async () => {
        const { errorCode, offset } = await this.#host.leaders.listOffset(
          topicId,
          partition,
          time,
          isolationLevel,
        );
        if (errorCode === ERROR_CODE.NONE) return offset;
        throw errorFor(errorCode);
      });
    if (timestamp < 0) return list(timestamp);
    // The end is read first, so that a record written between the two requests is not skipped.
    const [end, found] = [await list(FROM.latest), await list(timestamp)];
    return found < 0 ? end : found;
  }

  /** Returns the `onFailure` of one lookup, which waits for a failover as long as other requests do. */
  lookupRetries(topic: string): (error: unknown, failures: number) => Promise<void> {
    const { meter, context } = this.#host;
    const deadlineMs = context.clock.monotonicMs() + RETRY_FOR_MS;
    return async (error, failures) => {
      const isMissing = error instanceof KafkaError && error.code.startsWith('UNKNOWN_TOPIC');
      if (isMissing && !context.image().topicByName(topic)) throw noTopic(topic);
      const isTransient = httpErrorOf(error)?.status === 503 && !(error instanceof HttpError);
      if (!isTransient || context.clock.monotonicMs() >= deadlineMs) throw error;
      meter.counter(HTTP_API_METRICS.retries).add();
      await sleep(context.timers, backoffMs(failures, LOOKUP_BACKOFF_MS.min, LOOKUP_BACKOFF_MS.max));
    };
  }

  #retry<T>(topicId: string, partition: number, attempt: () => Promise<T>): Promise<T> {
    const { leaders, meter, context } = this.#host;
    const name = () => context.image().topics.get(topicId)?.name;
    const deleted = () => Promise.reject(new KafkaError('UNKNOWN_TOPIC_ID', 'the topic was deleted'));
    return leaders.retry(() => (name() === undefined ? deleted() : attempt()), {
      forMs: RETRY_FOR_MS,
      isFinal: (error) =>
        error instanceof KafkaError &&
        ((error.code === 'UNKNOWN_TOPIC_ID' && name() === undefined) ||
          // A write that has waited during a planned switch can only succeed on the other cluster.
          (error.code === 'NOT_ENOUGH_REPLICAS' &&
            redirectOf(context.image())?.topics.has(topicId) === true)),
      onRetry: (error) => {
        meter.counter(HTTP_API_METRICS.retries).add();
        const fields = { topic: name(), partition, reason: asError(error).message };
        this.#logger.info(fields, 'Retrying a request of the HTTP API');
      },
      expired: (error) =>
        new HttpError(
          503,
          'REQUEST_TIMED_OUT',
          `${name() ?? topicId}-${partition} was unavailable for ${RETRY_FOR_MS} ms, and the outcome is unknown: ${asError(error).message}`,
        ),
    });
  }
}
