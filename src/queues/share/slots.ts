/**
 * One partition's part of its group's concurrency limit, as a pure core. The coordinator grants slots with the
 * partition's state writes and stores their number, so the next leader inherits them.
 *
 * A slot serves one delivery and then returns to the coordinator. A partition with a backlog could otherwise keep all
 * slots forever, even from a higher priority.
 */

import { assert } from '../../core/platform/assert.ts';
import { type QueueLimiterImage, SLOT_POLL_MS, shareOf } from '../metadata/sections/queue-limiters.ts';

/** A slot that no fetch has used after this long is returned. */
const SPARE_MS_MAX = 100;

/** The slots that a write keeps and requests. */
export interface SlotRequest {
  readonly slotsUsed: number;
  readonly slotsWanted: number;
}

export class Slots {
  /** The number of records that may be delivered now. */
  spare = 0;
  /** The number of slots in the stored state. */
  stored: number;
  #wanted = 0;
  #spareUntilMs = 0;
  #askedAtMs = Number.NEGATIVE_INFINITY;

  constructor(stored: number) {
    this.stored = stored;
  }

  /**
   * Returns the number of slots to ask for if the queue also has claimable jobs.
   * @param free The slots that no partition has
   */
  obtainable({ isAlone, slots, slotTurns }: QueueLimiterImage, free: number, nowMs: number): number {
    if (isAlone) return 0;
    const share = shareOf(slotTurns, 'partitions', free - slots);
    if (share > 0 || free === 0) return share;
    // A request that gets no slot still secures the next turn.
    return slotTurns.partitions === 0 || nowMs >= this.#askedAtMs + SLOT_POLL_MS ? 1 : 0;
  }

  /** Asks for slots with the next write. */
  request(count: number): void {
    this.#wanted = count;
  }

  /** Returns the slots that were not used in time, and the time until the others are. */
  expire(nowMs: number): number {
    if (nowMs >= this.#spareUntilMs) this.spare = 0;
    return this.spare > 0 ? this.#spareUntilMs - nowMs : Number.POSITIVE_INFINITY;
  }

  /** Gives up the spare and requested slots, because the limit was changed. */
  reset(): void {
    this.spare = 0;
    this.#wanted = 0;
  }

  /** True if a write is needed, given the number of records that members hold. */
  needsWrite(held: number): boolean {
    return this.#wanted > 0 || this.stored !== held + this.spare;
  }

  /** Returns the fields of the next write. */
  prepare(held: number): SlotRequest {
    assert(held >= 0, 'no slot is released twice');
    return { slotsUsed: held + this.spare, slotsWanted: this.#wanted };
  }

  /** Applies the response to a write. */
  onResponse({ slotsUsed, slotsWanted }: SlotRequest, granted: number, nowMs: number): void {
    this.stored = slotsUsed + granted;
    if (slotsWanted > 0) {
      this.#wanted = 0;
      this.#askedAtMs = nowMs;
    }
    if (granted === 0) return;
    this.spare += granted;
    this.#spareUntilMs = nowMs + SPARE_MS_MAX;
  }
}
