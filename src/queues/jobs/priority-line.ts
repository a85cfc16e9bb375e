/**
 * Orders the waiting jobs that have a numeric priority. A partition delivers in the order of its offsets, so these
 * jobs are held in the store, and only about as many have a ticket as the workers are going to start in a moment.
 */

import type { TrackedJob } from './tracked-job.ts';
import type { TrackedStore } from './tracked-store.ts';

/** The starts within this time determine the number of tickets. */
const WINDOW_MS = 50;
const TICKETS_MAX = 1_000;

export class PriorityLine {
  readonly #store: TrackedStore;
  /** The tokens of the jobs that have a ticket and have not started. */
  readonly #ticketed = new Set<string>();
  #window = { startMs: 0, starts: 0, previousStarts: 0 };

  constructor(store: TrackedStore) {
    this.#store = store;
  }

  get size(): number {
    return this.#store.indexes.held.size;
  }

  /** Holds a job, which the caller must save. One that gives up its ticket keeps its place among its equals. */
  hold(job: TrackedJob): void {
    job.isHeld = true;
    if (!this.#ticketed.delete(job.token)) job.lineOrder = this.#store.nextOrder();
  }

  /** Counts the tickets that a former leader has issued. Any further ones return to the line when they are started. */
  restore(): void {
    for (const { value } of this.#store.indexes.ticketed.slice(0, TICKETS_MAX)) this.#ticketed.add(value);
  }

  /** True if the job got its ticket here, and no held job should run before it. */
  mayStart({ token, priority }: TrackedJob): boolean {
    return this.#ticketed.has(token) && this.#store.indexes.held.rank([priority]) === 0;
  }

  /** Forgets a job. `isTaken` means that a consumer has taken its ticket, which shows the demand. */
  remove(job: TrackedJob, isTaken: boolean, nowMs: number): void {
    if (this.#ticketed.delete(job.token) && isTaken) this.#windowAt(nowMs).starts++;
  }

  /** Returns the next job that should get a ticket now. */
  next(nowMs: number): TrackedJob | undefined {
    const { starts, previousStarts } = this.#windowAt(nowMs);
    // The first start alone must not show more demand, or a single slow worker would get a second ticket.
    const wanted = Math.min(TICKETS_MAX, Math.max(1, 2 * (starts + previousStarts) - 1));
    const entry = this.#ticketed.size < wanted ? this.#store.indexes.held.at(0) : undefined;
    if (entry) this.#ticketed.add(entry.value);
    return entry && this.#store.jobOf(entry);
  }

  #windowAt(nowMs: number) {
    const { startMs, starts } = this.#window;
    if (nowMs - startMs >= WINDOW_MS)
      this.#window = {
        startMs: nowMs,
        starts: 0,
        previousStarts: nowMs - startMs < 2 * WINDOW_MS ? starts : 0,
      };
    return this.#window;
  }
}
