/**
 * The leader's view of a partition's ISR: the set that the controller committed, and at most one pending
 * change (KIP-497). Each change is a compare-and-set on the partition epoch. While its outcome is unknown,
 * the high watermark must wait for the union of both sets, the maximal ISR. This class does no I/O.
 */

import { assert } from '../../platform/assert.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';

/** One attempt to change the ISR, to be sent to the controller. `id` comes back with its outcome. */
export interface IsrProposal {
  readonly id: number;
  readonly isr: readonly number[];
  readonly partitionEpoch: number;
}

/**
 * The outcome of an AlterPartition attempt. It is `unknown` if no response arrived, in which case the
 * controller may or may not apply the change.
 */
export type AlterOutcome =
  | 'unknown'
  | {
      readonly errorCode: number;
      readonly leaderEpoch: number;
      readonly isr: readonly number[];
      readonly partitionEpoch: number;
    };

/**
 * The effect of an AlterPartition outcome on the pending change. It is `stale` if newer metadata has
 * superseded the change.
 */
export type Settled = 'committed' | 'rolledBack' | 'retry' | 'stale';

interface Pending {
  readonly id: number;
  readonly added: readonly number[];
  proposed: readonly number[];
  inFlight: boolean;
  /** True if an earlier attempt got no response and may still reach the controller. */
  uncertain: boolean;
  attempts: number;
  retryAtMs: number;
}

/** Errors that guarantee that the controller changed nothing. After any other error the proposal is retried. */
const REJECTIONS: ReadonlySet<number> = new Set([
  ERROR_CODE.INELIGIBLE_REPLICA,
  ERROR_CODE.INVALID_REQUEST,
  ERROR_CODE.OPERATION_NOT_ATTEMPTED,
  ERROR_CODE.UNKNOWN_TOPIC_ID,
  ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
]);

export class IsrState {
  #isr: ReadonlySet<number>;
  /** Invariant: `#isr` plus the replicas that the pending change adds. */
  #maximal: ReadonlySet<number>;
  /** Invariant: it never decreases. */
  #partitionEpoch: number;
  /** Invariant: at most one change is pending, and at most one attempt of it is in flight. */
  #pending: Pending | undefined;
  #nextId = 1;
  readonly #backoffMsMin: number;
  readonly #backoffMsMax: number;

  constructor(
    isr: readonly number[],
    partitionEpoch: number,
    limits: { readonly alterBackoffMsMin: number; readonly alterBackoffMsMax: number },
  ) {
    this.#isr = new Set(isr);
    this.#maximal = this.#isr;
    this.#partitionEpoch = partitionEpoch;
    this.#backoffMsMin = limits.alterBackoffMsMin;
    this.#backoffMsMax = limits.alterBackoffMsMax;
  }

  /** The committed ISR. */
  get committed(): ReadonlySet<number> {
    return this.#isr;
  }

  /** Every replica that may be in the ISR, whichever outcome the pending change has. */
  get maximal(): ReadonlySet<number> {
    return this.#maximal;
  }

  get partitionEpoch(): number {
    return this.#partitionEpoch;
  }

  get isPending(): boolean {
    return this.#pending !== undefined;
  }

  /** Starts an ISR change. No other change may be pending. */
  propose(isr: readonly number[], nowMs: number): void {
    assert(!this.#pending, 'no ISR change is proposed while one is pending already', this.#pending);
    const added = isr.filter((id) => !this.#isr.has(id));
    const isExpansion = added.length > 0 && isr.length === this.#isr.size + added.length;
    const isShrink = added.length === 0 && isr.length < this.#isr.size;
    assert(isExpansion || isShrink, 'an ISR change either adds or removes replicas', { isr, added });
    this.#pending = {
      id: this.#nextId++,
      added,
      proposed: isr,
      inFlight: false,
      uncertain: false,
      attempts: 0,
      retryAtMs: nowMs,
    };
    this.#maximal = new Set([...this.#isr, ...added]);
  }

  hasDueProposal(nowMs: number): boolean {
    const pending = this.#pending;
    return pending !== undefined && !pending.inFlight && nowMs >= pending.retryAtMs;
  }

  /**
   * Returns the ISR proposal to send to the controller now, if one is due. At most one proposal is in flight,
   * and its outcome must be passed to `settle`.
   */
  takeProposal(nowMs: number): IsrProposal | undefined {
    const pending = this.#pending;
    if (!pending || !this.hasDueProposal(nowMs)) return undefined;
    pending.inFlight = true;
    pending.attempts++;
    return { id: pending.id, isr: pending.proposed, partitionEpoch: this.#partitionEpoch };
  }

  /**
   * Handles the outcome of attempt `id`, which may arrive before or after the metadata update for the same
   * change (KAFKA-12686).
   */
  settle(id: number, outcome: AlterOutcome, leaderEpoch: number, nowMs: number): Settled {
    const pending = this.#pending;
    if (pending?.id !== id) return 'stale';
    assert(pending.inFlight, 'an ISR change has one outcome per attempt', pending);
    pending.inFlight = false;
    if (outcome === 'unknown') {
      pending.uncertain = true;
      return this.#retry(pending, nowMs);
    }
    if (outcome.errorCode === ERROR_CODE.NONE) {
      // A different leader epoch in the response means that this leadership has ended. Keep the change
      // pending until the metadata update arrives, so that the high watermark still waits for the replicas of
      // both the old and the proposed ISR.
      if (outcome.leaderEpoch !== leaderEpoch) return this.#retry(pending, nowMs);
      if (outcome.partitionEpoch < this.#partitionEpoch) return this.#retry(pending, nowMs);
      this.#commit(outcome.isr, outcome.partitionEpoch);
      return 'committed';
    }
    // Only the errors in `REJECTIONS` show that the ISR is unchanged. Any other error may mean that an
    // earlier attempt succeeded but its response was lost, so keep the change pending and retry.
    if (!REJECTIONS.has(outcome.errorCode)) return this.#retry(pending, nowMs);
    if (pending.uncertain && pending.added.length > 0) {
      // This attempt to expand the ISR was rejected, but an earlier attempt that got no response could still
      // be accepted. Propose the unchanged ISR, which bumps the partition epoch and so invalidates that
      // attempt. Until then, the high watermark keeps waiting for the added replicas.
      pending.proposed = [...this.#isr];
      return this.#retry(pending, nowMs);
    }
    this.#clear();
    return 'rolledBack';
  }

  /** Applies committed metadata. Returns false, and ignores it, unless its partition epoch is newer. */
  update(isr: readonly number[], partitionEpoch: number): boolean {
    if (partitionEpoch <= this.#partitionEpoch) return false;
    // This also discards any pending ISR change. That change was based on an older partition epoch, so either
    // this update already contains it or the controller will reject it.
    this.#commit(isr, partitionEpoch);
    return true;
  }

  #commit(isr: readonly number[], partitionEpoch: number): void {
    assert(partitionEpoch >= this.#partitionEpoch, 'the partition epoch never decreases', { partitionEpoch });
    this.#isr = new Set(isr);
    this.#partitionEpoch = partitionEpoch;
    this.#clear();
  }

  #clear(): void {
    this.#pending = undefined;
    this.#maximal = this.#isr;
  }

  #retry(pending: Pending, nowMs: number): Settled {
    pending.retryAtMs = nowMs + backoffMs(pending.attempts, this.#backoffMsMin, this.#backoffMsMax);
    return 'retry';
  }
}
