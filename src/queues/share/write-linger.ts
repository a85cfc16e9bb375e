/**
 * Delays a state write, so that concurrent acknowledgements share it. Each write syncs the metadata log, which
 * competes with the producers' syncs. See docs/internals/tuning.md.
 */

/** The time from one write to the next while acknowledgements overlap. */
const LINGER_MS = 10;
/** A larger acknowledgement is worth a write of its own, and its worker may be waiting for room. */
export const LINGER_RECORDS_MAX = 500;

export class WriteLinger {
  #writtenAtMs = Number.NEGATIVE_INFINITY;
  /** The number of acknowledgements that wait for the next write. */
  #waiting = 0;
  /** The number of acknowledgements that the previous write stored. */
  #written = 0;
  #state: 'idle' | 'lingering' | 'stopped' = 'idle';

  /**
   * Counts an acknowledgement whose write may be delayed. The delay starts only if another one is waiting or expected
   * now, or the previous write stored several. A program that awaits each acknowledgement before it adds the next job
   * is therefore never delayed.
   */
  extend(hasAnother: boolean): void {
    this.#waiting++;
    if (this.#state === 'idle' && (hasAnother || this.#written > 1)) this.#state = 'lingering';
  }

  /** Lets the next write start at once. */
  stop(): void {
    this.#state = 'stopped';
  }

  /** Returns the time that a write must wait, or 0 if it starts now. */
  beforeWrite(nowMs: number): number {
    const waitMs = this.#writtenAtMs + LINGER_MS - nowMs;
    if (this.#state === 'lingering' && waitMs > 0) return waitMs;
    this.#state = 'idle';
    this.#writtenAtMs = nowMs;
    this.#written = this.#waiting;
    this.#waiting = 0;
    return 0;
  }
}
