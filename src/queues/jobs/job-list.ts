/** The jobs in one state, in the order in which they entered it. The links are fields of the jobs. */

import type { TrackedJob } from './tracked-job.ts';

export class JobList {
  size = 0;
  #oldest: TrackedJob | undefined;
  #newest: TrackedJob | undefined;

  add(job: TrackedJob): void {
    job.older = this.#newest;
    if (this.#newest) this.#newest.newer = job;
    this.#newest = job;
    this.#oldest ??= job;
    this.size++;
  }

  delete(job: TrackedJob): void {
    const { older, newer } = job;
    if (older) older.newer = newer;
    else this.#oldest = newer;
    if (newer) newer.older = older;
    else this.#newest = older;
    job.older = undefined;
    job.newer = undefined;
    this.size--;
  }

  /** Yields the jobs from `first` on, or else from one end. The list must not change meanwhile. */
  *walk(isNewestFirst = false, first?: TrackedJob): Generator<TrackedJob> {
    let job = first ?? (isNewestFirst ? this.#newest : this.#oldest);
    for (; job; job = isNewestFirst ? job.older : job.newer) yield job;
  }
}
