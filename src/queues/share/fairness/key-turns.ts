/** Selects records so that the keys of a partition take turns, as a pure core. */

import {
  indexAt,
  isUntouched,
  NO_KEY,
  type Range,
  type RangeList,
  sizeOf,
  UNSCANNED,
} from '../range-list.ts';
import {
  Picker,
  type RecordSource,
  type Run,
  type Selection,
  type SelectionLimits,
  scan,
} from '../selection.ts';
import type { KeyLine } from './key-line.ts';
import { Rotation } from './rotation.ts';

/**
 * A key may take this share of a fetch in one turn if its records are consecutive, and then sits out as many turns.
 * Short jobs are fetched in hundreds, and would otherwise each be read from another batch.
 */
const TURN_SHARE = 1 / 16;

/** What the limits of a key allow at present. */
export interface Allowance {
  readonly records: number;
  /** If time alone limits the key, the job time at which that ends. Otherwise 0. */
  readonly untilMs: number;
}

/** A key's part in one selection. */
interface Share {
  /** The key's deliverable ranges, the oldest last. */
  readonly due: Range[];
  /** With key order, the offset of the oldest record that is in a range. */
  oldestOffset: number;
  allowed: number | undefined;
  picked: number;
}

export class KeyTurns {
  rotation = new Rotation();
  /** If set, a parked record gets its turn only if this returns true, so that the stored state does not grow. */
  mayUnpark: ((offset: number) => boolean) | undefined;
  readonly #list: RangeList;
  /** Invariant: each parked record below this offset is in the line of its key. */
  #indexedOffset = 0;

  constructor(list: RangeList) {
    this.#list = list;
  }

  /** Returns the next offset whose key `index` needs. Finished records are skipped. */
  nextOffset(): number {
    const { items, parked, endOffset } = this.#list;
    const offset = this.#indexedOffset;
    if (offset >= endOffset) return offset;
    const listed = Math.max(offset, items[indexAt(items, offset)]?.firstOffset ?? endOffset);
    this.#indexedOffset = listed === offset ? offset : Math.min(listed, parked.next(offset));
    return this.#indexedOffset;
  }

  /** Indexes the run that starts at `nextOffset`. */
  index(run: Run): void {
    while (this.nextOffset() <= run.lastOffset) this.#indexedOffset = this.#indexPart(run) + 1;
  }

