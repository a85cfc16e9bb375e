/**
 * Tells from the delays of a periodic timer whether this node lacks CPU time. On an overloaded machine, its
 * observations of other nodes say nothing about them.
 */

import type { Clock } from '../../platform/ports.ts';

const STARVED_DELAY_MS = 300;
const STARVED_FOR_MS = 5_000;
/** One such delay can be a garbage collection. Two within the window show that the node often waits for a CPU. */
const CONTENDED_DELAY_MS = 20;
const CONTENDED_WINDOW_MS = 10_000;

const NEVER = Number.NEGATIVE_INFINITY;

export class TimerDelays {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #dueMs = Number.POSITIVE_INFINITY;
  #starvedMs = NEVER;
  #lastDelayedMs = NEVER;
  #previousDelayedMs = NEVER;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  onSet(delayMs: number): void {
    this.#dueMs = this.#clock.monotonicMs() + delayMs;
  }

  onFired(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#dueMs > STARVED_DELAY_MS) this.#starvedMs = nowMs;
    if (nowMs - this.#dueMs <= CONTENDED_DELAY_MS) return;
    this.#previousDelayedMs = this.#lastDelayedMs;
    this.#lastDelayedMs = nowMs;
  }

  /** True if the node has recently paused for so long that a request may have timed out. */
  get isStarved(): boolean {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - this.#dueMs > STARVED_DELAY_MS || nowMs - this.#starvedMs < STARVED_FOR_MS;
  }

  /** True also after short waits. They cause no timeout, but add up over the steps of replication. */
  get isContended(): boolean {
    return this.isStarved || this.#clock.monotonicMs() - this.#previousDelayedMs < CONTENDED_WINDOW_MS;
  }
}
