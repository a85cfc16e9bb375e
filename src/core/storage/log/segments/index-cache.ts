/** A size-limited LRU cache for the indexes and aborted transaction lists of closed segments. */

import { LruMap } from '../../../platform/lru-map.ts';
import type { Segment } from './segment.ts';

/** Estimated memory use of one aborted transaction. */
const ABORTED_BYTES = 64;

export class IndexCache {
  /** The segments hold the cached data themselves, so the map has only keys. */
  readonly #segments: LruMap<Segment, undefined>;

  constructor(bytesMax: number) {
    this.#segments = new LruMap(bytesMax, (segment) => {
      segment.index = undefined;
      segment.transactions = undefined;
    });
  }

  /** Marks a closed segment's index as recently used. This may evict other indexes, but never this one. */
  touch(segment: Segment): void {
    const aborted = segment.transactions?.aborted.length ?? 0;
    const bytes = (segment.index?.memoryBytes ?? 0) + aborted * ABORTED_BYTES;
    this.#segments.set(segment, undefined, bytes);
  }

  /** Stops tracking a segment that was removed or has become active again. */
  forget(segment: Segment): void {
    this.#segments.delete(segment);
  }
}
