import type { Clock, Logger, Timers } from '../platform/ports.ts';

const WINDOW_MS = 30_000;
const LINES_PER_PRINCIPAL = 10;
/** It also bounds the memory, since only principals that have got a line are remembered. */
const LINES_MAX = 500;

interface Tally {
  /** The fields of the line that reports the suppressed ones. */
  readonly summary: object;
  lines: number;
}

interface PrincipalLogLimiterOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Without timers, suppressed lines are reported only when a later line is logged. */
  readonly timers?: Timers | undefined;
}

/**
 * Limits the log lines of each kind that one principal causes, and those of all principals together. At the end
 * of each window it logs how many it has suppressed, so that the log still accounts for every event.
 */
export class PrincipalLogLimiter {
  readonly #options: PrincipalLogLimiterOptions;
  readonly #tallies = new Map<string, Tally>();
  readonly #suppressed = new Map<Tally, number>();
  #lines = 0;
  #endMs = Number.NEGATIVE_INFINITY;

  constructor(options: PrincipalLogLimiterOptions) {
    this.#options = options;
  }

  /** Returns whether the line may be logged. `marks` are fields that readers of the log filter by. */
  admit(principal: string, message: string, marks?: object): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= this.#endMs) this.#beginWindow(nowMs);
    const own = `${message}\n${principal}`;
    const isFull = this.#lines >= LINES_MAX;
    const key = isFull && !this.#tallies.has(own) ? message : own;
    let tally = this.#tallies.get(key);
    if (!tally) {
      tally = { summary: { ...marks, line: message, ...(key === own && { principal }) }, lines: 0 };
      this.#tallies.set(key, tally);
    }
    if (!isFull && tally.lines < LINES_PER_PRINCIPAL) {
      tally.lines++;
      this.#lines++;
      return true;
    }
    if (this.#suppressed.size === 0) this.#options.timers?.set(this.#endMs - nowMs, () => this.#summarize());
    this.#suppressed.set(tally, (this.#suppressed.get(tally) ?? 0) + 1);
    return false;
  }

  #beginWindow(nowMs: number): void {
    this.#summarize();
    this.#tallies.clear();
    this.#lines = 0;
    this.#endMs = nowMs + WINDOW_MS;
  }

  #summarize(): void {
    for (const [{ summary }, suppressed] of this.#suppressed)
      this.#options.logger.info({ ...summary, suppressed }, 'Suppressed log lines');
    this.#suppressed.clear();
  }
}
