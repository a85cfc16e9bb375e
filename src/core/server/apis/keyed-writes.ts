/**
 * An HTTP write with an Idempotency-Key appends a claim, its records, and their offsets. If a freeze came between
 * those, the standby could not tell a retry what was written. A planned switch therefore first lets such writes finish,
 * and holds back new ones until the freeze is in place. The pause lapses by itself, so a killed command leaves none.
 */

import type { Clock, Timers } from '../../platform/ports.ts';
import { atMost, sleep } from '../../platform/time/retry.ts';
import { KEYED_WRITES_DRAIN_MS } from '../../protocol/messages/freeze.ts';

/** Covers the drain of the slowest node, and the commit of the freeze. */
const PAUSE_MS = 2 * KEYED_WRITES_DRAIN_MS;

export class KeyedWrites {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #timers: Timers;
  readonly #running = new Set<Promise<unknown>>();
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'monotonicMs'>, timers: Timers) {
    this.#clock = clock;
    this.#timers = timers;
  }

  /** Runs a write, after the pause if there is one. */
  async run<T>(write: () => Promise<T>): Promise<T> {
    while (this.#clock.monotonicMs() < this.#pausedUntilMs)
      await sleep(this.#timers, this.#pausedUntilMs - this.#clock.monotonicMs());
    const running = write();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }

  /** Begins a pause, and waits for the running writes. Returns the number of those that did not finish in time. */
  async drain(): Promise<number> {
    this.#pausedUntilMs = this.#clock.monotonicMs() + PAUSE_MS;
    await atMost(this.#timers, KEYED_WRITES_DRAIN_MS, Promise.allSettled(this.#running));
    return this.#running.size;
  }
}
