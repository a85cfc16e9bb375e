/**
 * Multiplexes the timers of long polls onto one. A busy poll ends early, and then needs no timer operation. An idle
 * one expires, and a node may have thousands, so they are kept in a heap, whereas `Deadlines` scans all of its own.
 */

import type { Clock, Timer, Timers } from '../ports.ts';

interface Entry {
  readonly atMs: number;
  /** Undefined once the timer is cleared. */
  fn: (() => void) | undefined;
  /** The position in the heap, or -1. */
  index: number;
}

export class SharedTimers implements Timers {
  readonly #clock: Clock;
  readonly #timers: Timers;
  /** A binary heap, with the earliest entry first. */
  readonly #heap: Entry[] = [];
  /** Invariant: it fires no later than the earliest entry. */
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  #isClosed = false;

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock;
    this.#timers = timers;
  }

  set(delayMs: number, fn: () => void): Timer {
    const entry = { atMs: this.#clock.monotonicMs() + delayMs, fn, index: -1 };
    this.#place(entry, this.#heap.push(entry) - 1);
    if (entry.atMs < this.#timerAtMs) this.#arm(entry.atMs, delayMs);
    return { timer: entry };
  }

  clear({ timer }: Timer): void {
    const entry = timer as Entry;
    entry.fn = undefined;
    if (entry.index >= 0) this.#remove(entry);
    if (this.#isClosed && this.#heap.length === 0) this.#disarm();
  }

  soon(fn: () => void): void {
    this.#timers.soon(fn);
  }

  /** Lets the process exit once no timer is pending. Pending and later timers still fire. */
  close(): void {
    this.#isClosed = true;
    if (this.#heap.length === 0) this.#disarm();
  }

  #arm(atMs: number, delayMs: number): void {
    this.#disarm();
    this.#timerAtMs = atMs;
    this.#timer = this.#timers.set(delayMs, () => this.#expire());
  }

  #disarm(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#timerAtMs = Number.POSITIVE_INFINITY;
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs();
    // Timers have a resolution of a millisecond, so an entry that is due sooner than that is not worth another wake-up.
    const endMs = Math.max(nowMs, this.#timerAtMs) + 1;
    this.#disarm();
    const due: Entry[] = [];
    for (let [first] = this.#heap; first && first.atMs < endMs; [first] = this.#heap) {
      this.#remove(first);
      due.push(first);
    }
    const [next] = this.#heap;
    if (next) this.#arm(next.atMs, next.atMs - nowMs);
    for (const entry of due) entry.fn?.();
  }

  #remove(entry: Entry): void {
    const last = this.#heap.pop() as Entry;
    if (last !== entry) this.#place(last, entry.index);
    entry.index = -1;
  }

  /** Moves an entry from the position `start`, which it may overwrite, up or down to its place. */
  #place(entry: Entry, start: number): void {
    const heap = this.#heap;
    let index = start;
    for (;;) {
      const parent = index > 0 ? heap[(index - 1) >> 1] : undefined;
      const left = heap[2 * index + 1];
      const right = heap[2 * index + 2];
      const child = left && right && right.atMs < left.atMs ? right : left;
      const other = parent && parent.atMs > entry.atMs ? parent : child && child.atMs < entry.atMs && child;
      if (!other) break;
      const free = other.index;
      heap[index] = other;
      other.index = index;
      index = free;
    }
    heap[index] = entry;
    entry.index = index;
  }
}
