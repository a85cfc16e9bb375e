/**
 * Shares a node's memory for jobs between its queues. It decides whether a queue must delete its own completed jobs,
 * and whether it may add more. The queues that cause the pressure give way first, so that the others keep working.
 */

/** The fractions of the limit above which a queue deletes its completed jobs, and from which it is rejected. */
const THRESHOLDS = {
  /** One of the largest queues, which together hold half of the memory. */
  large: { evict: 0.9, reject: 1 },
  /** It would otherwise be rejected permanently beside an idle queue that keeps its completed jobs. */
  growing: { evict: 1.05, reject: 1.1 },
  other: { evict: Number.POSITIVE_INFINITY, reject: 1.15 },
} as const;
/** The queues that have grown least under the current pressure may together grow by this fraction of the limit. */
const FREE_GROWTH = 0.05;
/** A queue with a smaller share of completed jobs is a backlog, which its workers or an operator will reduce. */
const BACKLOG_COMPLETED_SHARE = 0.25;
/** Backlogs above this fraction of the limit are rejected first, and no other queue deletes jobs beside them. */
const LARGE_BACKLOG = 0.25;
const EVICTION_ROUNDS_MAX = 10;
const TWO_BYTE_CHARACTER = /[\u0100-\uffff]/;

/** V8 stores a whole text with two bytes per character if one of them needs that. */
export const heapBytesOf = (text: string): number => text.length * (TWO_BYTE_CHARACTER.test(text) ? 2 : 1);

export interface MemoryUser {
  readonly bytes: number;
  /** False while the queue is being loaded, which does not count as growth. */
  readonly isLoaded: boolean;
  /** The fraction of the queue's jobs that are completed. */
  readonly completedShare: number;
}

export class MemoryBudget<Queue extends MemoryUser> {
  readonly #bytesMax: number;
  /** The size of each queue when the current pressure began. It is minus infinity once the queue has evicted. */
  #baselines: WeakMap<Queue, number> | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Returns true if `queue`, which is one of `all`, may add jobs. `evict` must delete some completed jobs of that
   * queue, and return false if it has none.
   */
  makeRoom(queue: Queue, all: readonly Queue[], evict: () => boolean): boolean {
    const usage = () => all.reduce((sum, { bytes }) => sum + bytes, 0) / this.#bytesMax;
    if (usage() <= THRESHOLDS.large.evict) {
      this.#baselines = undefined;
      return true;
    }
    this.#baselines ??= new WeakMap();
    const baselines = this.#baselines;
    for (const each of all) if (each.isLoaded && !baselines.has(each)) baselines.set(each, each.bytes);
    const growthOf = (each: Queue) => Math.max(0, each.bytes - (baselines.get(each) ?? each.bytes));
    const isBacklog = ({ completedShare }: Queue) => completedShare < BACKLOG_COMPLETED_SHARE;
    const isLarge = (backlogs: readonly Queue[]) =>
      backlogs.reduce((sum, { bytes }) => sum + bytes, 0) > LARGE_BACKLOG * this.#bytesMax;
    const isBesideBacklog = isLarge(all.filter((each) => each !== queue && isBacklog(each)));
    const thresholds = () => {
      if (isBacklog(queue) && isLarge([queue])) return THRESHOLDS.large;
      const larger = usage() - sumUpTo(queue, all, ({ bytes }) => bytes) / this.#bytesMax;
      if (larger < usage() / 2)
        return isBesideBacklog && !isBacklog(queue) ? THRESHOLDS.growing : THRESHOLDS.large;
      const hasGrown = sumUpTo(queue, all, growthOf) > FREE_GROWTH * this.#bytesMax;
      // A failover can bring two queues together that have each filled a node.
      const hasArrivedFull = queue.bytes > this.#bytesMax / 2 && larger < THRESHOLDS.growing.evict;
      return hasGrown || hasArrivedFull ? THRESHOLDS.growing : THRESHOLDS.other;
    };
    // Redriven jobs and those of transactions are never rejected, so one round may not be enough.
    const rounds = isBesideBacklog ? 0 : EVICTION_ROUNDS_MAX;
    for (let round = 0; round < rounds && usage() > thresholds().evict && evict(); round++)
      baselines.set(queue, Number.NEGATIVE_INFINITY);
    return usage() < thresholds().reject;
  }
}

/** Adds up a measure of one queue and of all those in which it is not greater. */
function sumUpTo<Queue>(queue: Queue, all: readonly Queue[], measure: (queue: Queue) => number): number {
  const own = measure(queue);
  return all.map(measure).reduce((sum, value) => (value <= own ? sum + value : sum), 0);
}
