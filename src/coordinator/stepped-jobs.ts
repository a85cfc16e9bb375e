/** Runs jobs that visit every group or transactional id, without blocking the controller's heartbeats. */

import type { Timers } from '../platform/ports.ts';

/** A job yields whenever the event loop should get a turn, and returns its result. */
export type Steps<Result> = Generator<void, Result>;

/** Visiting so many takes a few milliseconds. */
const ITEMS_PER_STEP = 5_000;

export function* visitInSteps<Item>(items: Iterable<Item>, visit: (item: Item) => void): Steps<void> {
  let count = 0;
  for (const item of items) {
    visit(item);
    if (++count % ITEMS_PER_STEP === 0) yield;
  }
}

/** Jobs run one at a time, so that many requests do not hold a partial result each. */
export class SteppedJobs {
  readonly #timers: Timers;
  #last: Promise<unknown> = Promise.resolve();

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  run<Result>(steps: Steps<Result>): Promise<Result> {
    const result = this.#last.then(() => this.#finish(steps));
    this.#last = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  }

  async #finish<Result>(steps: Steps<Result>): Promise<Result> {
    for (let stepCount = 0; ; stepCount++) {
      const { done, value } = steps.next();
      if (done && stepCount === 0) return value;
      // A large result is encoded in a turn of its own, apart from the sorting before it and the next job.
      await new Promise<void>((resolve) => this.#timers.soon(resolve));
      if (done) return value;
    }
  }
}
