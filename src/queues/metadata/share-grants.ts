/** What share partitions and the owners of claimable jobs use to obtain and hold the coordinator's grants. */

import type { OwnerResult, OwnerWrite, PermitGrant } from '../protocol/messages/write-share-state.ts';

/** The part of a queue's owner in a request. */
export interface OwnerStateWrite {
  readonly request: OwnerWrite;
  onResponse(result: OwnerResult, index: number): void;
}

export interface Owner {
  prepareWrite(): OwnerStateWrite | undefined;
}

export interface OwnerWriter {
  /** Includes an owner's changes in the node's next WriteShareState request. */
  enqueueOwner(owner: Owner): void;
}

/** This node's part of a group's rate limit. All times are monotonic. */
export class Permits {
  readonly groupId: string;
  /** The number of permits that are being requested, or 0. */
  requested = 0;
  /** The time before which the coordinator has no more permits. */
  exhaustedUntilMs = 0;
  readonly #onGranted: () => void;
  #count = 0;
  #validUntilMs = 0;
  /** The time of the first grant in the current interval. */
  #validFromMs = 0;

  constructor(groupId: string, onGranted: () => void) {
    this.groupId = groupId;
    this.#onGranted = onGranted;
  }

  /** Returns the number of records that may be delivered now. */
  available(nowMs: number): number {
    return nowMs < this.#validUntilMs ? this.#count : 0;
  }

  /** Consumes permits. */
  use(count: number): void {
    this.#count -= count;
  }

  /** Returns the permits of records that were delivered at `usedAtMs` but not started. */
  refund(count: number, usedAtMs: number): void {
    if (usedAtMs >= this.#validFromMs) this.#count += count;
  }

  /** Forgets the current interval, which has ended early. */
  reset(): void {
    this.#validUntilMs = 0;
    this.exhaustedUntilMs = 0;
  }

  /** Applies a response. The coordinator measured the remaining time between `sentMs` and `nowMs`. */
  grant({ granted, remainingMs, retryMs }: PermitGrant, sentMs: number, nowMs: number): void {
    if (nowMs >= this.#validUntilMs) {
      this.#count = 0;
      this.#validFromMs = nowMs;
    }
    this.#count += granted;
    this.#validUntilMs = sentMs + remainingMs;
    if (granted < this.requested) this.exhaustedUntilMs = nowMs + (retryMs || remainingMs);
    this.requested = 0;
    this.#onGranted();
  }
}
