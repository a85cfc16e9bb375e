import type { Timers } from '../platform/ports.ts';

/**
 * The number of requests started before yielding to the event loop. One socket read can hold hundreds of
 * small requests, and thousands of sockets can be readable at once.
 */
const STARTS_PER_TURN = 16;

/**
 * Limits the client requests started per event loop iteration, and resumes waiting connections in FIFO order.
 * Inter-node requests bypass the scheduler, so votes, commits and fencing proceed under any client load.
 * Yielding also lets finished responses count against the buffer limits before more requests start.
 */
export class FairScheduler {
  readonly #timers: Timers;
  /** The resume callbacks of waiting connections, in FIFO order. */
  readonly #waiting = new Set<() => void>();
  #startsLeft = STARTS_PER_TURN;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Returns whether a request may start now. If not, `resume` is called in a later event loop iteration. */
  admit(resume: () => void): boolean {
    if (this.#startsLeft === 0) {
      this.#waiting.add(resume);
      return false;
    }
    this.#startsLeft -= 1;
    if (this.#startsLeft === 0) this.#timers.soon(() => this.#next());
    return true;
  }

  #next(): void {
    this.#startsLeft = STARTS_PER_TURN;
    for (const resume of this.#waiting) {
      if (this.#startsLeft === 0) return;
      this.#waiting.delete(resume);
      resume();
    }
  }
}
