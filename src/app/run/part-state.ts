/** Decides the health of one part from its reports. Pure. */

import type { PartHealth } from '../types.ts';

/** A failover interrupts a part for less than this. */
const TOLERATED_MS = 10_000;
/** Workers and sinks report only failures, and repeat a failed call sooner than this. */
const QUIET_MS = 20_000;

export class PartState {
  #state: PartHealth['state'] = 'starting';
  #reason: string | undefined;
  #retries: { problem: string; firstMs: number; lastMs: number } | undefined;

  /** Without a state, it records a failure that the part retries. */
  report(state: PartHealth['state'] | undefined, problem: string | undefined, nowMs: number): void {
    if (state) [this.#state, this.#reason, this.#retries] = [state, problem, undefined];
    else if (problem !== undefined) {
      this.#expire(nowMs);
      this.#retries = { problem, firstMs: this.#retries?.firstMs ?? nowMs, lastMs: nowMs };
    }
  }

  at(nowMs: number): Pick<PartHealth, 'state' | 'problem'> {
    this.#expire(nowMs);
    const { problem = this.#reason, firstMs = 0, lastMs = 0 } = this.#retries ?? {};
    return {
      state: lastMs - firstMs >= TOLERATED_MS ? 'retrying' : this.#state,
      ...(problem && { problem }),
    };
  }

  #expire(nowMs: number): void {
    if (this.#retries && nowMs - this.#retries.lastMs > QUIET_MS) this.#retries = undefined;
  }
}
