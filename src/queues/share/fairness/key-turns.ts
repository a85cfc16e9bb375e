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
 * A key may get this share of a fetch ahead of the others, and then sits out as many turns. Short jobs are fetched in
 * hundreds, and would otherwise each be read from another batch. See docs/internals/tuning.md.
 */
const TURN_SHARE = 1 / 16;
/** A fetch whose turns are at least this large continues in the order of the log, once it has this many records. */
const SWEEP_AFTER = 8;

/** While the index is this many offsets behind, the newest `PREVIEW_OFFSETS` are searched for new keys. */
const PREVIEW_LAG = 50_000;
const PREVIEW_OFFSETS = 1_000;
/** The same two limits for large records, of which a few thousand take as long to read as millions of small ones. */
const PREVIEW_LAG_BYTES = 32 * 2 ** 20;
const PREVIEW_BYTES = 8 * 2 ** 20;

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
  /** The mean size of the records that were indexed recently. */
  recordBytes = 0;
  readonly #list: RangeList;
  /** Invariant: each parked record below this offset is in the line of its key. */
  #indexedOffset = 0;
  #previewedOffset = 0;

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

  /**
   * Gives unknown keys at the end of the log a turn, so that a new tenant need not wait until a new leader has read the
   * backlog. The backlog may have older records with such a key, so key order forbids this.
   */
  preview(source: RecordSource, endOffset: number, { isOrdered, windowRecordsMax }: SelectionLimits): void {
    const lagMin = Math.min(PREVIEW_LAG, PREVIEW_LAG_BYTES / this.recordBytes);
    if (isOrdered || endOffset - this.nextOffset() < lagMin) return;
    const count = Math.min(PREVIEW_OFFSETS, Math.ceil(PREVIEW_BYTES / this.recordBytes));
    const list = this.#list;
    while (this.#previewedOffset < endOffset && list.items.length < windowRecordsMax / 4) {
      const offset = Math.max(this.#previewedOffset, endOffset - count);
      const run = source.runAt(offset);
      if (!run) return;
      this.#previewedOffset = run.lastOffset + 1;
      if (!run.hasRecords || this.rotation.lines.has(run.key) || this.mayUnpark?.(offset) === false) continue;
      const first = { firstOffset: offset, lastOffset: offset };
      list.include(first);
      if (list.isolate(first).length === 0) continue;
      scan(list, indexAt(list.items, offset), source, 1);
      this.rotation.lineOf(run.key);
    }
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
    const serve = (line: KeyLine): number => {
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
    };
    let maySweep = turnSize >= SWEEP_AFTER;
    rotation.call((line) => {
      if (maySweep && picker.selection.count >= SWEEP_AFTER) {
        maySweep = false;
        const turnMax = rotation.virtualTime + turnSize;
        this.#sweep(
          source,
          (each) => each.turn + shareIn(shares, each.key).picked < turnMax && serve(each) > 0,
        );
      }
      return serve(line);
    });
    return picker.selection;
  }

  /** Serves the key of the oldest parked record, for as long as that succeeds. */
  #sweep(source: RecordSource, serve: (line: KeyLine) => boolean): void {
    const { parked } = this.#list;
    for (let offset = parked.next(0); offset < this.#indexedOffset; offset = parked.next(offset)) {
      const line = this.rotation.lines.get(source.runAt(offset)?.key ?? UNSCANNED);
      if (!line || !serve(line)) return;
    }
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
      if (outcome === 'stop') {
        share.due.push(range);
        return -1;
      }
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
      if (range.firstOffset >= this.#indexedOffset && (isOrdered || range.key === UNSCANNED)) continue;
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
    this.rotation.append(
      run.key,
      firstOffset,
      lastOffset,
      lastOffset >= this.#previewedOffset - PREVIEW_OFFSETS,
    );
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
