/** Decides from the frequency of garbage collections whether a node's heap may grow. */

const WINDOW_MS = 2000;
/** Above these rates, collections cost enough CPU time to be worth more memory. */
const YOUNG_PER_SECOND_MAX = 10;
const FULL_PER_SECOND_MAX = 0.75;
/** A large old generation is collected about ten times less often, which must not look like the end of the load. */
const LOAD_ENDS_AFTER_MS = 15_000;

/** Whether each generation of the heap may grow freely. */
export interface HeapGrowth {
  readonly young: boolean;
  readonly old: boolean;
}

export class CollectionRate {
  #windowStartMs: number;
  #counts = { young: 0, full: 0 };
  #wereFullFrequent = false;
  #loadEndsMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: number) {
    this.#windowStartMs = nowMs;
  }

  /** Counts a collection, and returns a decision if it completes a window. */
  add(kind: 'young' | 'full', nowMs: number): HeapGrowth | undefined {
    this.#counts[kind] += 1;
    const elapsedMs = nowMs - this.#windowStartMs;
    if (elapsedMs < WINDOW_MS) return undefined;

    const { young, full } = this.#counts;
    this.#counts = { young: 0, full: 0 };
    this.#windowStartMs = nowMs;
    const seconds = elapsedMs / 1000;
    const loadContinues = full > 0 && nowMs < this.#loadEndsMs;
    // One window is not enough: a warm-up fills it too, and the process never returns all memory of a grown heap.
    const areFullFrequent = full / seconds > FULL_PER_SECOND_MAX;
    const loadStarts = areFullFrequent && this.#wereFullFrequent;
    this.#wereFullFrequent = areFullFrequent;
    if (loadStarts || loadContinues) this.#loadEndsMs = nowMs + LOAD_ENDS_AFTER_MS;
    return { young: young / seconds > YOUNG_PER_SECOND_MAX, old: nowMs < this.#loadEndsMs };
  }
}
