/** Erases what removed jobs have left in the store of one replica, once per `batchMs` of the erasure deadline. */

import type { ErasureSchedule } from '../../../core/platform/erasure.ts';
import type { Clock } from '../../../core/platform/ports.ts';
import { isTimeAgreed } from '../../../core/platform/time/agreed-time.ts';
import type { TreeStore } from '../../trees/tree-store.ts';

export class StoreEraser {
  readonly #schedule: ErasureSchedule;
  readonly #clock: Clock;
  readonly #trees: TreeStore<unknown>;
  #pass: { readonly steps: Iterator<undefined>; readonly startedMs: number } | undefined;

  constructor(schedule: ErasureSchedule, clock: Clock, trees: TreeStore<unknown>) {
    this.#schedule = schedule;
    this.#clock = clock;
    this.#trees = trees;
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
    yield* this.#trees.erase();
    this.#trees.totals.erasedAtMs = nowMs;
  }
}
