import type { Timers } from '../core/platform/ports.ts';
import { atMost } from '../core/platform/time/retry.ts';
import { FairShare } from './fair-share.ts';

interface Waiter {
  readonly owner: string;
  readonly bytes: number;
  admit(): void;
}

/**
 * Memory for which requests wait in turn. Decoding uses the only thread, so waiting costs no throughput. A request
 * is admitted whatever its size while less than half of the limit is in use.
 */
export class MemoryPool {
  readonly #timers: Timers;
  readonly #bytesMax: number;
  readonly #share: FairShare;
  readonly #waiting = new Set<Waiter>();
  #usedBytes = 0;

  constructor(timers: Timers, bytesMax: number) {
    this.#timers = timers;
    this.#bytesMax = bytesMax;
    this.#share = new FairShare(bytesMax / 2);
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Resolves to false if the owner's turn has not come in time. */
  async acquire(owner: string, bytes: number, timeoutMs: number): Promise<boolean> {
    if (this.#share.hasRoomFor(owner)) {
      this.#add(owner, bytes);
      return true;
    }
    let admit = () => {};
    const promise = new Promise<void>((resolve) => {
      admit = resolve;
    });
    const waiter = { owner, bytes, admit };
    this.#waiting.add(waiter);
    await atMost(this.#timers, timeoutMs, promise);
    return !this.#waiting.delete(waiter);
  }

  /** Adds to what a request holds, without waiting. Returns false if that exceeds the limit and it is not alone. */
  grow(owner: string, heldBytes: number, bytes: number): boolean {
    if (this.#usedBytes > heldBytes && this.#usedBytes + bytes > this.#bytesMax) return false;
    this.#add(owner, bytes);
    return true;
  }

  release(owner: string, bytes: number): void {
    this.#add(owner, -bytes);
    for (const waiter of this.#waiting) {
      if (!this.#share.hasRoomFor(waiter.owner)) continue;
      this.#waiting.delete(waiter);
      this.#add(waiter.owner, waiter.bytes);
      waiter.admit();
    }
  }

  #add(owner: string, bytes: number): void {
    this.#usedBytes += bytes;
    this.#share.add(owner, bytes);
  }
}
