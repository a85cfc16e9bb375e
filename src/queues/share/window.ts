/**
 * The pure core of a share partition (KIP-932): the locks, attempts and backoffs of its unfinished records.
 *
 * A record goes through these states:
 *
 * 1. `available`: it waits for a member, or for the end of its backoff.
 * 2. `acquired`: a member holds its lock. The attempt ends in one of these ways:
 *    - Accepted: the record is `finished`.
 *    - Released: it is `available` after a backoff. If that was its last attempt, it is archived.
 *    - Rejected: it is archived.
 *    - Postponed, or returned unprocessed: it is `available`, and the attempt does not count.
 *    - Lost, because the lock expired or the member disconnected: it is `available` without a backoff (see `#lose`).
 * 3. `archiving`: it waits for its move to the dead-letter topic. A group without one skips this state.
 * 4. `finished`: it leaves the window once that state is durable.
 *
 * Every outcome is stored. Until that write is durable, the record is not *settled*, and neither it nor a later record
 * with its key is delivered. A new leader therefore never undoes an outcome whose effect a member has seen. Acquiring a
 * record waits for no write. A *lease* is a lock that survives a leader change, and is stored once it has lasted a while.
 */

import type { ShareGroupConfig } from '../../core/cluster/metadata/group-config.ts';
import { assert } from '../../core/platform/assert.ts';
import { withMargin } from '../../core/platform/time/job-time.ts';
import type { SharePartitionImage } from '../metadata/sections/share-state.ts';
import {
  finishedRange,
  isFinished,
  type OffsetRange,
  overlapping,
  RANGE_STATE,
  type ShareRange,
} from '../metadata/share-ranges.ts';
import {
  ACKNOWLEDGE_TYPE,
  ACKNOWLEDGEMENT_ERROR_CHARS_MAX,
  POSTPONE_MS_MAX,
} from '../protocol/messages/share-acknowledge.ts';
import type { Acknowledgement } from './acknowledgements.ts';
import type { MovableRecord, MoveKind } from './move-source.ts';
import {
  type Holder,
  indexAt,
  type PendingTransaction,
  type Range,
  RangeList,
  sizeOf,
  UNSCANNED,
} from './range-list.ts';

/** The current time: monotonic for locks, and job time for backoffs. */
export interface Now {
  readonly monotonicMs: number;
  readonly jobTimeMs: number;
  /** What a backoff or postponement that starts now must add, because the job time may be behind. */
  readonly delayMarginMs: number;
}

/** Returns the job time at which a delay ends if it starts now. */
export const dueAfter = ({ jobTimeMs, delayMarginMs }: Now, delayMs: number): number =>
  jobTimeMs + withMargin(delayMs, delayMarginMs);

/** Something that happens to a record, as counted by the metrics. */
export type RecordEvent =
  | 'delivered'
  | 'accepted'
  | 'released'
  | 'rejected'
  | 'unprocessed'
  | 'postponed'
  | 'reclaimed'
  | 'expired'
  | 'disconnected'
  | 'closed'
  | 'discarded'
  | 'deleted'
  | 'exhausted';

/** The records that a `RecordEvent` concerns. */
export type EventRecords = OffsetRange & Partial<Pick<Range, 'lockedAtMs' | 'key'>>;

/** The inputs that a window needs besides the time. */
export interface WindowOptions {
  /** Returns a number in [0, 1) for the jitter of a backoff. */
  random(): number;
  onEvent(event: RecordEvent, records: EventRecords): void;
}

/** Acquired records, as a ShareFetch response lists them. */
export interface AcquiredRecords {
  firstOffset: number;
  lastOffset: number;
  deliveryCount: number;
  isSuspect: boolean;
  isIsolated: boolean;
}

/** Offsets that a member acknowledged without holding them. */
export interface NotHeld extends OffsetRange {
  /** True if the records already have the requested outcome. */
  readonly isDecided?: boolean;
}

