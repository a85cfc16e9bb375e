/**
 * Decides how far the slot may be confirmed with `walRetentionMs`: up to a position that the cluster already had that
 * long ago. Every later backup has that position or a later one, so the slot can serve its restore. It performs no I/O.
 */

import type { Checkpoint } from '../state.ts';
import { lsnOf, lsnText } from './pgoutput.ts';

/** The slot advances in steps of this fraction of either limit, which bounds the number of checkpoints. */
const STEPS = 8;

export class WalRetention {
  readonly #checkpoints: Checkpoint[];
  readonly #retentionMs: number;
  readonly #bytesMax: number;
  #confirmable: bigint;

  /**
   * @param checkpoints The list in the stored position, oldest first, which this changes in place
   * @param from The position of the slot
   */
  constructor(checkpoints: Checkpoint[], from: bigint, retentionMs: number, bytesMax: number) {
    this.#checkpoints = checkpoints;
    this.#confirmable = from;
    this.#retentionMs = retentionMs;
    this.#bytesMax = bytesMax;
  }

  get confirmable(): bigint {
    return this.#confirmable;
  }

  /** Notes a committed position. If the size limit releases WAL early, it returns the time from which backups are still covered. */
  onStored(lsn: bigint, nowMs: number): number | undefined {
    const checkpoints = this.#checkpoints;
    const last = checkpoints.at(-1);
    const addedBytes = Number(lsn - (last ? lsnOf(last.lsn) : this.#confirmable));
    const isDue = !last || nowMs - last.atMs >= this.#retentionMs / STEPS;
    if (addedBytes > 0 && (isDue || addedBytes >= this.#bytesMax / STEPS))
      checkpoints.push({ atMs: nowMs, lsn: lsnText(lsn) });

    let coveredSinceMs: number | undefined;
    while (checkpoints.length > 0) {
      const { atMs, lsn: oldest } = checkpoints[0];
      const hasExpired = atMs <= nowMs - this.#retentionMs;
      if (!hasExpired && Number(lsn - this.#confirmable) <= this.#bytesMax) break;
      checkpoints.shift();
      // A restored state can list checkpoints that the slot has passed.
      if (lsnOf(oldest) <= this.#confirmable) continue;
      this.#confirmable = lsnOf(oldest);
      if (!hasExpired) coveredSinceMs = atMs;
    }
    return coveredSinceMs;
  }
}
