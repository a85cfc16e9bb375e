/** A size-limited LRU cache for the indexes and aborted transaction lists of closed segments. */

import type { Segment } from './segment.ts';

/** Estimated memory use of one aborted transaction. */
const ABORTED_BYTES = 64;

export class IndexCache {
  readonly #bytesMax: number;
  #bytes = 0;
  /** Cached segments with their memory use, least recently used first. */
  readonly #segments = new Map<Segment, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Marks a closed segment's index as recently used. This may evict other indexes, but never this one. */
  touch(segment: Segment): void {
    this.forget(segment);
    const aborted = segment.transactions?.aborted.length ?? 0;
    const bytes = (segment.index?.memoryBytes ?? 0) + aborted * ABORTED_BYTES;
    this.#segments.set(segment, bytes);
    this.#bytes += bytes;
    for (const [oldest, oldestBytes] of this.#segments) {
      if (this.#bytes <= this.#bytesMax || oldest === segment) return;
      this.#segments.delete(oldest);
      this.#bytes -= oldestBytes;
      oldest.index = undefined;
      oldest.transactions = undefined;
    }
  }

  /** Stops tracking a segment that was removed or has become active again. */
  forget(segment: Segment): void {
    this.#bytes -= this.#segments.get(segment) ?? 0;
    this.#segments.delete(segment);
  }
}