/** The levels of `Range.suspicion` above 0, which `#lose` explains. */
const SUSPECT = 1;
const ISOLATED = 2;
/** A lost record becomes a suspect from this attempt on, or before its last attempt if that comes earlier. */
const SUSPECT_FROM_ATTEMPT = 3;
/** A backoff with more time left than this moves to the delay topic. */
const LONG_BACKOFF_MS = 10_000;
/** Replaces `LONG_BACKOFF_MS` while the window has more than `CROWDED_RANGES` ranges. */
const CROWDED_LONG_BACKOFF_MS = 1_000;
const CROWDED_RANGES = 5_000;
/** A retry time is trusted if it is at most this much later than its backoff explains. */
const CLOCK_SKEW_MS_MAX = 10_000;
/** A lease is stored once it is this old. Shorter jobs cost no extra write. */
export const STORE_LEASE_AFTER_MS = 200;

const LOSS_ERRORS = {
  expired: 'the lock expired before the record was acknowledged',
  disconnected: 'the consumer crashed or lost its connection while it held the record',
  closed: 'the consumer was closed while it held the record',
};

/**
 * True if the member holds a suspect whose next loss may be final. It then gets no further records, because one
 * of those could crash it and the suspect would take the blame.
 */
export const isIsolated = (holder: Holder): boolean => holder.suspicion >= ISOLATED;

/** Offsets that a member refers to. A member with leases adds the delivery count, which identifies the attempt. */
type Attempt = Pick<Acknowledgement, 'firstOffset' | 'lastOffset' | 'deliveryCount'>;

/** True if the member holds the range, and in the attempt that it names. A late outcome must not end a newer attempt. */
const holds = (holder: Holder, range: Range, { deliveryCount }: Attempt): boolean =>
  range.holder === holder && (!deliveryCount || range.deliveryCount === deliveryCount);

/** An acquired range is stored as available, without its current attempt, because only an outcome spends an attempt. */
function storedRangeOf(range: Range): ShareRange {
  const { firstOffset, lastOffset, state, retryAtMs, isPostponed, holder } = range;
  return {
    firstOffset,
    lastOffset,
    state: state === 'archiving' ? RANGE_STATE.archiving : RANGE_STATE.available,
    deliveryCount: range.deliveryCount - (holder ? 1 : 0),
    retryAtMs,
    error: state === 'archiving' ? range.error : null,
    holder: (range.isLeaseStored && holder?.leaseId) || null,
    isPostponed,
  };
}

export class ShareWindow {
  /** The unfinished records. */
  readonly ranges: RangeList;
  readonly #options: WindowOptions;
  #config: ShareGroupConfig;
  /** Invariant: the total size of the acquired ranges. */
  #lockedRecords = 0;

  constructor(
    stored: Pick<SharePartitionImage, 'startOffset' | 'ranges' | 'pending'>,
    config: ShareGroupConfig,
    options: WindowOptions,
  ) {
    this.ranges = new RangeList(stored);
    this.#config = config;
    this.#options = options;
  }

  /** The group's configs. */
  get config(): ShareGroupConfig {
    return this.#config;
  }

  /** The number of acquired records. */
  get lockedRecords(): number {
    return this.#lockedRecords;
  }

  /** Applies new configs. */
  configure(config: ShareGroupConfig): void {
    this.#config = config;
  }

  /** Discards the cached keys after a change of the group's ordering or isolation, so that they are read again. */
  forgetKeys(): void {
    for (const range of this.ranges.items) {
      range.key = UNSCANNED;
      range.backlog = undefined;
    }
  }

  /** Locks the ranges of a selection for a member, and counts the attempt. */
  acquire(selected: readonly Range[], holder: Holder, now: Now): AcquiredRecords[] {
    const acquired: AcquiredRecords[] = [];
    const deliverySize = selected.reduce((count, range) => count + sizeOf(range), 0);
    for (const range of selected) {
      this.#lock(range, holder, range.deliveryCount + 1, now);
      range.deliverySize = deliverySize;
      const { firstOffset, lastOffset, deliveryCount } = range;
      const isSuspect = range.suspicion >= SUSPECT;
      const last = acquired.at(-1);
      if (last?.lastOffset === firstOffset - 1 && last.deliveryCount === deliveryCount)
        last.lastOffset = lastOffset;
      else
        acquired.push({
          firstOffset,
          lastOffset,
          deliveryCount,
          isSuspect,
          isIsolated: isSuspect && isIsolated(holder),
        });
    }
    for (const records of acquired) this.#options.onEvent('delivered', records);
    return acquired;
  }

