/** Client metrics. They are cheap enough to be always enabled, and snapshots are plain objects. */

import type { TopicPartition } from './topic-partition.ts';

/**
 * A summary of all values observed so far. Percentiles are accurate to within 10 %. All fields are 0 until
 * the first observation.
 */
export interface Distribution {
  /** The number of observed values. */
  readonly count: number;
  /** The sum of all values. */
  readonly sum: number;
  /** The arithmetic mean. */
  readonly mean: number;
  /** The largest value. */
  readonly max: number;
  /** The median. */
  readonly p50: number;
  /** The 99th percentile. */
  readonly p99: number;
}

/** The ratio between consecutive bucket bounds. It keeps every value within 10 % of its bucket's midpoint. */
const GROWTH = 1.2;
const LOG_GROWTH = Math.log(GROWTH);
/** Observed values at or below this threshold count as zero in the percentiles. */
const VALUE_MIN = 0.01;

export class Histogram {
  readonly #buckets: number[] = [];
  #count = 0;
  #sum = 0;
  #max = 0;

  observe(value: number): void {
    this.#count++;
    this.#sum += value;
    if (value > this.#max) this.#max = value;
    const bucket = value <= VALUE_MIN ? 0 : 1 + Math.floor(Math.log(value / VALUE_MIN) / LOG_GROWTH);
    this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + 1;
  }

  snapshot(): Distribution {
    const mean = this.#count === 0 ? 0 : this.#sum / this.#count;
    const [count, sum, max] = [this.#count, this.#sum, this.#max];
    return { count, sum, mean, max, p50: this.#quantile(0.5), p99: this.#quantile(0.99) };
  }

  #quantile(q: number): number {
    let left = q * this.#count;
    for (const [bucket, count = 0] of this.#buckets.entries()) {
      left -= count;
      if (left > 0 || count === 0) continue;
      return bucket === 0 ? 0 : Math.min(this.#max, VALUE_MIN * GROWTH ** (bucket - 0.5));
    }
    return 0;
  }
}

/** Connection and request metrics since the client was created, including its producers and consumers. */
export interface ClientMetrics {
  /** The number of currently open connections. */
  readonly connections: number;
  /** The number of connections established. */
  readonly connects: number;
  /** The number of lost connections and failed connection attempts. */
  readonly disconnects: number;
  /** The number of requests sent, including failed ones. */
  readonly requests: number;
  /** The number of requests that failed as a whole, for example by a timeout or a disconnect. */
  readonly requestsFailed: number;
  /** The number of requests currently awaiting a response. */
  readonly requestsInFlight: number;
  /** The request latency in milliseconds, including the wait time of long-polling fetches. */
  readonly requestLatencyMs: Distribution;
  /** The total throttle time that brokers have imposed, in milliseconds. */
  readonly throttleTimeMs: number;
  /** The number of successful metadata refreshes. */
  readonly metadataRefreshes: number;
  /** The number of partition leader changes observed. */
  readonly leadersMoved: number;
  /** The number of retries of all kinds, including those of producers and consumers. */
  readonly retries: number;
}

/** The metrics of a producer since it was created. */
export interface ProducerMetrics {
  /** The number of records delivered successfully, as defined by `acks`. */
  readonly recordsSent: number;
  /** The number of buffered records whose delivery failed. */
  readonly recordsFailed: number;
  /** The total size of acknowledged batches after compression, in bytes. */
  readonly bytesSent: number;
  /** The size of each acknowledged batch after compression, in bytes. */
  readonly batchBytes: Distribution;
  /** The number of records in each acknowledged batch. */
  readonly recordsPerBatch: Distribution;
  /**
   * The bytes of the batches as sent, divided by their bytes before compression. It is 1 without compression,
   * and before the first batch.
   */
  readonly compressionRatio: number;
  /** The number of batch retries. */
  readonly retries: number;
  /** The number of batches that were split because they exceeded the topic's size limit (KIP-126). */
  readonly batchesSplit: number;
  /** The number of Produce requests currently awaiting a response. */
  readonly requestsInFlight: number;
  /** The latency of Produce requests, in milliseconds. */
  readonly requestLatencyMs: Distribution;
  /** The time from the creation of a batch to its acknowledgement, in milliseconds. */
  readonly deliveryLatencyMs: Distribution;
  /** The current size of records waiting to be sent or acknowledged, in bytes. */
  readonly bufferedBytes: number;
}

/** The metrics of a consumer since it was created, and its current lag. */
export interface ConsumerMetrics {
  /** The number of records returned to the application. */
  readonly recordsConsumed: number;
  /** The number of records skipped by `onDeserializationError`. A skipped batch counts once per offset. */
  readonly recordsSkipped: number;
  /** The total size of the keys and values returned to the application, in bytes. */
  readonly bytesConsumed: number;
  /** The total size of fetched batches before decompression, in bytes. */
  readonly bytesFetched: number;
  /** The number of Fetch requests sent. A consumer that has caught up uses push and sends none. */
  readonly fetches: number;
  /** The number of Fetch requests currently awaiting a response. */
  readonly fetchesInFlight: number;
  /**
   * The fetch latency in milliseconds. It includes long polling, for up to `fetchWaitMs`.
   */
  readonly fetchLatencyMs: Distribution;
  /** The current size of prefetched batches, in bytes. */
  readonly bufferedBytes: number;
  /** The number of retried fetches, position lookups and heartbeats. */
  readonly retries: number;
  /** The number of rebalances that changed this consumer's assignment. */
  readonly rebalances: number;
  /** The number of failed attempts that `run` has scheduled a retry for. */
  readonly handlerRetries?: number;
  /** The number of records that `run` has moved to its `deadLetterTopic`. */
  readonly deadLetters?: number;
  /** The consumer lag of each assigned partition. */
  readonly lag: readonly (TopicPartition & {
    /** The number of records from the first unfinished one, as of the last fetch. Undefined before the first fetch. */
    readonly lag: number | undefined;
  })[];
}
