import type { Clock, TimeAdvance } from '../core/platform/ports.ts';
import { nodeClock } from '../core/platform/time/clock.ts';

/** The time that `cluster.advanceTime` has skipped. All nodes of a test cluster share one instance. */
export class SkippedTime implements TimeAdvance {
  readonly #listeners = new Set<() => void>();
  #totalMs = 0;

  get totalMs(): number {
    return this.#totalMs;
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  add(durationMs: number): void {
    this.#totalMs += durationMs;
    for (const listener of [...this.#listeners]) listener();
  }
}

/**
 * Returns the clock of one run of a node. Its listeners are called through `enter`, which defers them while
 * the node is paused, and are removed once the node has `exited`.
 */
export function processClock(
  advance: TimeAdvance,
  enter: (fn: () => void) => void,
  exited: Promise<void>,
): Clock {
  const own = new SkippedTime();
  const catchUp = () => own.add(advance.totalMs - own.totalMs);
  catchUp();
  void exited.then(advance.onChange(() => enter(catchUp)));
  return { ...nodeClock, timeAdvance: own };
}
