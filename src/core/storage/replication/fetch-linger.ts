/**
 * Briefly delays a follower's fetch so that a producer's pipelined batches share one fsync.
 *
 * A pipelining producer sends a new request as soon as one is acknowledged, and acknowledgements are
 * triggered by a follower's fetch. If the leader responded to that fetch immediately, it would just miss the
 * new requests. Fetches would then alternate between two halves of the pipeline, which doubles the fsyncs and
 * makes each request wait for two fetch cycles. (A fetch cycle is the time from a response to the follower's
 * next fetch.)
 */

import type { Clock, Timer, Timers } from '../../platform/ports.ts';

/**
 * The leader delays a follower's fetch until producers have sent this fraction of the number of batches in
 * the previous response, so that the new batches share one fsync. The count is rounded down, so a producer
 * that sends one batch at a time causes no delay.
 */
const AWAITED_SHARE = 0.9;
/**
 * The leader normally does not delay a follower's fetch after a response with a single batch. If at least
 * this many batches have been appended since, it waits for one more, because the producer may be at its
 * in-flight limit and about to send a large batch.
 */
const BACKLOG_BATCHES = 3;
/**
 * The leader delays a follower's fetch in proportion to the fetch cycle, the time from the previous response
 * to that fetch. The measured cycle is capped at this many milliseconds, so that one slow cycle cannot cause
 * a long delay.
 */
const CYCLE_MS_MAX = 20;
/**
 * The extra delay of a follower's fetch while the previous batches are uncommitted, in fetch cycles (the time
 * from a response to the next fetch). Producers waiting for acknowledgements send nothing new until the
 * slowest in-sync replica has those batches.
 */
const COMMIT_CYCLES = 1;
/**
 * How long a delayed follower fetch waits for new batches, in fetch cycles (the time from a response to the
 * next fetch). The wait is short because it adds latency for producers that do not pipeline.
 */
const PAUSE_CYCLES = 0.5;
/**
 * If the previous fetch response had at least `bytesMin` bytes, and at most `lateShareMax` times as many
 * batches have arrived since, producers are probably waiting for acknowledgements and will then send a burst.
 * The leader delays the follower's fetch by up to `cycles` fetch cycles to include that burst.
 */
const BURST = { bytesMin: 96 * 1024, lateShareMax: 0.25, cycles: 2 };

export class FetchLinger {
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #onOver: () => void;
  #sent = { batches: 0, bytes: 0, atMs: 0 };
  /** The number of batches appended since the last response. */
  #batches = 0;
  /** The number of appended batches (`#batches`) at which the delayed fetch stops waiting. */
  #enoughBatches = 0;
  #isCommitted = false;
  #cycleMs = 0;
  #expectsBurst = false;
  #endMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timers: Timers, onOver: () => void) {
    this.#clock = clock;
    this.#timers = timers;
    this.#onOver = onOver;
  }

  get isActive(): boolean {
    return this.#timer !== undefined;
  }

  /** Records the size and time of a fetch response. Call it for each response sent to the follower. */
  sent(batches: number, bytes: number): void {
    this.cancel();
    this.#sent = { batches, bytes, atMs: this.#clock.monotonicMs() };
    this.#batches = 0;
    this.#isCommitted = false;
  }

  /**
   * Decides whether to delay a follower's new fetch so that more batches can accumulate. Returns true if the
   * fetch must wait for the `onOver` callback. There is no delay if no more batches are expected, or if the
   * fetch came less than 2 ms after the previous response.
   */
  begin(): boolean {
    const { batches, bytes, atMs } = this.#sent;
    this.#cycleMs = Math.min(this.#clock.monotonicMs() - atMs, CYCLE_MS_MAX);
    this.#expectsBurst = bytes >= BURST.bytesMin && this.#batches <= BURST.lateShareMax * batches;
    const awaited = Math.max(Math.floor(AWAITED_SHARE * batches), this.#batches >= BACKLOG_BATCHES ? 1 : 0);
    this.#enoughBatches = this.#batches + awaited;
    if (batches === 0 || awaited === 0 || PAUSE_CYCLES * this.#cycleMs < 1) return false;
    this.#waitFromNow();
    return true;
  }

  /**
   * Records that the high watermark advanced, so producers have been acknowledged and can send more batches.
   * A delayed follower fetch restarts its timer to wait for those batches.
   */
  committed(): void {
    if (this.#isCommitted) return;
    this.#isCommitted = true;
    if (this.isActive) this.#waitFromNow();
  }

  appended(batches: number): void {
    this.#batches += batches;
    if (!this.isActive) return;
    if (this.#batches >= this.#enoughBatches) this.#end();
    else if (this.#expectsBurst && this.#isCommitted) this.#setTimer();
  }

  cancel(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  #waitFromNow(): void {
    const cycles =
      (this.#isCommitted ? 0 : COMMIT_CYCLES) + (this.#expectsBurst ? BURST.cycles : PAUSE_CYCLES);
    this.#endMs = this.#clock.monotonicMs() + cycles * this.#cycleMs;
    this.#setTimer();
  }

  /**
   * Sets the timer that ends the delay of a follower's fetch. Once producers are acknowledged and at least
   * one batch is ready, a short gap between batches ends the delay early, because fewer batches may arrive
   * than expected.
   */
  #setTimer(): void {
    const canRespond = this.#isCommitted && this.#batches > 0;
    const leftMs = this.#endMs - this.#clock.monotonicMs();
    const delayMs = canRespond ? Math.min(PAUSE_CYCLES * this.#cycleMs, leftMs) : leftMs;
    this.cancel();
    this.#timer = this.#timers.set(Math.max(0, Math.round(delayMs)), () => this.#end());
  }

  #end(): void {
    this.cancel();
    this.#onOver();
  }
}
