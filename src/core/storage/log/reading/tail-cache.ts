/**
 * The in-memory cache of recent batches. Each log has a `Tail` that holds its newest batches, in order and
 * without gaps. A `TailBudget` shared by all logs evicts the oldest batches when readers no longer need them
 * or the size limit is reached. Unwritten batches are never evicted.
 */

import { assert } from '../../../platform/assert.ts';
import { pooledBytes } from '../../../platform/node-bytes.ts';
import type { Slabs } from '../../../platform/slabs.ts';
import type { Segment } from '../segments/segment.ts';
import { Ring } from './ring.ts';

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
  /** If the batch lies in a slab, the view through which the cache holds that. */
  readonly held: Uint8Array | undefined;
  /**
   * The cache's running total of added bytes, across all logs, when this batch was added. Subtracting it from
   * the current total shows how many bytes a reader of this batch lags behind.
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
   * The cached batches, oldest first. A plain array would keep evicted batches alive through minor garbage
   * collections, causing a full collection for every 60 MB appended. `Ring` releases them immediately.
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
    assert(baseOffset >= (this.last?.endOffset ?? baseOffset), 'cached batches are in offset order');
    const { chargedBytes } = this.#budget;
    const costBytes = this.#budget.charge(this, bytes);
    const held = this.#budget.slabs.hold(bytes);
    this.#batches.push({ baseOffset, endOffset, bytes, segment, position, costBytes, chargedBytes, held });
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
    // Report how far this reader lags, so that the cache grows enough to serve it. On a cache miss the lag is
    // unknown, so it is reported as infinite, which raises the target size to the limit.
    this.#budget.reached(batch?.chargedBytes ?? Number.NEGATIVE_INFINITY);
    return batch !== undefined;
  }

  /** Yields the cached batches in order, starting with the batch that contains `offset`. */
  *from(offset: number): Generator<CachedBatch, void, undefined> {
    for (let i = this.#search(offset); i < this.#batches.length; i++) {
      const batch = this.#batches.at(i);
      if (batch !== undefined) yield batch;
    }
  }

  /** Returns the bytes of a cached batch for a reader. They stay valid after an eviction, until the reader releases them. */
  lend({ bytes, held }: CachedBatch): Uint8Array {
    return (held && this.#budget.slabs.hold(held)) ?? bytes;
  }

  /** Returns the newest batches, which must have `length` bytes together, as one array. */
  lastBytes(length: number): Uint8Array {
    const { last } = this;
    if (last?.bytes.length === length) return last.bytes;
    const joined = pooledBytes(length);
    for (let i = this.#batches.length - 1, end = length; end > 0; i--) {
      const { bytes } = this.#batches.at(i) as CachedBatch;
      end -= bytes.length;
      joined.set(bytes, end);
    }
    return joined;
  }

  /** Drops the batches that end after `endOffset`. It does not release their slabs, because a write may still use them. */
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
    if (first.held) this.#budget.releaseSlab(first.held);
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
 * Keeps the cache of recent batches only as large as its readers need, to avoid garbage collection pauses.
 * Readers usually fetch a batch within milliseconds, but at a few megabytes per second a full-size cache
 * would hold it through two minor GCs. Unless it lies in a slab, only a full GC can free it then, and one
 * runs for every 64 MB of such batches, pausing the node for about 30 ms.
 */
export class TailBudget {
  readonly slabs: Slabs;
  readonly #bytesMax: number;
  #bytes = 0;
  #chargedBytes = 0;
  /** The target cache size: twice the largest recent lag of a reader, in bytes. */
  #wantedBytes = 0;
  /**
   * The eviction order, oldest first: for each cached batch, the `Tail` that holds it. Truncation leaves
   * stale entries here, which at worst evict another written batch of that log early.
   */
  readonly #queue = new Ring<Tail>();
  #newestBuffer: ArrayBufferLike | undefined;

  constructor(bytesMax: number, slabs: Slabs) {
    this.slabs = slabs;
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
    const { buffer } = bytes;
    const costBytes = buffer === this.#newestBuffer ? 0 : buffer.byteLength;
    this.#newestBuffer = buffer;
    this.#bytes += costBytes;
    this.#chargedBytes += costBytes;
    // Shrink the cache's target size by half a byte per byte appended. A read sets the target to twice the
    // reader's lag, so at this rate the reader's next read still hits the cache if its lag has grown by up to
    // a third.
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
    assert(this.#bytes >= 0, 'a cached batch is released only once');
  }

  releaseSlab(held: Uint8Array): void {
    // Another message may reuse the slab, and must be charged for it.
    if (held.buffer === this.#newestBuffer) this.#newestBuffer = undefined;
    this.slabs.release(held);
  }

  /** Evicts the oldest written batches until the cache is within its target size. */
  trim(): void {
    const keptBytes = Math.min(Math.max(this.#wantedBytes, KEPT_BYTES_MIN), this.#bytesMax);
    if (this.#bytes > 0 && this.#bytes <= keptBytes) return;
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