  /** Locks records whose lease a former leader has stored. The lease starts over, since its age is unknown. */
  restore(stored: ShareRange, holder: Holder, now: Now): void {
    for (const range of this.ranges.isolate(stored)) {
      if (range.transaction) continue;
      this.#lock(range, holder, stored.deliveryCount + 1, now);
      range.isLeaseStored = true;
    }
  }

  /** Moves the locks that `restore` gave to a placeholder to the session of their member, once it has reconnected. */
  transfer(from: Holder, to: Holder): void {
    for (const range of this.ranges.items) if (range.holder === from) range.holder = to;
    to.heldRecords += from.heldRecords;
    from.heldRecords = 0;
  }

  /**
   * Locks records again for a member that is still processing them, although this leader has no lock for it. Either a
   * former leader granted the lock, or it was lost here. Records are skipped if another member has acquired them, or if
   * the attempt has an outcome, which shows as a backoff or a higher delivery count.
   */
  reclaim(holder: Holder, attempt: Attempt, now: Now): void {
    const { ranges } = this;
    const { deliveryCount = 0 } = attempt;
    const isFree = (range: Range) =>
      range.state === 'available' &&
      ranges.isSettled(range) &&
      (range.deliveryCount < deliveryCount ||
        (range.deliveryCount === deliveryCount && range.retryAtMs === 0));
    ranges.include(attempt);
    for (const free of overlapping(ranges.items, attempt).filter(isFree)) {
      const firstOffset = Math.max(free.firstOffset, attempt.firstOffset);
      const lastOffset = Math.min(free.lastOffset, attempt.lastOffset);
      const range = ranges.isolate({ firstOffset, lastOffset })[0] as Range;
      // The member is alive, so the record has not crashed it. Undo the suspicion from the loss of its lock.
      if (range.wasLost) range.suspicion = Math.max(0, range.suspicion - 1);
      range.wasLost = range.suspicion >= SUSPECT;
      this.#lock(range, holder, deliveryCount, now);
      this.#options.onEvent('reclaimed', range);
    }
  }