  /**
   * Looks up the keys of the ranges that a request or a former leader has added. Returns false until the keys of all
   * held records are known.
   */
  lookUp(source: RecordSource): boolean {
    const { items } = this.#list;
    for (let index = 0; index < items.length; index++) {
      const range = items[index] as Range;
      // Reading a whole drained backlog would cost more than waiting for its write.
      if (range.key !== UNSCANNED || (range.state === 'finished' && sizeOf(range) > 1)) continue;
      const isNeeded = range.holder || range.firstOffset < this.#indexedOffset;
      if (isNeeded && !scan(this.#list, index, source, sizeOf(range))) return false;
    }
    return true;
  }

  /** Frees the lines once no record is left. A paused queue has no selection that would delete them. */
  clearIfDrained(): void {
    const { items, parked } = this.#list;
    if (items.length + parked.size === 0 && this.rotation.lines.size > 0) this.rotation = new Rotation();
  }

  /** Returns the oldest parked offset of a line, or infinity. */
  headOf(line: KeyLine): number {
    while (line.size > 0 && !this.#list.parked.has(line.head)) this.rotation.shift(line);
    return line.size > 0 ? line.head : Number.POSITIVE_INFINITY;
  }

  /** Selects records without locking them, in the order of their turns. `lookUp` must have succeeded. */
  select(source: RecordSource, limits: SelectionLimits, allowanceOf: (key: number) => Allowance): Selection {
    const { rotation } = this;
    const picker = new Picker(this.#list, source, limits);
    const shares = this.#sharesOf(picker, limits);
    // Until its outcome is durable, a record with an unknown key may precede any other.
    if (shares.has(UNSCANNED)) return picker.selection;
    const isEmpty = (line: KeyLine) =>
      this.headOf(line) === Number.POSITIVE_INFINITY && !shares.get(line.key)?.due.length;
    rotation.settle(limits.jobTimeMs, isEmpty);
    const turnSize = Math.max(1, Math.floor(picker.room * TURN_SHARE));
    rotation.call((line) => {
      if (picker.room <= 0) return -1;
      if (isEmpty(line)) return 0;
      const share = shareIn(shares, line.key);
      if (share.allowed === undefined) {
        const { records, untilMs } = allowanceOf(line.key);
        if (untilMs > 0) rotation.sleep(line, untilMs);
        share.allowed = limits.isOrdered && line.key !== NO_KEY ? Math.min(1, records) : records;
      }
      const count = Math.min(turnSize, picker.room, share.allowed - share.picked);
      return count > 0 ? this.#serve(line, share, count, picker, source, limits) : 0;
    });
    return picker.selection;
  }

  /** Gives a line one turn. The result is that of the callback of `Rotation.call`. */
  #serve(
    line: KeyLine,
    share: Share,
    count: number,
    picker: Picker,
    source: RecordSource,
    limits: SelectionLimits,
  ): number {
    const { selection } = picker;
    const list = this.#list;
    for (;;) {
      const head = this.headOf(line);
      const oldest = Math.min(share.oldestOffset, share.due.at(-1)?.firstOffset ?? share.oldestOffset);
      if (head < oldest) {
        // With key order, the ranges that fill the window may all wait for parked records.
        const isAwaited = oldest < Number.POSITIVE_INFINITY;
        if (!isAwaited && list.items.length >= limits.windowRecordsMax) {
          selection.isWindowFull = true;
          return 0;
        }
        if (this.mayUnpark?.(head) === false) return 0;
        const run = source.runAt(head);
        const offsets = run && list.parked.runWithin(head, Math.min(run.lastOffset, head + count - 1));
        if (!offsets) return -1;
        const range = list.unpark(offsets);
        range.key = line.key;
        this.headOf(line);
        range.deliveryCount = run.attempts;
        if (!run.hasRecords) {
          list.transition(range, 'finished');
          continue;
        }
        share.due.push(range);
        if (limits.isOrdered && line.key !== NO_KEY) share.oldestOffset = head;
      }
      const range = share.due.pop();
      if (!range || range.firstOffset > share.oldestOffset) return 0;
      const { lastOffset } = range;
      const outcome = picker.pick(range, count);
      if (outcome === 'stop') return -1;
      if (outcome === 'picked') {
        if (range.lastOffset < lastOffset)
          share.due.push(list.items[indexAt(list.items, lastOffset)] as Range);
        share.picked += sizeOf(range);
        return share.picked;
      }
      // The record must start a response. Its key keeps its turn, and so comes first soon.
      if (selection.count > 0) return 0;
    }
  }

  #sharesOf(picker: Picker, { isOrdered, windowRecordsMax, jobTimeMs }: SelectionLimits): Map<number, Share> {
    const shares = new Map<number, Share>();
    const { items } = this.#list;
    for (let index = items.length - 1; index >= 0; index--) {
      const range = items[index] as Range;
      if (range.firstOffset >= this.#indexedOffset) continue;
      if (isOrdered && range.key !== NO_KEY) shareIn(shares, range.key).oldestOffset = range.firstOffset;
      if (!picker.isDue(range)) continue;
      const { wakeAtMs } = this.rotation.lineOf(range.key);
      // The retries of limited keys must not fill the window. As long backoffs, they move to the delay topic.
      if (wakeAtMs > jobTimeMs && !isOrdered && items.length > windowRecordsMax / 2) {
        range.retryAtMs = Math.ceil(wakeAtMs);
        range.isPostponed = true;
      } else shareIn(shares, range.key).due.push(range);
    }
    return shares;
  }

  /** Indexes the first offsets of a run that are all unread, all parked or in one range. Returns the last of them. */
  #indexPart(run: Run): number {
    const list = this.#list;
    const firstOffset = this.#indexedOffset;
    let { lastOffset } = run;
    if (firstOffset >= list.endOffset && run.hasRecords) {
      list.endOffset = lastOffset + 1;
      list.parked.add(firstOffset, lastOffset);
    } else if (list.parked.has(firstOffset)) {
      lastOffset = list.parked.runWithin(firstOffset, lastOffset)?.lastOffset as number;
      if (!run.hasRecords) {
        const range = list.unpark({ firstOffset, lastOffset });
        range.key = NO_KEY;
        list.transition(range, 'finished');
        return lastOffset;
      }
    } else {
      list.splitAfter(indexAt(list.items, firstOffset), firstOffset - 1);
      const index = indexAt(list.items, firstOffset);
      const range = list.items[index];
      if (!range || !run.hasRecords || !isUntouched(range))
        return (scan(list, index, { runAt: () => run }, Number.POSITIVE_INFINITY) as Range).lastOffset;
      lastOffset = Math.min(lastOffset, range.lastOffset);
      if (lastOffset === range.lastOffset) list.items.splice(index, 1);
      else range.firstOffset = lastOffset + 1;
      list.parked.add(firstOffset, lastOffset);
    }
    this.rotation.append(run.key, firstOffset, lastOffset);
    return lastOffset;
  }
}

function shareIn(shares: Map<number, Share>, key: number): Share {
  let share = shares.get(key);
  if (!share) {
    share = { due: [], oldestOffset: Number.POSITIVE_INFINITY, allowed: undefined, picked: 0 };
    shares.set(key, share);
  }
  return share;
}
