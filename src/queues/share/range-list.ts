/** The unfinished records of a share partition, kept as sorted ranges of records that have the same state. */

import { assert } from '../../core/platform/assert.ts';
import { forEachRun } from '../metadata/packed-ranges.ts';
import type { SharePartitionImage } from '../metadata/sections/share-state.ts';
import { type OffsetRange, RANGE_STATE } from '../metadata/share-ranges.ts';
import { OffsetSet } from './offset-set.ts';

/** Bounds the ranges that one request adds to the list. No member holds more records of a partition. */
const UNPARKED_RANGES_MAX = 10_000;

/** The key of records that need no ordering. Key hashes are not negative. */
export const NO_KEY = -1;
/** The key of records that this leader has not looked up in the log yet. */
export const UNSCANNED = -2;

/** A member that can hold locks. It is shared by all partitions on this node. */
export interface Holder {
  /** Invariant: the total size of the ranges that have this holder. */
  heldRecords: number;
  /** The `suspicion` of the one suspect that the member holds, or 0 if it holds none. */
  suspicion: number;
  readonly memberId?: string;
  /** Set if the member's locks are leases. It names the member in the stored state. */
  readonly leaseId?: string | undefined;
  /** True if records that this node does not know of may crash the member. */
  readonly hasOtherWork?: boolean;
}

/** Describes a range of an ordered partition whose records all wait for earlier records with their keys. */
export interface Backlog {
  /** Includes the key of every record in the range. */
  readonly keys: ReadonlySet<number>;
  /** The number of offsets without a record. */
  readonly gaps: number;
}

/** A transaction that has acknowledged records. */
export interface PendingTransaction {
  /** The metadata index from which the stored state shows the records as pending or decided. */
  index: number;
}

/** Consecutive records with the same state. */
export interface Range {
  firstOffset: number;
  lastOffset: number;
  /** A `finished` range remains in the list, and blocks its key, until that state is durable. */
  state: 'available' | 'acquired' | 'archiving' | 'finished';
  deliveryCount: number;
  /** The number of records in the partition's last delivery that contained these, or 0 if it is unknown. */
  deliverySize: number;
  /** The end of the backoff in job time, or 0. */
  retryAtMs: number;
  /** True if a member chose `retryAtMs`. */
  isPostponed: boolean;
  error: string | null;
  /** The hash of the records' key, `NO_KEY` or `UNSCANNED`. */
  key: number;
  /** Invariant: set only on an `UNSCANNED` range, and dropped when the range is split. */
  backlog: Backlog | undefined;
  /** Invariant: set if and only if the state is `acquired`. An acquired range is settled. */
  holder: Holder | undefined;
  /** The monotonic time at which the holder's lock expires. */
  lockedUntilMs: number;
  /** The monotonic time at which the lock began. */
  lockedAtMs: number;
  /** True if the stored state names the holder, or is going to. */
  isLeaseStored: boolean;
  /** The number of the change that stores the lease. Unlike `change`, nothing waits for it. */
  leaseChange: number;
  /** True if the last attempt ended with the loss of its holder. */
  wasLost: boolean;
  /** 0 normally, 1 for a suspect, and more for each time that it was lost as a suspect. */
  suspicion: number;
  /** The number of the last change that must be stored. */
  change: number;
  /** If set, the other fields describe the state after an abort. */
  transaction: PendingTransaction | undefined;
}

/** Returns the number of offsets in a range. */
export const sizeOf = ({ firstOffset, lastOffset }: OffsetRange): number => lastOffset - firstOffset + 1;

/** Orders disjoint ranges. */
export const byOffset = (a: OffsetRange, b: OffsetRange): number => a.firstOffset - b.firstOffset;

/** Returns the index of the first of the sorted ranges that ends at or after `offset`. */
export function indexAt(ranges: readonly OffsetRange[], offset: number): number {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as OffsetRange).lastOffset < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** True if nothing has happened to the records of a range. */
export const isUntouched = (range: Range): boolean =>
  range.state === 'available' &&
  range.deliveryCount + range.retryAtMs + range.change + range.leaseChange === 0 &&
  !range.transaction;

/** An offset below `endOffset` that is neither in a range nor parked is durably finished. */
export class RangeList {
  /** Invariant: the ranges are sorted, disjoint and not empty, and end below `endOffset`. */
  items: Range[] = [];
  /** Untouched records that wait for their key's turn. Invariant: they are below `endOffset`, and in no range. */
  readonly parked = new OffsetSet();
  /** The first offset that has not been read for this group. */
  endOffset: number;
  /** The number of the latest change. Changes are stored in order. */
  lastChange = 0;
  /** The number of the latest durable change. Invariant: it never decreases, and is at most `lastChange`. */
  durableChange = 0;

