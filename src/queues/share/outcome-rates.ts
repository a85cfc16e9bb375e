/** Measures how many records of a share partition were completed, and how many attempts failed, in the last minute. */

import type { RecordEvent } from './window.ts';

const WINDOW_SECONDS = 60;
/** A rate is not estimated from less than this, because a new leader first receives all outstanding outcomes. */
const OBSERVED_MS_MIN = 10_000;

/** Records per minute. Both are -1 while they are unknown. */
export interface OutcomesPerMinute {
  readonly completedPerMinute: number;
  readonly failedPerMinute: number;
}

type Outcome = 'completed' | 'failed';

const OUTCOMES: Partial<Record<RecordEvent, Outcome>> = {
  accepted: 'completed',
  released: 'failed',
  rejected: 'failed',
  expired: 'failed',
  disconnected: 'failed',
  closed: 'failed',
};

export class OutcomeRates {
  /** The seconds that had outcomes, oldest first. */
  readonly #seconds: ({ readonly second: number } & Record<Outcome, number>)[] = [];
  readonly #nowMs: () => number;
  readonly #observedFromMs: number;

  /** `hasHistory` is true if a former leader may have seen outcomes, which this one cannot count. */
  constructor(nowMs: () => number, hasHistory: boolean) {
    this.#nowMs = nowMs;
    this.#observedFromMs = hasHistory ? nowMs() : Number.NEGATIVE_INFINITY;
  }

  count(event: RecordEvent, records: number): void {
    const outcome = OUTCOMES[event];
    if (outcome === undefined) return;
    const second = Math.floor(this.#nowMs() / 1000);
    let last = this.#seconds.at(-1);
    if (last?.second !== second) {
      last = { second, completed: 0, failed: 0 };
      if (this.#seconds.push(last) > WINDOW_SECONDS + 1) this.#seconds.shift();
    }
    last[outcome] += records;
  }

  /** During its first minute, a new leader extrapolates from the time that it has observed. */
  perMinute(): OutcomesPerMinute {
    const nowMs = this.#nowMs();
    const observedMs = Math.min(nowMs - this.#observedFromMs, WINDOW_SECONDS * 1000);
    if (observedMs < OBSERVED_MS_MIN) return { completedPerMinute: -1, failedPerMinute: -1 };
    const recent = this.#seconds.filter(({ second }) => second >= Math.round(nowMs / 1000) - WINDOW_SECONDS);
    const rateOf = (outcome: Outcome) =>
      Math.round((recent.reduce((sum, each) => sum + each[outcome], 0) * 60_000) / observedMs);
    return { completedPerMinute: rateOf('completed'), failedPerMinute: rateOf('failed') };
  }
}
