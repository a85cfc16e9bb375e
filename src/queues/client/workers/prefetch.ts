/**
 * Decides how many jobs a worker fetches beyond its free slots: as many as it is expected to start within 50 ms.
 * Short jobs are therefore fetched in large batches, while slow jobs stay available to other workers.
 */

const HORIZON_MS = 50;
const PREFETCH_MAX = 2_000;
/** The weight of the latest job in the mean duration. */
const WEIGHT = 0.05;

export class Prefetch {
  concurrency: number;
  #meanMs = 0;
  #samples = 0;

  constructor(concurrency: number) {
    this.concurrency = concurrency;
  }

  observe(durationMs: number): void {
    this.#samples++;
    this.#meanMs += (durationMs - this.#meanMs) * Math.max(WEIGHT, 1 / this.#samples);
  }

  /** Discards the estimate after it has proved too high. */
  reset(): void {
    this.#samples = 0;
  }

  /** The number of jobs to hold beyond the slots. */
  get target(): number {
    // A few fast jobs say little about the next ones, so the target grows with the number of samples.
    return Math.min(PREFETCH_MAX, this.#samples, Math.floor((this.concurrency * HORIZON_MS) / this.#meanMs));
  }

  /** Returns the number of jobs to fetch, given the number that are running or buffered. */
  demand(held: number): number {
    const { target } = this;
    const room = this.concurrency + target - held;
    return room >= target / 2 ? room : 0;
  }
}
