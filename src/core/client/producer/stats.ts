/** Counts what a producer sends, for its metrics. */

import { Histogram, type ProducerMetrics } from '../metrics.ts';
import type { ProducerBatch } from './accumulator.ts';

export class ProducerStats {
  readonly latencyMs = new Histogram();
  readonly #batchBytes = new Histogram();
  readonly #recordsPerBatch = new Histogram();
  readonly #deliveryLatencyMs = new Histogram();
  recordsSent = 0;
  #bytesSent = 0;
  #uncompressedBytes = 0;
  recordsFailed = 0;
  retries = 0;
  batchesSplit = 0;
  requestsInFlight = 0;

  onSettled(batch: ProducerBatch, error: Error | undefined, nowMs: number): void {
    if (error !== undefined) {
      this.recordsFailed += batch.count;
      return;
    }
    this.recordsSent += batch.count;
    this.#bytesSent += batch.sizeBytes;
    this.#uncompressedBytes += batch.uncompressedBytes;
    this.#batchBytes.observe(batch.sizeBytes);
    this.#recordsPerBatch.observe(batch.count);
    this.#deliveryLatencyMs.observe(nowMs - batch.createdAtMs);
  }

  snapshot(bufferedBytes: number): ProducerMetrics {
    return {
      recordsSent: this.recordsSent,
      recordsFailed: this.recordsFailed,
      bytesSent: this.#bytesSent,
      batchBytes: this.#batchBytes.snapshot(),
      recordsPerBatch: this.#recordsPerBatch.snapshot(),
      compressionRatio: this.#uncompressedBytes === 0 ? 1 : this.#bytesSent / this.#uncompressedBytes,
      retries: this.retries,
      batchesSplit: this.batchesSplit,
      requestsInFlight: this.requestsInFlight,
      requestLatencyMs: this.latencyMs.snapshot(),
      deliveryLatencyMs: this.#deliveryLatencyMs.snapshot(),
      bufferedBytes,
    };
  }
}
