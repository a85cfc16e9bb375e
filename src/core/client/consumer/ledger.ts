/**
 * Knows which records of a partition are finished. Automatic and manual commits, the offsets of a transaction, the
 * rewind after an abort, the lag and the health are all derived from it, so they cannot disagree. It does no I/O.
 *
 * A record is fetched, then handed to the application, and then finished. `poll` and `for await` finish their records
 * by requesting more, which moves `done`. `run` also keeps each record in `unfinished` until its handler has returned.
 */

/** An offset, and the epoch of the leader that wrote the record before it (-1: unknown). */
export interface OffsetAndEpoch {
  readonly offset: number;
  readonly leaderEpoch: number;
}

export const UNKNOWN: OffsetAndEpoch = { offset: -1, leaderEpoch: -1 };

/** A record that `run` has taken, and that no commit may pass. */
export interface UnfinishedRecord {
  readonly offset: number;
  /** The position from which a consumer would read this record again. */
  readonly position: OffsetAndEpoch;
  /** The handler call that has the record now. The records of a batch share one. */
  readonly call: object | undefined;
  /** The time (monotonic) of the first attempt, or undefined before it. */
  readonly startedAtMs: number | undefined;
  /** The number of failed attempts, and the latest error. */
  readonly failures: number;
  readonly error: Error | undefined;
}

export class Ledger {
  /** The position before which the application has requested later records. */
  done = UNKNOWN;
  /** The records that `run` has taken and not finished, in the order in which it took them. */
  readonly unfinished = new Set<UnfinishedRecord>();
  /** The offset after the last record that was handed to the application, or -1 if there is none. */
  handedEnd = -1;
  /** The position when the current transaction began. */
  atBegin = UNKNOWN;
  /** The start of the records that no manual commit or transaction has covered. */
  uncommitted = UNKNOWN;
  /** The position that the open transaction commits. */
  sent = UNKNOWN;
  /** True if the uncommitted records may have been the input of an aborted transaction. */
  mayBeAborted = false;
  /** True if the application read on after the abort of a transaction that may have followed the uncommitted records. */
  mayBeDropped = false;
  /** True once `onRevoked` is called, which may discard the uncommitted records while the position still covers them. */
  mayBeDiscarded = false;
  /** True if a seek has passed records that were handed out, and no commit has followed. */
  wasSoughtPast = false;
  /** False if a seek has put a record of `unfinished` behind one with a higher offset. */
  isOrdered = true;
  #lastTaken = -1;
  /** The highest manual commit that unfinished records have held back. */
  #heldBack = UNKNOWN;

  /** True if the application has records that neither a commit nor the open transaction covers. */
  get hasUncommitted(): boolean {
    return this.handedEnd > Math.max(this.uncommitted.offset, this.sent.offset);
  }

  take(record: UnfinishedRecord): void {
    this.isOrdered = this.unfinished.size === 0 || (this.isOrdered && record.offset > this.#lastTaken);
    this.#lastTaken = record.offset;
    this.unfinished.add(record);
  }

  /** Returns `position`, or that of the first unfinished record if it is lower. */
  finishedUpTo(position: OffsetAndEpoch): OffsetAndEpoch {
    let first = position;
    for (const record of this.unfinished) {
      if (record.position.offset < first.offset) first = record.position;
      if (this.isOrdered) break;
    }
    return first;
  }

  /**
   * Returns how much of an explicit commit is safe. A handler may commit its own records, and so declares them
   * finished. The part that other records hold back is added to the next explicit commit. `next` is the position.
   */
  allowed(wanted: OffsetAndEpoch, next: OffsetAndEpoch): OffsetAndEpoch {
    const records = [...this.unfinished];
    const own = records.find(({ offset, call }) => call && offset === wanted.offset - 1)?.call;
    const goal = this.#heldBack.offset > wanted.offset ? this.#heldBack : wanted;
    // After a seek back, the records from the position on are unfinished, although `run` has not taken them again.
    const isBehind = own !== undefined && next.offset >= 0 && next.offset < goal.offset;
    let first = isBehind ? next : goal;
    for (const { offset, position, call } of records) {
      const isDeclared = call !== undefined && call === own && offset < wanted.offset;
      if (!isDeclared && offset < goal.offset && position.offset < first.offset) first = position;
    }
    this.#heldBack = first === goal ? UNKNOWN : goal;
    return first;
  }

  /** Notes a manual commit, or that of a transaction. */
  onCommitted(position: OffsetAndEpoch): void {
    this.uncommitted = position;
    this.wasSoughtPast = false;
    this.sent = UNKNOWN;
    this.mayBeAborted = false;
    this.mayBeDropped = false;
  }

  /**
   * Notes a new position, which is `UNKNOWN` during its lookup. Records before it that were handed out stay
   * uncommitted, because an application may seek back to the end of the part that it has processed.
   */
  onPosition(at: OffsetAndEpoch): void {
    this.done = at;
    if (at.offset < this.atBegin.offset) this.atBegin = at;
    this.#heldBack = UNKNOWN;
    this.handedEnd = Math.min(this.handedEnd, at.offset);
    if (this.handedEnd > this.uncommitted.offset) return;
    this.handedEnd = -1;
    this.uncommitted = at;
    this.mayBeAborted = false;
    this.mayBeDropped = false;
  }
}