  constructor(stored: Pick<SharePartitionImage, 'startOffset' | 'ranges' | 'pending'>) {
    this.endOffset = stored.startOffset;
    for (const {
      firstOffset,
      lastOffset,
      state,
      deliveryCount,
      retryAtMs,
      error,
      isPostponed,
      finishedBits,
    } of stored.ranges) {
      if (firstOffset > this.endOffset) this.extendTo(firstOffset - 1);
      if (finishedBits)
        forEachRun({ firstOffset, lastOffset, finishedBits }, (first, last, isFinished) => {
          if (!isFinished) this.parked.add(first, last);
        });
      if (finishedBits || state === RANGE_STATE.finished) {
        this.endOffset = lastOffset + 1;
        continue;
      }
      const range = this.extendTo(lastOffset);
      if (state === RANGE_STATE.archiving) range.state = 'archiving';
      range.deliveryCount = deliveryCount;
      range.retryAtMs = retryAtMs;
      range.isPostponed = isPostponed ?? false;
      range.error = error ?? null;
    }
    for (const pending of stored.pending) {
      this.include(pending);
      for (const range of this.isolate(pending)) range.transaction = { index: 0 };
    }
  }

  /** The oldest offset that is not durably finished. */
  get startOffset(): number {
    return Math.min(this.items[0]?.firstOffset ?? this.endOffset, this.parked.next(0));
  }

  /** Appends the unread offsets up to `lastOffset` as one available range. */
  extendTo(lastOffset: number): Range {
    assert(lastOffset >= this.endOffset, 'an offset enters the share window once', { lastOffset });
    const range = untouchedRange(this.endOffset, lastOffset);
    this.items.push(range);
    this.endOffset = lastOffset + 1;
    return range;
  }

  /** Puts those of the offsets into ranges that are unread or parked. */
  include({ firstOffset, lastOffset }: OffsetRange): void {
    if (lastOffset >= this.endOffset) this.extendTo(lastOffset);
    for (let count = 0; count < UNPARKED_RANGES_MAX; count++) {
      const run = this.parked.runWithin(firstOffset, lastOffset);
      if (!run) return;
      this.unpark(run);
    }
  }

  /** Makes a range of parked offsets. It may also span finished ones, if the caller finishes it. */
  unpark({ firstOffset, lastOffset }: OffsetRange): Range {
    const index = indexAt(this.items, firstOffset);
    assert(lastOffset < (this.items[index]?.firstOffset ?? this.endOffset), 'a parked offset is in no range');
    const range = untouchedRange(firstOffset, lastOffset);
    this.parked.delete(firstOffset, lastOffset);
    this.items.splice(index, 0, range);
    return range;
  }

  /** Splits the range at `index` after `lastOffset`, if it continues beyond that offset. */
  splitAfter(index: number, lastOffset: number): void {
    const range = this.items[index];
    if (!range || lastOffset < range.firstOffset || lastOffset >= range.lastOffset) return;
    range.backlog = undefined;
    this.items.splice(index + 1, 0, { ...range, firstOffset: lastOffset + 1 });
    range.lastOffset = lastOffset;
  }

  /** Splits ranges at both ends of the given offsets, and returns the ranges between them. */
  isolate({ firstOffset, lastOffset }: OffsetRange): Range[] {
    const { items } = this;
    this.splitAfter(indexAt(items, firstOffset), firstOffset - 1);
    this.splitAfter(indexAt(items, lastOffset), lastOffset);
    return items.slice(indexAt(items, firstOffset), indexAt(items, lastOffset + 1));
  }

  /** Moves a range to a state that must be stored before anything else happens to its records. */
  transition(range: Range, state: Exclude<Range['state'], 'acquired'>): void {
    assert(this.isSettled(range), 'a range changes only after its last change is decided');
    assert(!range.holder, 'a range is unlocked before its outcome is stored');
    range.state = state;
    range.backlog = undefined;
    range.change = ++this.lastChange;
  }

  /** True if the range waits neither for a write nor for a transaction. */
  isSettled(range: Range): boolean {
    return range.change <= this.durableChange && range.transaction === undefined;
  }
}

function untouchedRange(firstOffset: number, lastOffset: number): Range {
  return {
    firstOffset,
    lastOffset,
    state: 'available',
    deliveryCount: 0,
    deliverySize: 0,
    retryAtMs: 0,
    isPostponed: false,
    error: null,
    key: UNSCANNED,
    backlog: undefined,
    holder: undefined,
    lockedUntilMs: 0,
    lockedAtMs: 0,
    isLeaseStored: false,
    leaseChange: 0,
    wasLost: false,
    suspicion: 0,
    change: 0,
    transaction: undefined,
  };
}
