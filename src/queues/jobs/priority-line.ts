/**
 * Orders the waiting jobs that have a numeric priority. A partition delivers in the order of its offsets, so these
 * jobs are held here, and only about as many have a ticket as the workers are going to start in a moment.
 */

import type { TrackedJob } from './tracked-job.ts';

/** The starts within this time determine the number of tickets. */
const WINDOW_MS = 50;
const TICKETS_MAX = 1_000;

interface Entry {
  readonly job: TrackedJob;
  readonly priority: number;
  readonly order: number;
}

const precedes = (a: Entry, b: Entry): boolean => (a.priority - b.priority || a.order - b.order) < 0;

export class PriorityLine {
  /** A binary heap. An entry that is not in `#held` is outdated, and is dropped when it reaches the top. */
  #heap: Entry[] = [];
  readonly #held = new Map<TrackedJob, Entry>();
  /** The jobs that have a ticket and have not started. */
  readonly #ticketed = new Map<TrackedJob, Entry>();
  #count = 0;
  #window = { startMs: 0, starts: 0, previousStarts: 0 };

  get size(): number {
    return this.#held.size;
  }

  held(): Iterable<TrackedJob> {
    return this.#held.keys();
  }

  /** Holds a job. One that gives up its ticket keeps its place among its equals. */
  hold(job: TrackedJob): void {
    const order = this.#ticketed.get(job)?.order ?? this.#count++;
    const entry = { job, priority: job.priority, order };
    this.#ticketed.delete(job);
    this.#held.set(job, entry);
    // A sorted array is a heap.
    if (this.#heap.length > 2 * this.#held.size + 100)
      this.#heap = [...this.#held.values()].sort((a, b) => (precedes(a, b) ? -1 : 1));
    else this.#push(entry);
  }

  /** Counts a ticket that a former leader has issued. */
  restore(job: TrackedJob): void {
    this.#ticketed.set(job, { job, priority: job.priority, order: -++this.#count });
  }

  /** True if the job got its ticket here, and no held job should run before it. */
  mayStart(job: TrackedJob): boolean {
    return this.#ticketed.has(job) && job.priority <= (this.#top()?.priority ?? Number.POSITIVE_INFINITY);
  }

  /** Forgets a job. `isTaken` means that a consumer has taken its ticket, which shows the demand. */
  remove(job: TrackedJob, isTaken: boolean, nowMs: number): void {
    this.#held.delete(job);
    if (this.#ticketed.delete(job) && isTaken) this.#windowAt(nowMs).starts++;
  }

  /** Returns the next job that should get a ticket now. */
  next(nowMs: number): TrackedJob | undefined {
    const entry = this.#top();
    if (!entry) return undefined;
    const { starts, previousStarts } = this.#windowAt(nowMs);
    // The first start alone must not show more demand, or a single slow worker would get a second ticket.
    if (this.#ticketed.size >= Math.min(TICKETS_MAX, Math.max(1, 2 * (starts + previousStarts) - 1)))
      return undefined;
    this.#held.delete(entry.job);
    this.#ticketed.set(entry.job, entry);
    return entry.job;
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

  #top(): Entry | undefined {
    let [top] = this.#heap;
    for (; top && this.#held.get(top.job) !== top; [top] = this.#heap) this.#pop();
    return top;
  }

  #push(entry: Entry): void {
    const heap = this.#heap;
    let at = heap.length;
    for (let up = (at - 1) >> 1; at > 0 && precedes(entry, heap[up] as Entry); at = up, up = (at - 1) >> 1)
      heap[at] = heap[up] as Entry;
    heap[at] = entry;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Entry;
    let at = 0;
    for (let down = 1; down < heap.length; at = down, down = 2 * at + 1) {
      if (down + 1 < heap.length && precedes(heap[down + 1] as Entry, heap[down] as Entry)) down++;
      if (!precedes(heap[down] as Entry, last)) break;
      heap[at] = heap[down] as Entry;
    }
    if (heap.length > 0) heap[at] = last;
  }
}
