import type { Timers } from '../platform/ports.ts';

/**
 * The event loop gets a turn after this many starts. A chunk from a socket may hold hundreds of small requests,
 * and thousands of sockets may have one at the same moment.
 */
const STARTS_PER_TURN = 16;

/**
 * Shares the turns of the event loop between the connections of a server. Between two turns the node hears its
 * peers, whose messages wait for no turn: however many clients ask at once, votes, commits and fencing go on. The
 * answers that were begun also show in the connections' buffers before the next requests start.
 */
export class FairScheduler {
  readonly #timers: Timers;
  /** The connections that wait for a turn, in the order in which they came. */
  readonly #waiting = new Set<() => void>();
  #startsLeft = STARTS_PER_TURN;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Returns whether a request may start in this turn. Otherwise `resume` is called in a later one. */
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
