/** Chooses the records that a fetch can acquire. This is the only place where the window grows. */

import { NO_KEY, type Range, type RangeList, sizeOf, UNSCANNED } from './range-list.ts';

/** Consecutive offsets of one batch that the window can treat alike. */
export interface Run {
  readonly lastOffset: number;
  /** False for transaction markers, aborted records and offsets that compaction has removed. */
  readonly hasRecords: boolean;
  /** The hash of the key, or `NO_KEY`. */
  readonly key: number;
  /** The attempts that were made before the records passed through the delay topic. */
  readonly attempts: number;
}

/** The log, as one fetch sees it. */
export interface RecordSource {
  /** Returns the run that starts at `offset`, or undefined if it cannot be read now. */
  runAt(offset: number): Run | undefined;
  /**
   * Adds records of one batch to the response, and returns the offset of the last one. Returns undefined if
   * the response is full or the batch cannot be read now.
   */
  take(firstOffset: number, lastOffset: number): number | undefined;
}

/** The limits of one selection. */
export interface SelectionLimits {
  /** No further batch is started after this many records. */
  readonly recordsWanted: number;
  readonly recordsMax: number;
  /** The number of unfinished records at which no new ones are read. See `weightOf`. */
  readonly windowRecordsMax: number;
  readonly isOrdered: boolean;
  readonly acceptsSuspect: boolean;
  readonly jobTimeMs: number;
}

/** Records that can be acquired. It is valid until the window changes. */
export interface Selection {
  readonly ranges: Range[];
  count: number;
  /** True if the selection is a single suspect. */
  isSuspect: boolean;
  hasSkippedSuspect: boolean;
  isWindowFull: boolean;
}

/** Consecutive records with one key are delivered one at a time, so they never need more state than one. */
const weightOf = (range: Range): number => (range.key >= 0 || range.state === 'finished' ? 1 : sizeOf(range));

/** Selects the oldest deliverable records without locking them. */
export function select(list: RangeList, source: RecordSource, limits: SelectionLimits): Selection {
  const selection: Selection = {
    ranges: [],
    count: 0,
    isSuspect: false,
    hasSkippedSuspect: false,
    isWindowFull: false,
  };
  const recordsWanted = Math.min(limits.recordsWanted, limits.recordsMax);
  const isDue = (range: Range) =>
    range.state === 'available' && range.retryAtMs <= limits.jobTimeMs && list.isSettled(range);
  const busyKeys = new Set<number>();
  let weight = 0;
  for (let index = 0; selection.count < recordsWanted && !selection.isSuspect; index++) {
    let range: Range | undefined = list.items[index];
    const isScanned: boolean =
      range !== undefined && (range.key !== UNSCANNED || !(limits.isOrdered || isDue(range)));
    if (!isScanned) {
      const room = range?.deliveryCount ? sizeOf(range) : limits.windowRecordsMax - weight;
      selection.isWindowFull = room <= 0;
      range = room > 0 ? scan(list, index, source, room) : undefined;
    }
    if (!range) break;
    const isKeyed = range.key >= 0;
    const isBlocked = isKeyed && busyKeys.has(range.key);
    if (isKeyed && !isBlocked) busyKeys.add(range.key);
    if (isBlocked && !isScanned && mergeBacklog(list, index, selection)) {
      index--;
      continue;
    }
    if (!isBlocked && isDue(range)) {
      const isSuspect = range.suspicion > 0;
      if (isSuspect && (!limits.acceptsSuspect || selection.count > 0)) selection.hasSkippedSuspect = true;
      else {
        const count = isKeyed || isSuspect ? 1 : Math.min(sizeOf(range), limits.recordsMax - selection.count);
        const lastOffset = source.take(range.firstOffset, range.firstOffset + count - 1);
        if (lastOffset === undefined) break;
        list.splitAfter(index, lastOffset);
        selection.ranges.push(range);
        selection.count += sizeOf(range);
        selection.isSuspect = isSuspect;
      }
    }
    weight += weightOf(range);
  }
  return selection;
}

/** Looks up the start of the range at `index` in the log, or the first unread offsets if there is no such range. */
function scan(list: RangeList, index: number, source: RecordSource, room: number): Range | undefined {
  const known = list.items[index];
  const firstOffset = known?.firstOffset ?? list.endOffset;
  const run = source.runAt(firstOffset);
  if (!run) return undefined;
  const isCounted = run.hasRecords && run.key === NO_KEY;
  const lastOffset = isCounted ? Math.min(run.lastOffset, firstOffset + room - 1) : run.lastOffset;
  const range = known ?? list.extendTo(lastOffset);
  list.splitAfter(index, lastOffset);
  range.key = run.key;
  range.deliveryCount = Math.max(range.deliveryCount, run.attempts);
  if (!run.hasRecords && range.state === 'available' && list.isSettled(range))
    list.transition(range, 'finished');
  return range;
}

/** Joins a range with its predecessor if both wait for the same key, so that a burst for one key is one range. */
function mergeBacklog(list: RangeList, index: number, selection: Selection): boolean {
  const previous = list.items[index - 1] as Range;
  const range = list.items[index] as Range;
  const isUntouched = (each: Range) =>
    each.state === 'available' && each.deliveryCount === 0 && each.change === 0 && !each.transaction;
  if (previous.key !== range.key || previous.lastOffset + 1 !== range.firstOffset) return false;
  if (previous === selection.ranges.at(-1) || !isUntouched(previous) || !isUntouched(range)) return false;
  previous.lastOffset = range.lastOffset;
  list.items.splice(index, 1);
  return true;
}
