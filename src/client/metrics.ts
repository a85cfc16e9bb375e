/** Counts what a client does, cheaply enough to be always on. Snapshots are plain objects. */

import type { TopicPartition } from './topic-partition.ts';

/**
 * Sums up the values of a quantity since the start. Quantiles are right to within a tenth. Every field is
 * zero while there are no values.
 */
export interface Distribution {
  readonly count: number;
  readonly sum: number;
  readonly mean: number;
  readonly max: number;
  readonly p50: number;
  readonly p99: number;
}

/**
 * Each bucket is wider than the one before by this factor, so its values are within a tenth of its middle.
 */
const GROWTH = 1.2;
const LOG_GROWTH = Math.log(GROWTH);
/** Values up to this one count as zero in the quantiles. */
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

/** A client's connections and requests, those of its producers and consumers included. */
export interface ClientMetrics {
  /** Connections that are open now. */
  readonly connections: number;
  readonly connects: number;
  readonly disconnects: number;
  /** All requests since the start, whatever came of them; `requestsFailed` counts those without an answer. */
  readonly requests: number;
  readonly requestsFailed: number;
  readonly requestsInFlight: number;
  /** Includes long polls. */
  readonly requestLatencyMs: Distribution;
  /** The sum of all delays by which brokers slowed this client down. */
  readonly throttleTimeMs: number;
  readonly metadataRefreshes: number;
  readonly leadersMoved: number;
  /** Counts everything that was tried again, by producers and consumers too. */
  readonly retries: number;
}

/** A producer's numbers since it was made. */
export interface ProducerMetrics {
  /** Records that were acknowledged as `acks` asks. */
  readonly recordsSent: number;
  /** Records that were given up: their promises were rejected. */
  readonly recordsFailed: number;
  /** Bytes of the acknowledged batches, as they went over the wire. */
  readonly bytesSent: number;
  /** Bytes of each acknowledged batch, as it went over the wire. */
  readonly batchBytes: Distribution;
  readonly recordsPerBatch: Distribution;
  /**
   * The bytes of the batches as sent, divided by their bytes before compression. It is 1 without compression,
   * and before the first batch.
   */
  readonly compressionRatio: number;
  /** Batches sent again. */
  readonly retries: number;
  /** Batches that were too large for their topic and went in halves (KIP-126). */
  readonly batchesSplit: number;
  readonly requestsInFlight: number;
  readonly requestLatencyMs: Distribution;
  /** The time from the first record of a batch to its acknowledgement. */
  readonly deliveryLatencyMs: Distribution;
  /** Bytes of records that wait to be sent or acknowledged. */
  readonly bufferedBytes: number;
}

/** A consumer's numbers since it was made, and how far it is behind. */
export interface ConsumerMetrics {
  /** Records that were handed out to the application. */
  readonly recordsConsumed: number;
  /** Records that `onDeserializationError` skipped. A batch counts with all its offsets. */
  readonly recordsSkipped: number;
  /** Bytes of keys and values that were handed out. */
  readonly bytesConsumed: number;
  /** Bytes of batches as they came over the wire. */
  readonly bytesFetched: number;
  readonly fetches: number;
  readonly fetchesInFlight: number;
  /** Includes long polls: the fetches of an idle consumer take as long as `fetchWaitMs`. */
  readonly fetchLatencyMs: Distribution;
  /** Bytes that were fetched ahead of the application. */
  readonly bufferedBytes: number;
  readonly retries: number;
  /** Counts how often the group changed this consumer's partitions. */
  readonly rebalances: number;
  /**
   * For each partition the number of records beyond the position, as of the last fetch; undefined before the
   * first.
   */
  readonly lag: readonly (TopicPartition & { readonly lag: number | undefined })[];
}
