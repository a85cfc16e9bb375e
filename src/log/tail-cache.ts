/**
 * The batches that are still in memory. Each log has a `Tail` with its newest batches, in order and without a
 * gap. One `TailBudget` for the whole directory evicts the oldest beyond what readers reach back to, and beyond a limit in
 * bytes. A batch that is not on disk yet is never evicted.
 */

import { Ring } from './ring.ts';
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
  /** What the budget had been charged in all before this batch. */
  readonly chargedBytes: number;
}

/** So much is kept although no reader has asked for it. */
const KEPT_BYTES_MIN = 256 * 2 ** 10;
/** `trim` looks past this many batches that are not on disk yet, then gives up until more is written. */
const WAITING_MAX = 64;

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
    const { chargedBytes } = this.#budget;
    const costBytes = this.#budget.charge(this, bytes);
    this.#batches.push({ baseOffset, endOffset, bytes, segment, position, costBytes, chargedBytes });
    this.#budget.trim();
  }

  /** The batch that holds `offset`, if it is here. */
  find(offset: number): CachedBatch | undefined {
    const batch = this.#batches.at(this.#search(offset));
    return batch !== undefined && batch.baseOffset <= offset ? batch : undefined;
  }

  /** Returns whether the batch that holds `offset` is here for a reader, and tells the budget how far back that reaches. */
  serves(offset: number): boolean {
    const batch = this.find(offset);
    // Nobody knows how long ago a missing batch came, so its reader asks for the whole limit.
    this.#budget.reached(batch?.chargedBytes ?? Number.NEGATIVE_INFINITY);
    return batch !== undefined;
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

/**
 * Keeps no more than readers need. A batch that waits here for two cheap garbage collections is freed by a full one alone, which
 * comes after each 64 MB of them and holds up everything for some 30 ms. At a few megabytes a second, every batch of a full cache
 * would wait so long, though followers and consumers have read it within milliseconds.
 */
export class TailBudget {
  readonly #bytesMax: number;
  #bytes = 0;
  #chargedBytes = 0;
  /** Twice the distance from the newest batch at which somebody has read lately. */
  #wantedBytes = 0;
  /** One entry for each batch, the oldest first. A truncated batch leaves its entry, which does no harm. */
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

  /** Takes note of a read of the batch that came after so many bytes. */
  reached(chargedBytes: number): void {
    const wantedBytes = Math.min(2 * (this.#chargedBytes - chargedBytes), this.#bytesMax);
    this.#wantedBytes = Math.max(this.#wantedBytes, wantedBytes);
  }

  /**
   * Returns what keeping a batch costs. A view keeps its whole buffer alive, so the first batch of a buffer
   * (a network message, say) pays for all of it, and those that follow pay nothing.
   */
  charge(tail: Tail, bytes: Uint8Array): number {
    const costBytes = bytes.buffer === this.#newestBuffer ? 0 : bytes.buffer.byteLength;
    this.#newestBuffer = bytes.buffer;
    this.#bytes += costBytes;
    this.#chargedBytes += costBytes;
    // A reader that comes back after the same distance still finds its batches, also if it is a third late.
    this.#wantedBytes -= costBytes / 2;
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

  /** Evicts the oldest batches down to what is wanted, as far as they are on disk. */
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
