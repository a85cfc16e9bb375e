/**
 * The in-memory cache of recent batches. Each log has a `Tail` that holds its newest batches, in order and
 * without gaps. A `TailBudget` shared by all logs evicts the oldest batches when readers no longer need them
 * or the size limit is reached. Unwritten batches are never evicted.
 */

import { Ring } from './ring.ts';
import type { Segment } from './segment.ts';

export interface TailBatch {
  readonly baseOffset: number;
  /** The offset after the batch's last record. */
  readonly endOffset: number;
  readonly bytes: Uint8Array;
  readonly segment: Segment;
  /** The position in the segment that the batch has, or will have once it is written. */
  readonly position: number;
}

interface CachedBatch extends TailBatch {
  readonly costBytes: number;
  /**
   * The total bytes that all logs had ever added to the cache before this batch. The total's growth since
   * then measures the batch's age.
   */
  readonly chargedBytes: number;
}

/** The cache keeps at least this many bytes, even without readers. */
const KEPT_BYTES_MIN = 256 * 2 ** 10;
/** A cache eviction pass (`TailBudget.trim`) stops after skipping this many batches that are not on disk yet. */
const WAITING_MAX = 64;

export class Tail {
  /**
   * The offset up to which the log is written to disk. Cached batches that end at or below it may be evicted.
   */
  writtenOffset = 0;
  readonly #budget: TailBudget;
  /**
   * The cached batches, oldest first. A `Ring` is used because an array keeps evicted batches alive through
   * minor GCs, causing a full GC every 60 MB.
   */
  readonly #batches = new Ring<CachedBatch>();

  constructor(budget: TailBudget) {
    this.#budget = budget;
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  get last(): TailBatch | undefined {
    return this.#batches.at(this.#batches.length - 1);
  }

  push(batch: TailBatch): void {
    const { baseOffset, endOffset, bytes, segment, position } = batch;
    const { chargedBytes } = this.#budget;
    const costBytes = this.#budget.charge(this, bytes);
    this.#batches.push({ baseOffset, endOffset, bytes, segment, position, costBytes, chargedBytes });
    this.#budget.trim();
  }

  /** Returns the cached batch that contains `offset`, if any. */
  find(offset: number): CachedBatch | undefined {
    const batch = this.#batches.at(this.#search(offset));
    return batch !== undefined && batch.baseOffset <= offset ? batch : undefined;
  }

  /**
   * Returns whether the batch that contains `offset` is cached. Also reports the read to `TailBudget`, which
   * sizes the cache by how far readers lag.
   */
  serves(offset: number): boolean {
    const batch = this.find(offset);
    // The cache is sized by the age of the batches that are read. A missing batch has no known age, so a miss
    // raises the cache's target size to its limit.
    this.#budget.reached(batch?.chargedBytes ?? Number.NEGATIVE_INFINITY);
    return batch !== undefined;
  }

  /** Yields the cached batches in order, starting with the batch that contains `offset`. */
  *from(offset: number): Generator<TailBatch, void, undefined> {
    for (let i = this.#search(offset); i < this.#batches.length; i++) {
      const batch = this.#batches.at(i);
      if (batch !== undefined) yield batch;
    }
  }

  /** Drops the batches that end after `endOffset`. */
  truncate(endOffset: number): void {
    for (let batch = this.last; batch !== undefined && batch.endOffset > endOffset; batch = this.last) {
      this.#budget.release(this.#batches.pop()?.costBytes ?? 0);
    }
  }

  /** Evicts the written batches that end at or before `offset`. */
  forgetBefore(offset: number): void {
    while ((this.#batches.at(0)?.endOffset ?? Number.POSITIVE_INFINITY) <= offset) {
      if (!this.evictFirst()) return;
    }
  }

  /** Drops the oldest batch, if it is on disk. */
  evictFirst(): boolean {
    const first = this.#batches.at(0);
    if (first === undefined || first.endOffset > this.writtenOffset) return false;
    this.#batches.shift();
    this.#budget.release(first.costBytes);
    return true;
  }

  /** Returns the index of the first batch that ends after `offset`. */
  #search(offset: number): number {
    let low = 0;
    let high = this.#batches.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#batches.at(middle)?.endOffset ?? 0) <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Sizes the tail cache to what readers need. A batch that survives two minor GCs can only be freed by a full
 * GC, which runs after every 64 MB of such batches and pauses the node for about 30 ms. At a few megabytes
 * per second, every batch in a full cache would survive that long, although followers and consumers read it
 * within milliseconds.
 */
export class TailBudget {
  readonly #bytesMax: number;
  #bytes = 0;
  #chargedBytes = 0;
  /** The target cache size: twice the largest recent lag of a reader, in bytes. */
  #wantedBytes = 0;
  /**
   * The eviction queue, with one entry per batch, oldest first. Entries of truncated batches remain and are
   * harmless.
   */
  readonly #queue = new Ring<Tail>();
  #newestBuffer: ArrayBufferLike | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get chargedBytes(): number {
    return this.#chargedBytes;
  }

  /**
   * Raises the cache's target size to twice a reader's lag in bytes, up to the limit. `chargedBytes` comes
   * from the `CachedBatch` that was read.
   */
  reached(chargedBytes: number): void {
    const wantedBytes = Math.min(2 * (this.#chargedBytes - chargedBytes), this.#bytesMax);
    this.#wantedBytes = Math.max(this.#wantedBytes, wantedBytes);
  }

  /**
   * Charges a batch to the budget and returns its cost. A view keeps its whole buffer (such as a network
   * message) alive, so the first batch in a buffer is charged for all of it and later batches are free.
   */
  charge(tail: Tail, bytes: Uint8Array): number {
    const costBytes = bytes.buffer === this.#newestBuffer ? 0 : bytes.buffer.byteLength;
    this.#newestBuffer = bytes.buffer;
    this.#bytes += costBytes;
    this.#chargedBytes += costBytes;
    // Shrink the cache's target size slowly, so that a periodic reader still hits the cache even if it lags a
    // third more next time.
    this.#wantedBytes -= costBytes / 2;
    this.#queue.push(tail);
    return costBytes;
  }

  /**
   * Returns the number of bytes by which the cache exceeds its limit because unwritten batches cannot be
   * evicted.
   */
  excessBytes(): number {
    this.trim();
    return Math.max(0, this.#bytes - this.#bytesMax);
  }

  release(costBytes: number): void {
    this.#bytes -= costBytes;
  }

  /** Evicts the oldest written batches until the cache is within its target size. */
  trim(): void {
    const keptBytes = Math.min(Math.max(this.#wantedBytes, KEPT_BYTES_MIN), this.#bytesMax);
    const waiting: Tail[] = [];
    while (this.#bytes > keptBytes && this.#queue.length > 0) {
      const tail = this.#queue.shift();
      if (tail !== undefined && !tail.evictFirst() && !tail.isEmpty) {
        waiting.push(tail);
        // The queue is in order of age. If this many old batches are not on disk yet, the younger ones will
        // not be either.
        if (waiting.length >= WAITING_MAX) break;
      }
    }
    if (this.#bytes === 0 && waiting.length === 0) this.#newestBuffer = undefined;
    for (const tail of waiting.reverse()) this.#queue.unshift(tail);
  }
}
