/** Erases what removed jobs have left in the store of one replica, once per `batchMs` of the erasure deadline. */

import type { ErasureSchedule } from '../../../platform/erasure.ts';
import type { Clock } from '../../../platform/ports.ts';
import { isTimeAgreed } from '../../../platform/time/agreed-time.ts';
import type { TreeStore } from '../../../storage/trees/tree-store.ts';
import type { RecentMap } from './recent-map.ts';

/** A retry must be recognized for this long, however short the deadline is. */
const RETRIES_MS = 600_000;

export class StoreEraser {
  readonly #schedule: ErasureSchedule;
  readonly #clock: Clock;
  readonly #trees: TreeStore<unknown>;
  readonly #recent: readonly RecentMap<unknown>[];
  #pass: { readonly steps: Iterator<undefined>; readonly startedMs: number } | undefined;

  constructor(
    schedule: ErasureSchedule,
    clock: Clock,
    trees: TreeStore<unknown>,
    recent: readonly RecentMap<unknown>[],
  ) {
    this.#schedule = schedule;
    this.#clock = clock;
    this.#trees = trees;
    this.#recent = recent;
  }

  get isOverdue(): boolean {
    return (
      this.#pass !== undefined &&
      this.#clock.monotonicMs() - this.#pass.startedMs > this.#schedule.upperLayerMs
    );
  }

  /** Returns true if it has read pages. */
  step(mayChange: boolean): boolean {
    const [trees, nowMs] = [this.#trees, Math.floor(this.#clock.wallMs())];
    // Later checkpoints have this time, so that failovers neither repeat nor postpone a pass.
    if (
      isTimeAgreed(this.#clock) &&
      Math.abs(nowMs - (trees.totals.erasedAtMs ?? 0)) >= this.#schedule.batchMs
    )
      this.#pass ??= { steps: this.#erase(nowMs), startedMs: this.#clock.monotonicMs() };
    if (!this.#pass || !mayChange || trees.awaitsCheckpoint) return false;
    if (this.#pass.steps.next().done) this.#pass = undefined;
    return trees.fileBytes > 0;
  }

  *#erase(nowMs: number): Generator<undefined> {
    const { totals } = this.#trees;
    if (Math.abs(nowMs - (totals.agedAtMs ?? 0)) >= RETRIES_MS) {
      const { sequence, agedSequence = 0 } = totals;
      for (const map of this.#recent) while (map.forgetUpTo(agedSequence)) yield;
      Object.assign(totals, { agedAtMs: nowMs, agedSequence: sequence });
    }
    yield* this.#trees.erase();
    totals.erasedAtMs = nowMs;
  }
}
