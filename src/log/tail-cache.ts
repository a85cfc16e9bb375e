/**
 * The batches that are still in memory. Each log has a `Tail` with its newest batches, in order and without a
 * gap. One `TailBudget` for the whole directory evicts the oldest beyond a limit in bytes. A batch that is
 * not on disk yet is never evicted.
 */

import { Ring } from '../platform/ring.ts';
import type { Segment } from './segment.ts';

export interface TailBatch {
  readonly baseOffset: number;
  /** The offset after the last one. */
  readonly endOffset: number;
  readonly bytes: Uint8Array;
  readonly segment: Segment;
  /** The position in the segment that the batch has, or will have once it is written. */
  readonly position: number;
}

interface CachedBatch extends TailBatch {
  readonly costBytes: number;
}

export class Tail {
  /** Batches that end at or below this are on disk and may be evicted. Set by the log. */
  writtenOffset = 0;
  readonly #budget: TailBudget;
  /** In an array, evicted batches would outlive the cheap collections, and start a full one every 60 MB. */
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
    const costBytes = this.#budget.charge(this, bytes);
    this.#batches.push({ baseOffset, endOffset, bytes, segment, position, costBytes });
    this.#budget.trim();
  }

  /** Returns whether the batch that holds `offset` is here. */
  holds(offset: number): boolean {
    const first = this.#batches.at(0);
    return first !== undefined && first.baseOffset <= offset && offset < (this.last?.endOffset ?? 0);
  }

  /** The batch that holds `offset`, if it is here. */
  find(offset: number): TailBatch | undefined {
    return this.holds(offset) ? this.#batches.at(this.#search(offset)) : undefined;
  }

  /** Yields the batches from the one that holds `offset` on. */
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

  /** Drops the batches that end at or before `offset`, as far as they are on disk. */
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

  /** The first batch that ends after `offset`. */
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

export class TailBudget {
  readonly #bytesMax: number;
  #bytes = 0;
  /** One entry for each batch, the oldest first. A truncated batch leaves its entry, which does no harm. */
  readonly #queue = new Ring<Tail>();
  #newestBuffer: ArrayBufferLike | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns what keeping a batch costs. A view keeps its whole buffer alive, so the first batch of a buffer
   * (a network message, say) pays for all of it, and those that follow pay nothing.
   */
  charge(tail: Tail, bytes: Uint8Array): number {
    const costBytes = bytes.buffer === this.#newestBuffer ? 0 : bytes.buffer.byteLength;
    this.#newestBuffer = bytes.buffer;
    this.#bytes += costBytes;
    this.#queue.push(tail);
    return costBytes;
  }

  /** The bytes that are kept beyond the limit, because they are not on disk yet. */
  excessBytes(): number {
    this.trim();
    return Math.max(0, this.#bytes - this.#bytesMax);
  }

  release(costBytes: number): void {
    this.#bytes -= costBytes;
  }

  /** Evicts the oldest batches down to the limit, as far as they are on disk. */
  trim(): void {
    const waiting: Tail[] = [];
    while (this.#bytes > this.#bytesMax && this.#queue.length > 0) {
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

/** `trim` looks past this many batches that are not on disk yet, then gives up until more is written. */
const WAITING_MAX = 64;
