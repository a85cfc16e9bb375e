/** Runs jobs that visit every group or transactional id, without blocking the controller's heartbeats. */

import type { Timers } from '../../platform/ports.ts';

/** A long-running job, written as a generator that yields whenever other work on the event loop should run. */
export type Steps<Result> = Generator<void, Result>;

/**
 * The number of groups or transactional ids to visit before yielding to the event loop. Visiting this many
 * takes a few milliseconds.
 */
const ITEMS_PER_STEP = 5_000;

export function* visitInSteps<Item>(items: Iterable<Item>, visit: (item: Item) => void): Steps<void> {
  let count = 0;
  for (const item of items) {
    visit(item);
    if (++count % ITEMS_PER_STEP === 0) yield;
  }
}

/** Runs jobs one at a time, so that concurrent requests do not each hold a large partial result in memory. */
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
      // Yield to the event loop even after the job's last step. That step may have sorted a large result,
      // which the caller will encode next, and doing both in one turn would block other work for longer.
      await new Promise<void>((resolve) => this.#timers.soon(resolve));
      if (done) return value;
    }
  }
}
