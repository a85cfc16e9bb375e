/**
 * Group commit across brokers. A producer with several requests in flight replaces each as soon as it is acknowledged, and the fetch
 * that makes the leader acknowledge comes just before those. Answered at once, it takes one half of the producer's requests, the next
 * fetch the other half, and so on for ever: twice the syncs, and each request waits for two rounds. So a fetch that confirms several
 * batches waits a moment for those that replace them.
 */

import type { Timer, Timers } from '../platform/ports.ts';

/** Not each batch is replaced. The share is rounded down, so a fetch that confirms a single one never waits. */
const AWAITED_SHARE = 0.75;
/** If nothing comes, a round takes this share longer. */
const ROUND_SHARE = 0.5;
const WAIT_MS_MAX = 10;

export class Gathering {
  readonly #timers: Timers;
  readonly #onOver: () => void;
  #sentBatches = 0;
  #sentAtMs = 0;
  #awaitedBatches = 0;
  #timer: Timer | undefined;

  constructor(timers: Timers, onOver: () => void) {
    this.#timers = timers;
    this.#onOver = onOver;
  }

  get isUnderWay(): boolean {
    return this.#timer !== undefined;
  }

  /** Call this with each answer to the follower. */
  sent(batches: number, nowMs: number): void {
    this.cancel();
    this.#sentBatches = batches;
    this.#sentAtMs = nowMs;
  }

  /** Call this when the next fetch arrives. Returns whether that is to wait for `onOver`: never where rounds are very short. */
  begin(nowMs: number): boolean {
    const waitMs = Math.floor(Math.min(ROUND_SHARE * (nowMs - this.#sentAtMs), WAIT_MS_MAX));
    this.#awaitedBatches = Math.floor(AWAITED_SHARE * this.#sentBatches);
    if (this.#awaitedBatches < 1 || waitMs < 1) return false;
    this.#timer = this.#timers.set(waitMs, () => this.#end());
    return true;
  }

  appended(batches: number): void {
    this.#awaitedBatches -= batches;
    if (this.#awaitedBatches <= 0 && this.isUnderWay) this.#end();
  }

  cancel(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  #end(): void {
    this.cancel();
    this.#onOver();
  }
}
