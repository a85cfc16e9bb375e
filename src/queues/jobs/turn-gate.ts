/** Spreads the requests of one queue over turns of the event loop, in order, so that a burst does not stall the node. */

import type { Timers } from '../../core/platform/ports.ts';

/** A turn admits no further request after this many jobs. */
const JOBS_PER_TURN = 500;

export class TurnGate {
  readonly #timers: Timers;
  readonly #waiting: { readonly jobs: number; admit(): void }[] = [];
  /** The jobs since the gate last opened. Small requests add up over many turns, which saves a callback for each. */
  #jobs = 0;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Returns a promise if a request for about this many jobs must wait. */
  enter(jobs: number): Promise<void> | undefined {
    if (this.#jobs >= JOBS_PER_TURN) return new Promise((admit) => this.#waiting.push({ jobs, admit }));
    this.#count(jobs);
    return undefined;
  }

  #count(jobs: number): void {
    this.#jobs += jobs;
    // The first callback still belongs to the turn that has read the request.
    if (this.#jobs >= JOBS_PER_TURN) this.#timers.soon(() => this.#timers.soon(() => this.#open()));
  }

  #open(): void {
    this.#jobs = 0;
    while (this.#jobs < JOBS_PER_TURN) {
      const next = this.#waiting.shift();
      if (!next) return;
      this.#count(next.jobs);
      next.admit();
    }
  }
}
