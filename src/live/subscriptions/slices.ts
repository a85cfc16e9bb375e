/** Spreads work for many readers over event loop iterations, so that it blocks neither the quorum nor other readers. */

import type { Timers } from '../../core/platform/ports.ts';

/** A step sends one message, which takes less than 10 µs. */
export const STEPS_PER_SLICE = 512;
/** Tasks take turns, so that a record for one reader does not wait behind a record for thousands. */
const STEPS_PER_TURN = 32;

export class Slices {
  readonly #timers: Timers;
  readonly #tasks = new Set<Iterator<void>>();
  /** The steps since the last pause. They may span several iterations, which only makes the next pause early. */
  #steps = 0;
  #isRunning = false;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Runs a task that yields after each step. A short one normally ends before this returns. */
  run(task: Iterator<void>): void {
    this.#tasks.add(task);
    if (!this.#isRunning) this.#continue();
  }

  #continue(): void {
    this.#isRunning = true;
    for (const task of this.#tasks) {
      if (this.#steps >= STEPS_PER_SLICE) {
        this.#steps = 0;
        this.#timers.soon(() => this.#continue());
        return;
      }
      let steps = 0;
      while (steps < STEPS_PER_TURN && !task.next().done) steps++;
      this.#steps += steps;
      this.#tasks.delete(task);
      if (steps === STEPS_PER_TURN) this.#tasks.add(task);
    }
    this.#isRunning = false;
  }
}
