/**
 * Bounds the decompression that produce requests cause. Validation runs on the event loop, and 58 kB of gzip
 * can expand to 60 MB, so each batch's output limit is set before decompression starts.
 *
 * Two budgets of `limits.decompressedBytesMax` apply: one per request, and one per second for the whole node,
 * so that the limit cannot be evaded with many requests. The node's budget counts only output beyond
 * `ORDINARY_RATIO_MAX` times the input, so ordinary producers are unaffected by it.
 */

import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Meter } from '../../../platform/ports.ts';
import { TokenBucket } from '../../../platform/time/token-bucket.ts';
import { DECOMPRESSED_BYTES_MAX, hasCodec, loadCodec } from '../../../protocol/codecs/compression.ts';
import { DecompressionLimitError } from '../../../protocol/codecs/corrupt.ts';
import {
  type Decompressor,
  decompressWithin,
  ORDINARY_RATIO_MAX,
} from '../../../protocol/codecs/decompression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { ProduceRequest } from '../../../protocol/messages/produce.ts';
import { compressionOf, RECORD_BATCH_HEADER_BYTES } from '../../../protocol/records/record-batch.ts';
import { BROKER_METRICS } from '../metrics.ts';

/**
 * The minimum that a batch is charged against the decompression budget. Starting a codec takes about as long
 * as decoding this many bytes.
 */
const BATCH_COST_BYTES_MIN = 4096;

export interface DecompressionOptions {
  readonly bytesMax: number;
  readonly clock: Clock;
  readonly meter?: Meter | undefined;
}

export class DecompressionLimiter {
  readonly #bytesMax: number;
  readonly #clock: Clock;
  readonly #meter: Meter;
  readonly #nodeBudget = new TokenBucket();
  #loading: Promise<unknown> | undefined;

  constructor({ bytesMax, clock, meter = silentMeter }: DecompressionOptions) {
    this.#bytesMax = bytesMax;
    this.#clock = clock;
    this.#meter = meter;
  }

  /**
   * Loads the codecs that a request needs; returns undefined if it can proceed at once. While a codec loads, all
   * requests wait, so that they keep their order.
   */
  loadCodecs({ topicData }: Pick<ProduceRequest, 'topicData'>): Promise<unknown> | undefined {
    let missing: Set<number> | undefined;
    for (const { partitionData } of topicData) {
      for (const { records } of partitionData) {
        const [batch] = records;
        if (batch === undefined || batch.length < RECORD_BATCH_HEADER_BYTES) continue;
        if (!hasCodec(compressionOf(batch)))
          missing = (missing ?? new Set<number>()).add(compressionOf(batch));
      }
    }
    if (!missing) return this.#loading;
    // Ignore a codec that fails to load here. The log later rejects the batches that need it.
    const loading = Promise.allSettled([this.#loading, ...[...missing].map(loadCodec)]).then(() => {
      if (this.#loading === loading) this.#loading = undefined;
    });
    this.#loading = loading;
    return loading;
  }

  /** Returns the decompressor for all batches of one request. It throws a `KafkaError` when a budget is spent. */
  forRequest(): Decompressor {
    let requestBytesLeft = this.#bytesMax;
    return (compression, body) => {
      const freeBytes = ORDINARY_RATIO_MAX * (RECORD_BATCH_HEADER_BYTES + body.length);
      const batchBytesMax = Math.min(this.#bytesMax, DECOMPRESSED_BYTES_MAX);
      const nodeBytesLeft = this.#chargeNode(0) > 0 ? freeBytes : batchBytesMax;
      const allowance = Math.min(batchBytesMax, requestBytesLeft, nodeBytesLeft);
      if (allowance <= 0) throw this.#rejection('request');
      // A codec that fails does not report its output size, so a failure is charged the whole allowance.
      let costBytes = allowance;
      try {
        const decompressed = decompressWithin(compression, body, allowance);
        costBytes = Math.max(decompressed.costBytes, BATCH_COST_BYTES_MIN);
        return decompressed.records;
      } catch (error) {
        if (!(error instanceof DecompressionLimitError)) throw error;
        if (allowance === batchBytesMax) throw this.#rejection('batch');
        throw this.#rejection(allowance === requestBytesLeft ? 'request' : 'node');
      } finally {
        requestBytesLeft -= costBytes;
        this.#chargeNode(Math.max(0, costBytes - freeBytes));
      }
    };
  }

  /**
   * Charges bytes to the node's decompression budget. Returns the milliseconds until an exceeded budget has
   * recovered, or 0 if it is not exceeded.
   */
  #chargeNode(bytes: number): number {
    return this.#nodeBudget.take(bytes, this.#bytesMax, this.#clock.monotonicMs());
  }

  /**
   * Builds the error for an exceeded decompression limit. The error is retriable unless the batch is too
   * large by itself.
   */
  #rejection(scope: 'batch' | 'request' | 'node'): KafkaError {
    this.#meter.counter(BROKER_METRICS.decompressionRejections, scope).add();
    const limit = `limits.decompressedBytesMax (${this.#bytesMax} bytes)`;
    switch (scope) {
      case 'batch': {
        const exceeded =
          this.#bytesMax <= DECOMPRESSED_BYTES_MAX
            ? limit
            : `${DECOMPRESSED_BYTES_MAX} bytes, the most that a batch can hold`;
        return new KafkaError(
          'MESSAGE_TOO_LARGE',
          `the batch decompresses to more than ${exceeded}; send smaller batches`,
        );
      }
      case 'request':
        return new KafkaError(
          'REQUEST_TIMED_OUT',
          `the batches of the request decompress to more than ${limit}; retry this batch in a smaller request`,
        );
      case 'node':
        return new KafkaError(
          'REQUEST_TIMED_OUT',
          `batches that expand more than ${ORDINARY_RATIO_MAX} times exceed ${limit} per second on this node; retry later`,
        );
    }
  }
}

/**
 * Wraps a decompressor so that a batch is decompressed only once. A validation step makes the first call, and
 * the log's second call gets the same result or error.
 */
export function sharedOnce(decompressor: Decompressor): Decompressor {
  let kept: { readonly records: Uint8Array } | { readonly error: unknown } | undefined;
  return (compression, body) => {
    const outcome = kept;
    kept = undefined;
    if (outcome && 'error' in outcome) throw outcome.error;
    if (outcome) return outcome.records;
    try {
      kept = { records: decompressor(compression, body) };
      return kept.records;
    } catch (error) {
      kept = { error };
      throw error;
    }
  };
}
