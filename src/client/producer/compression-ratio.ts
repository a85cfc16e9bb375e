/**
 * Estimates the compression ratio of each topic from previous batches, as Kafka's producer does. The estimate
 * worsens quickly and improves slowly, because an oversized batch costs more than a small one.
 */

import { OPENED_BYTES_MAX } from '../../protocol/compression.ts';

const GAIN = 0.005;
const LOSS = 0.05;
/** A safety factor that fills batches slightly less than the estimate allows. */
const MARGIN = 1.05;
/**
 * Limits the uncompressed size to this multiple of `batchBytes`, because readers must decompress the whole
 * batch.
 */
const FILL_MAX = 16;

export class CompressionRatio {
  readonly #ratios = new Map<string, number>();

  /** Returns how many bytes of records make a batch of about `batchBytes`. */
  plainBytes(topic: string, batchBytes: number): number {
    const ratio = this.#ratios.get(topic) ?? 1;
    const fill = Math.min(FILL_MAX, Math.max(1, 1 / (ratio * MARGIN)));
    return Math.min(OPENED_BYTES_MAX, Math.floor(batchBytes * fill));
  }

  /** Updates the estimate. `ratio` is a batch's compressed size divided by its uncompressed size. */
  observe(topic: string, ratio: number): void {
    const guess = this.#ratios.get(topic) ?? 1;
    const next = ratio > guess ? Math.max(guess + LOSS, ratio) : Math.max(guess - GAIN, ratio);
    this.#ratios.set(topic, Math.min(1, next));
  }
}