  /** Returns those of the acknowledged offsets that the member does not hold. */
  notHeld(holder: Holder, acknowledgements: readonly Acknowledgement[]): NotHeld[] {
    const missing: NotHeld[] = [];
    for (const wanted of acknowledgements) {
      const add = (part: OffsetRange) =>
        missing.push(
          wanted.deliveryCount ? { ...part, isDecided: this.#isDecided(part, wanted.type) } : part,
        );
      let firstOffset = wanted.firstOffset;
      for (const range of overlapping(this.ranges.items, wanted)) {
        if (!holds(holder, range, wanted)) continue;
        if (range.firstOffset > firstOffset) add({ firstOffset, lastOffset: range.firstOffset - 1 });
        firstOffset = range.lastOffset + 1;
      }
      if (firstOffset <= wanted.lastOffset) add({ firstOffset, lastOffset: wanted.lastOffset });
    }
    return missing;
  }

  /** Applies an acknowledgement to the records that the member holds, and ignores the others. */
  acknowledge(holder: Holder, acknowledgement: Acknowledgement, now: Now): void {
    const { type, error } = acknowledgement;
    const { onEvent } = this.#options;
    for (const range of this.#heldWithin(holder, acknowledgement)) {
      if (type === ACKNOWLEDGE_TYPE.renew)
        range.lockedUntilMs = now.monotonicMs + this.#config.lockDurationMs;
      else if (type === ACKNOWLEDGE_TYPE.unprocessed) this.#giveBack(range);
      else if (type === ACKNOWLEDGE_TYPE.postpone) this.#postpone(range, acknowledgement, now);
      else if (type === ACKNOWLEDGE_TYPE.release) this.#release(range, error, now);
      else if (type === ACKNOWLEDGE_TYPE.reject) {
        this.#unlock(range);
        this.#archive(range, error ?? 'the consumer rejected the record');
        onEvent('rejected', range);
      } else {
        this.#unlock(range);
        this.ranges.transition(range, 'finished');
        if (type === ACKNOWLEDGE_TYPE.accept) onEvent('accepted', range);
      }
    }
  }

  /**
   * Hands held records over to a transaction. They get the state of a failed attempt, which stays if the transaction
   * aborts. After a commit, `resolveTransactions` removes them.
   */
  acceptInTransaction(holder: Holder, offsets: Attempt, transaction: PendingTransaction, now: Now): void {
    for (const range of this.#heldWithin(holder, offsets)) {
      this.#unlock(range);
      const isLast = range.deliveryCount >= this.#config.deliveryCountLimit;
      this.ranges.transition(range, isLast ? 'archiving' : 'available');
      if (!isLast) range.retryAtMs = this.#retryTime(range, now);
      range.error = 'the transaction that acknowledged the record was aborted';
      range.transaction = transaction;
      this.#options.onEvent('accepted', range);
    }
  }

  /** Ends the transactions that the stored state, as of the metadata `index`, no longer lists as pending. */
  resolveTransactions(stored: SharePartitionImage, index: number): void {
    this.ranges.items = this.ranges.items.filter((range) => {
      if (!range.transaction || range.transaction.index > index) return true;
      if (overlapping(stored.pending, range).length > 0) return true;
      range.transaction = undefined;
      return !isFinished(stored, range.lastOffset);
    });
  }

  /** Returns a member's records as unprocessed, which costs no attempt. It keeps those in `listed`. */
  giveBackAll(holder: Holder, listed: readonly Attempt[] = []): void {
    const kept = new Set(listed.flatMap((each) => this.#heldWithin(holder, each)));
    for (const range of this.ranges.items)
      if (range.holder === holder && !kept.has(range)) this.#giveBack(range);
  }

  /** Treats a member's records as lost. `heldRecords` is the number that it held in all partitions of this node. */
  disconnect(holder: Holder, heldRecords: number, cause: 'disconnected' | 'closed' = 'disconnected'): void {
    for (const range of this.ranges.items)
      if (range.holder === holder) this.#lose(range, cause, heldRecords === 1);
  }

  /**
   * Does the work that depends on time: it expires locks, stores the leases that are old enough, and caps backoffs. It
   * also finishes `archiving` records if the group no longer has dead letters. Returns the time until more is due.
   */
  expire(now: Now): number {
    const { deadLetters } = this.#config;
    // Losing a range lowers `heldRecords`, so the counts are read before any range is lost.
    const expired: [range: Range, wasOnlyRecord: boolean][] = [];
    let waitMs = this.#storeLeases(now);
    for (const range of this.ranges.items) {
      if (range.holder) {
        if (range.lockedUntilMs <= now.monotonicMs) expired.push([range, range.holder.heldRecords === 1]);
        else waitMs = Math.min(waitMs, range.lockedUntilMs - now.monotonicMs);
      } else if (range.retryAtMs > now.jobTimeMs) {
        // Cap the retry time, because it may come from a clock that was far ahead. Jitter at most doubles a backoff.
        const delayMsMax = range.isPostponed
          ? POSTPONE_MS_MAX
          : 2 * this.#backoffMs(range) + CLOCK_SKEW_MS_MAX;
        range.retryAtMs = Math.min(range.retryAtMs, Math.ceil(now.jobTimeMs + delayMsMax));
        waitMs = Math.min(waitMs, range.retryAtMs - now.jobTimeMs);
      } else if (range.state === 'archiving' && !deadLetters && this.ranges.isSettled(range))
        this.ranges.transition(range, 'finished');
    }
    for (const [range, wasOnlyRecord] of expired) this.#lose(range, 'expired', wasOnlyRecord);
    return waitMs;
  }

  /**
   * Forgets the records below `offset`, which the log has deleted. Acquired records remain, so that their
   * holders can still acknowledge them.
   */
  dropBefore(offset: number): void {
    const { ranges } = this;
    ranges.splitAfter(indexAt(ranges.items, offset), offset - 1);
    if (offset > ranges.endOffset) ranges.extendTo(offset - 1);
    const { items, parked } = ranges;
    for (let firstOffset = parked.next(0); firstOffset < offset; firstOffset = parked.next(0)) {
      const { size } = parked;
      const lastOffset = Math.min(offset, items[indexAt(items, firstOffset)]?.firstOffset ?? offset) - 1;
      ranges.transition(ranges.unpark({ firstOffset, lastOffset }), 'finished');
      // The span can include finished offsets between the parked ones. The event counts only the parked ones.
      this.#options.onEvent('deleted', { firstOffset, lastOffset: firstOffset + size - parked.size - 1 });
    }
    for (const range of ranges.items) {
      if (range.firstOffset >= offset) break;
      if (range.holder || !ranges.isSettled(range)) continue;
      ranges.transition(range, 'finished');
      this.#options.onEvent('deleted', range);
    }
  }

  /** Finishes those of the offsets that wait for a member or a backoff, and returns them. */
  discard(offsets: OffsetRange, onlyUndelivered = false): OffsetRange[] {
    const { ranges } = this;
    ranges.include(offsets);
    const discarded: { firstOffset: number; lastOffset: number }[] = [];
    for (const range of ranges.isolate(offsets)) {
      if (range.state !== 'available' || !ranges.isSettled(range)) continue;
      // A postponed or returned record has a delivery count of 0, although a member has seen it.
      if (onlyUndelivered && (range.deliveryCount > 0 || range.deliverySize > 0 || range.retryAtMs > 0))
        continue;
      ranges.transition(range, 'finished');
      this.#options.onEvent('discarded', range);
      const last = discarded.at(-1);
      if (last?.lastOffset === range.firstOffset - 1) last.lastOffset = range.lastOffset;
      else discarded.push({ firstOffset: range.firstOffset, lastOffset: range.lastOffset });
    }
    return discarded;
  }

  /** Rejects a record that no member holds, after `attempts` attempts. Returns its offset, or nothing unless it is available. */
  reject(offset: number, error: string, attempts: number): OffsetRange[] {
    const { ranges } = this;
    const offsets = { firstOffset: offset, lastOffset: offset };
    ranges.include(offsets);
    const [range] = ranges.isolate(offsets);
    if (range?.state !== 'available' || !ranges.isSettled(range)) return [];
    // Use the caller's count for the dead letter, because a lost lock or a leader change may have altered this one.
    range.deliveryCount = Math.max(1, attempts);
    range.retryAtMs = 0;
    range.isPostponed = false;
    this.#archive(range, error.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX));
    this.#options.onEvent('rejected', range);
    return [offsets];
  }

  /** Ends the backoff of those of the offsets that have one, and returns them. */
  endBackoffs(offsets: OffsetRange): OffsetRange[] {
    const { ranges } = this;
    const isWaiting = (range: Range) =>
      range.state === 'available' && range.retryAtMs > 0 && ranges.isSettled(range);
    if (!overlapping(ranges.items, offsets).some(isWaiting)) return [];
    return ranges
      .isolate(offsets)
      .filter(isWaiting)
      .map((range) => {
        range.retryAtMs = 0;
        range.isPostponed = false;
        ranges.transition(range, 'available');
        return { firstOffset: range.firstOffset, lastOffset: range.lastOffset };
      });
  }

  /** Gives up all locks, because this node no longer serves the partition. */
  close(): void {
    for (const range of this.ranges.items) if (range.holder) this.#unlock(range);
    assert(this.#lockedRecords === 0, 'every locked record belongs to an acquired range');
  }

  /** Returns about `rangesMax` of the oldest changes that are not durable, and the number of the last one. */
  changes(rangesMax: number): { readonly ranges: ShareRange[]; readonly upTo: number } {
    const { items, durableChange, lastChange } = this.ranges;
    const upTo = Math.min(lastChange, durableChange + rangesMax);
    const ranges: ShareRange[] = [];
    for (const range of items) {
      const change = Math.max(range.change, range.leaseChange);
      if (change <= durableChange || change > upTo) continue;
      const { firstOffset, lastOffset, state } = range;
      const last = ranges.at(-1);
      if (state !== 'finished') ranges.push(storedRangeOf(range));
      else if (last?.state === RANGE_STATE.finished && last.lastOffset === firstOffset - 1)
        ranges[ranges.length - 1] = finishedRange({ firstOffset: last.firstOffset, lastOffset });
      else ranges.push(finishedRange(range));
    }
    return { ranges, upTo };
  }

  /** Records that the changes up to this number are durable. */
  onDurable(upTo: number): void {
    const { durableChange, lastChange } = this.ranges;
    assert(durableChange <= upTo && upTo <= lastChange, 'changes become durable in order', {
      durableChange,
      upTo,
      lastChange,
    });
    this.ranges.durableChange = upTo;
    this.ranges.items = this.ranges.items.filter(
      ({ state, change }) => state !== 'finished' || change > upTo,
    );
  }

  /** Lists the records that should move to another topic: dead letters, or records with a long backoff. */
  movable(kind: MoveKind, countMax: number, fromOffset: number, now: Now): MovableRecord[] {
    const { items } = this.ranges;
    const afterMs =
      now.jobTimeMs + (items.length > CROWDED_RANGES ? CROWDED_LONG_BACKOFF_MS : LONG_BACKOFF_MS);
    const records: MovableRecord[] = [];
    for (let index = indexAt(items, fromOffset); index < items.length && records.length < countMax; index++) {
      const range = items[index] as Range;
      if (!this.#isMovable(range, kind, afterMs)) continue;
      const { deliveryCount, error, retryAtMs: dueMs } = range;
      let offset = Math.max(range.firstOffset, fromOffset);
      while (offset <= range.lastOffset && records.length < countMax)
        records.push({ offset: offset++, deliveryCount, error, dueMs });
    }
    return records;
  }

  /** Hands records over to the transaction that moves them. Returns false if any of them is no longer movable. */
  beginMove(kind: MoveKind, offsets: readonly OffsetRange[], transaction: PendingTransaction): boolean {
    const ranges = offsets.flatMap((each) => this.ranges.isolate(each));
    const count = (all: readonly OffsetRange[]) => all.reduce((sum, each) => sum + sizeOf(each), 0);
    if (count(ranges.filter((range) => this.#isMovable(range, kind, 0))) !== count(offsets)) return false;
    for (const range of ranges) range.transaction = transaction;
    return true;
  }

  /** True if records are in the state in which an acknowledgement would have left them, or in a later one. */
  #isDecided(offsets: OffsetRange, type: number): boolean {
    const { accept, gap, reject, renew } = ACKNOWLEDGE_TYPE;
    if (type === renew || offsets.lastOffset >= this.ranges.endOffset) return false;
    if (this.ranges.parked.next(offsets.firstOffset) <= offsets.lastOffset) return false;
    return overlapping(this.ranges.items, offsets).every(({ state, deliveryCount, isPostponed }) => {
      if (state === 'finished') return true;
      if (type === accept || type === gap) return false;
      return type === reject ? state === 'archiving' : deliveryCount > 0 || isPostponed;
    });
  }

  /** A backoff moves only in an unordered group, because later records with its key would otherwise overtake it. */
  #isMovable(range: Range, kind: MoveKind, afterMs: number): boolean {
    if (!this.ranges.isSettled(range)) return false;
    if (kind === 'dead') return range.state === 'archiving';
    return range.state === 'available' && range.retryAtMs > afterMs && this.#config.orderBy === 'none';
  }

  /**
   * Returns the ranges that the member holds among the offsets. It splits only the member's own ranges, so that stale
   * acknowledgements cannot fragment the window.
   */
  #heldWithin(holder: Holder, offsets: Attempt): Range[] {
    const isHeld = (range: Range) => holds(holder, range, offsets);
    const held = overlapping(this.ranges.items, offsets).filter(isHeld);
    const [first, last] = [held[0], held.at(-1)];
    if (!first || !last) return held;
    const firstOffset = Math.max(first.firstOffset, offsets.firstOffset);
    const lastOffset = Math.min(last.lastOffset, offsets.lastOffset);
    return this.ranges.isolate({ firstOffset, lastOffset }).filter(isHeld);
  }

  #lock(range: Range, holder: Holder, deliveryCount: number, now: Now): void {
    assert(range.state === 'available' && !range.holder, 'only an available record is acquired');
    assert(this.ranges.isSettled(range), 'a record is delivered only after its last outcome is durable');
    range.state = 'acquired';
    range.holder = holder;
    range.lockedAtMs = now.monotonicMs;
    range.lockedUntilMs = now.monotonicMs + this.#config.lockDurationMs;
    range.retryAtMs = 0;
    range.isPostponed = false;
    range.backlog = undefined;
    range.deliveryCount = deliveryCount;
    if (range.suspicion >= SUSPECT) holder.suspicion = range.suspicion;
    holder.heldRecords += sizeOf(range);
    this.#lockedRecords += sizeOf(range);
  }

  /** Stores all unstored leases with one write once the oldest is due. Returns the time until then. */
  #storeLeases(now: Now): number {
    if (this.#lockedRecords === 0) return Number.POSITIVE_INFINITY;
    const unstored = this.ranges.items.filter((range) => range.holder?.leaseId && !range.isLeaseStored);
    const oldestMs = unstored.reduce((ms, range) => Math.min(ms, range.lockedAtMs), Number.POSITIVE_INFINITY);
    const waitMs = oldestMs + STORE_LEASE_AFTER_MS - now.monotonicMs;
    if (waitMs > 0) return waitMs;
    for (const range of unstored) {
      range.isLeaseStored = true;
      range.leaseChange = ++this.ranges.lastChange;
    }
    return Number.POSITIVE_INFINITY;
  }

  #unlock(range: Range): void {
    const { holder } = range;
    assert(holder && range.state === 'acquired', 'only an acquired record is unlocked');
    holder.heldRecords -= sizeOf(range);
    if (range.suspicion >= SUSPECT) holder.suspicion = 0;
    this.#lockedRecords -= sizeOf(range);
    assert(holder.heldRecords >= 0 && this.#lockedRecords >= 0, 'a record is unlocked once per lock');
    range.holder = undefined;
    range.isLeaseStored = false;
    range.state = 'available';
  }

  /**
   * Undoes an acquisition. If the lease is stored, or on its way there, the next delivery waits until it is removed.
   * A new leader would otherwise restore it, and reject the member that runs the record by then.
   */
  #giveBack(range: Range): void {
    const { isLeaseStored } = range;
    this.#unlock(range);
    range.deliveryCount--;
    if (isLeaseStored) this.ranges.transition(range, 'available');
    this.#options.onEvent('unprocessed', range);
  }

  /** Ends an attempt without counting it, and delays the records for as long as the member has asked. */
  #postpone(range: Range, { delayMs = 0, error, isUnstarted }: Acknowledgement, now: Now): void {
    this.#unlock(range);
    range.deliveryCount--;
    range.suspicion = 0;
    range.wasLost = false;
    range.retryAtMs = Math.ceil(dueAfter(now, delayMs));
    range.isPostponed = true;
    this.ranges.transition(range, 'available');
    // A tracked job with its own backoff is postponed after a failed attempt.
    if (error !== null) this.#options.onEvent('released', range);
    else this.#options.onEvent(isUnstarted ? 'unprocessed' : 'postponed', range);
  }

  /** Ends a failed attempt. The member has survived the records, so they are no longer suspects. */
  #release(range: Range, error: string | null, now: Now): void {
    const { backoff, deliveryCountLimit } = this.#config;
    this.#unlock(range);
    this.#options.onEvent('released', range);
    range.suspicion = 0;
    range.wasLost = false;
    if (range.deliveryCount >= deliveryCountLimit) {
      this.#archive(range, error ?? 'the record reached share.delivery.count.limit');
      this.#options.onEvent('exhausted', range);
      return;
    }
    const { firstOffset, lastOffset } = range;
    let index = indexAt(this.ranges.items, firstOffset);
    // Jitter must separate the records that failed together, so each of them gets its own range.
    const step = backoff.delayMs > 0 && backoff.jitter > 0 ? 1 : sizeOf(range);
    for (let offset = firstOffset; offset <= lastOffset; offset += step, index++) {
      this.ranges.splitAfter(index, offset + step - 1);
      const part = this.ranges.items[index] as Range;
      part.retryAtMs = this.#retryTime(part, now);
      this.ranges.transition(part, 'available');
    }
  }

  /**
   * Handles records whose holder crashed, hung or closed. Any record that it held may be the cause, so the window narrows
   * the cause down before it gives up on a record:
   *
   * 1. A record that is lost on a late attempt becomes a `SUSPECT`. A member holds one suspect at a time.
   * 2. A suspect that is lost again becomes `ISOLATED`: its next holder gets no further records.
   * 3. The loss of the last attempt archives a record only if it was isolated, or a suspect that was its member's only
   *    work. Any other record keeps its last attempt.
   *
   * There is no backoff, since most lost records have not failed.
   */
  #lose(range: Range, cause: keyof typeof LOSS_ERRORS, wasOnlyRecordOnNode: boolean): void {
    const limit = this.#config.deliveryCountLimit;
    const { leaseId, hasOtherWork } = range.holder as Holder;
    const wasOnlyWork = wasOnlyRecordOnNode && !hasOtherWork;
    // A queue worker that is killed once loses all of its jobs. As suspects, they would then run one at a time.
    const isFirstLossOfBusyWorker = leaseId !== undefined && !wasOnlyWork && !range.wasLost;
    range.wasLost = true;
    this.#unlock(range);
    this.#options.onEvent(cause, range);
    if (range.deliveryCount >= limit && range.suspicion >= (wasOnlyWork ? SUSPECT : ISOLATED)) {
      this.#archive(range, LOSS_ERRORS[cause]);
      this.#options.onEvent('exhausted', range);
      return;
    }
    const isLateAttempt = range.deliveryCount >= Math.min(SUSPECT_FROM_ATTEMPT, limit - 1);
    if (isLateAttempt && !isFirstLossOfBusyWorker) range.suspicion++;
    range.deliveryCount = Math.min(range.deliveryCount, limit - 1);
    this.ranges.transition(range, 'available');
  }

  /** Gives up on records. They wait for their dead letters if the group has a dead-letter topic. */
  #archive(range: Range, error: string): void {
    range.error = error;
    this.ranges.transition(range, this.#config.deadLetters ? 'archiving' : 'finished');
  }

  /** Returns the end of a backoff, or 0. Jitter only lengthens a backoff, so a retry never comes earlier than the configured delay. */
  #retryTime(range: Range, now: Now): number {
    const { delayMs, jitter } = this.#config.backoff;
    if (delayMs === 0) return 0;
    const waitMs = this.#backoffMs(range) * (1 + jitter * this.#options.random());
    return Math.ceil(dueAfter(now, waitMs));
  }

  #backoffMs({ deliveryCount }: Range): number {
    const { type, delayMs, maxDelayMs } = this.#config.backoff;
    if (type === 'fixed' || delayMs === 0) return delayMs;
    return Math.min(maxDelayMs, delayMs * 2 ** (deliveryCount - 1));
  }
}
