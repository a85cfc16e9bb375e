/**
 * Group commit across brokers. A producer with several requests in flight replaces each as soon as it is acknowledged, and the fetch
 * that makes the leader acknowledge comes just before those. Answered at once, it takes one half of the producer's requests, the next
 * fetch the other half, and so on for ever: twice the syncs, and each request waits for two rounds. So a fetch that confirms several
 * batches waits a moment for those that replace them.
 */

import type { Clock, Timer, Timers } from '../platform/ports.ts';

/** Not each batch is replaced. The share is rounded down, so a producer of one batch at a time is not held up. */
const AWAITED_SHARE = 0.9;
/** With so many batches behind a single one, their producer may send no more until that is acknowledged, and then sends all it has. */
const CROWD_BATCHES = 3;
/** Waits are measured in rounds, and no round counts as longer than this. */
const ROUND_MS_MAX = 20;
/** Nothing is replaced before the slowest replica has it too, and the next round would end no sooner without that one. */
const COMMIT_ROUNDS = 1;
/** A producer that sends at a pace of its own never replaces all in time, and each of its rounds takes so much longer. */
const PAUSE_ROUNDS = 0.5;
/** Producers that sent much, and then hardly anything during the round, wait for their answers. Their next burst is worth more time. */
const BURST = { bytesMin: 96 * 1024, lateShareMax: 0.25, rounds: 2 };

export class FetchLinger {
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #onOver: () => void;
  #sent = { batches: 0, bytes: 0, atMs: 0 };
  /** The batches that were appended since the last answer. */
  #batches = 0;
  /** With so many of them the wait is over. */
  #enoughBatches = 0;
  #isCommitted = false;
  #roundMs = 0;
  #expectsBurst = false;
  #endMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timers: Timers, onOver: () => void) {
    this.#clock = clock;
    this.#timers = timers;
    this.#onOver = onOver;
  }

  get isUnderWay(): boolean {
    return this.#timer !== undefined;
  }

  /** Call this with each answer to the follower. */
  sent(batches: number, bytes: number): void {
    this.cancel();
    this.#sent = { batches, bytes, atMs: this.#clock.monotonicMs() };
    this.#batches = 0;
    this.#isCommitted = false;
  }

  /** Call this when the next fetch arrives. Returns whether that is to wait for `onOver`: never where rounds are very short. */
  begin(): boolean {
    const { batches, bytes, atMs } = this.#sent;
    this.#roundMs = Math.min(this.#clock.monotonicMs() - atMs, ROUND_MS_MAX);
    this.#expectsBurst = bytes >= BURST.bytesMin && this.#batches <= BURST.lateShareMax * batches;
    const awaited = Math.max(Math.floor(AWAITED_SHARE * batches), this.#batches >= CROWD_BATCHES ? 1 : 0);
    this.#enoughBatches = this.#batches + awaited;
    if (batches === 0 || awaited === 0 || PAUSE_ROUNDS * this.#roundMs < 1) return false;
    this.#waitFromNow();
    return true;
  }

  /** Call this when producers are acknowledged. */
  committed(): void {
    if (this.#isCommitted) return;
    this.#isCommitted = true;
    if (this.isUnderWay) this.#waitFromNow();
  }

  appended(batches: number): void {
    this.#batches += batches;
    if (!this.isUnderWay) return;
    if (this.#batches >= this.#enoughBatches) this.#end();
    else if (this.#expectsBurst && this.#isCommitted) this.#setTimer();
  }

  cancel(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  #waitFromNow(): void {
    const rounds =
      (this.#isCommitted ? 0 : COMMIT_ROUNDS) + (this.#expectsBurst ? BURST.rounds : PAUSE_ROUNDS);
    this.#endMs = this.#clock.monotonicMs() + rounds * this.#roundMs;
    this.#setTimer();
  }

  /** A burst may be smaller than the last one, so batches that could go wait no longer than a pause for the next. */
  #setTimer(): void {
    const mayGo = this.#isCommitted && this.#batches > 0;
    const leftMs = this.#endMs - this.#clock.monotonicMs();
    const delayMs = mayGo ? Math.min(PAUSE_ROUNDS * this.#roundMs, leftMs) : leftMs;
    this.cancel();
    this.#timer = this.#timers.set(Math.max(0, Math.round(delayMs)), () => this.#end());
  }

  #end(): void {
    this.cancel();
    this.#onOver();
  }
}
