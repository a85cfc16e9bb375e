import type { Timers } from '../../platform/ports.ts';

/**
 * The number of requests started before yielding to the event loop. One socket read can hold hundreds of
 * small requests, and thousands of sockets can be readable at once.
 */
const STARTS_PER_TURN = 16;
/**
 * libuv accepts one socket per listener and iteration, so iterations must be short while clients connect. A saturated
 * node would otherwise accept one client for every `STARTS_PER_TURN` requests.
 */
const STARTS_AFTER_ACCEPT = 2;

/**
 * Limits the client requests started per event loop iteration, and resumes waiting connections in FIFO order.
 * Inter-node requests bypass the scheduler, so votes, commits and fencing proceed under any client load.
 * End users have a queue of their own, which alternates with the other. However many of them wait, they delay
 * neither services nor handshakes, which would time out and be repeated.
 * Yielding also lets finished responses count against the buffer limits before more requests start.
 */
export class FairScheduler {
  readonly #timers: Timers;
  /** The resume callbacks of waiting connections, in FIFO order. */
  readonly #waiting = new Set<() => void>();
  readonly #endUsers = new Set<() => void>();
  #isEndUsersTurn = false;
  #startsLeft = STARTS_PER_TURN;
  #hasAccepted = false;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Returns whether a request may start now. If not, `resume` is called in a later event loop iteration. */
  admit(resume: () => void, isEndUser = false): boolean {
    if (this.#startsLeft === 0) {
      (isEndUser ? this.#endUsers : this.#waiting).add(resume);
      return false;
    }
    this.#startsLeft -= 1;
    if (this.#startsLeft === 0) this.#timers.soon(() => this.#next());
    return true;
  }

  /** Notes that a listener has accepted a socket, so more may be waiting. */
  onAccepted(): void {
    this.#hasAccepted = true;
  }

  #next(): void {
    this.#startsLeft = this.#hasAccepted ? STARTS_AFTER_ACCEPT : STARTS_PER_TURN;
    this.#hasAccepted = false;
    // A connection may use up the starts of an iteration, so the queues take turns across iterations too.
    while (this.#startsLeft > 0 && this.#waiting.size + this.#endUsers.size > 0) {
      this.#isEndUsersTurn = !this.#isEndUsersTurn;
      const queue = this.#isEndUsersTurn ? this.#endUsers : this.#waiting;
      const [resume] = queue;
      if (resume === undefined) continue;
      queue.delete(resume);
      resume();
    }
  }
}
