/** Chooses the records that a fetch can acquire. */

import {
  type Backlog,
  indexAt,
  isUntouched,
  NO_KEY,
  type Range,
  type RangeList,
  sizeOf,
  UNSCANNED,
} from './range-list.ts';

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
  /** Deliveries shrink as their records approach this limit. It is infinite if they must not shrink. */
  readonly deliveryCountLimit: number;
  /** True if the response has no records of other partitions. */
  readonly isEmpty: boolean;
  readonly jobTimeMs: number;
  /** True if last attempts must wait for other leaders. It is called at most once, when such an attempt is due. */
  readonly awaitsTurn?: () => boolean;
}

/** Records that can be acquired. It is valid until the window changes. */
export interface Selection {
  readonly ranges: Range[];
  count: number;
  /** True if the selection is a single suspect. */
  isSuspect: boolean;
  hasSkippedSuspect: boolean;
  /** True if the selection is a shrunk redelivery, to which the response must add nothing. */
  isShrunk: boolean;
  hasSkippedShrunk: boolean;
  isWindowFull: boolean;
}

/** Bounds the offsets that are read again when one of a backlog's keys becomes free. */
const BACKLOG_OFFSETS_MAX = 4_096;
/** Every selection checks all keys of a backlog, and this many checks cost about as much as one range. */
const BACKLOG_KEYS_PER_RECORD = 16;

/** Consecutive records with one key are delivered one at a time, so they never need more state than one. */
function weightOf(range: Range): number {
  if (range.backlog) return Math.ceil(range.backlog.keys.size / BACKLOG_KEYS_PER_RECORD);
  return range.key >= 0 || range.state === 'finished' ? 1 : sizeOf(range);
}

const isLastRetry = ({ deliveryCount }: Range, { deliveryCountLimit }: SelectionLimits): boolean =>
  deliveryCount > 0 && deliveryCount >= deliveryCountLimit - 1;

/**
 * Returns the most records that a delivery with this range may have. A consumer may fail its whole poll because of
 * one record, so redeliveries are halved from half of the attempts on, and the last attempt is made alone. This is
 * Kafka's rule, except that Kafka isolates nothing if the limit is 2.
 */
function deliverySizeMax(range: Range, limits: SelectionLimits): number {
  const { deliveryCount, deliverySize } = range;
  const { deliveryCountLimit, recordsWanted } = limits;
  if (isLastRetry(range, limits)) return 1;
  if (deliveryCount < Math.max(2, deliveryCountLimit / 2)) return Number.POSITIVE_INFINITY;
  return Math.ceil((deliverySize || recordsWanted) / 2);
}

/** Builds a selection from candidates, and keeps suspects and shrunk redeliveries apart from other records. */
export class Picker {
  readonly selection: Selection = {
    ranges: [],
    count: 0,
    isSuspect: false,
    hasSkippedSuspect: false,
    isShrunk: false,
    hasSkippedShrunk: false,
    isWindowFull: false,
  };
  readonly #list: RangeList;
  readonly #source: RecordSource;
  readonly #limits: SelectionLimits;
  #recordsMax: number;
  #awaitsTurn: boolean | undefined;

  constructor(list: RangeList, source: RecordSource, limits: SelectionLimits) {
    this.#list = list;
    this.#source = source;
    this.#limits = limits;
    this.#recordsMax = limits.recordsMax;
  }

  /** The number of records that the selection still wants. */
  get room(): number {
    return Math.min(this.#limits.recordsWanted, this.#recordsMax) - this.selection.count;
  }

  /** True if only its key can keep a range from being delivered. */
  isDue(range: Range): boolean {
    return (
      range.state === 'available' && range.retryAtMs <= this.#limits.jobTimeMs && this.#list.isSettled(range)
    );
  }

  /** Selects the first records of a due range, and splits off the others. After `stop`, nothing more can be added. */
  pick(range: Range, countMax: number): 'picked' | 'skipped' | 'stop' {
    const { selection } = this;
    const limits = this.#limits;
    if (this.#isHeldBack(range)) return 'skipped';
    if (selection.isShrunk && range.deliveryCount !== selection.ranges[0]?.deliveryCount) return 'stop';
    const isSuspect = range.suspicion > 0;
    const sizeMax = isSuspect ? 1 : deliverySizeMax(range, limits);
    const isShrunk = !isSuspect && sizeMax < Number.POSITIVE_INFINITY;
    const mayShrink = selection.isShrunk
      ? selection.count < sizeMax
      : limits.isEmpty && selection.count === 0;
    if (isSuspect && (!limits.acceptsSuspect || selection.count > 0)) {
      selection.hasSkippedSuspect = true;
      return 'skipped';
    }
    if (isShrunk && !mayShrink) {
      selection.hasSkippedShrunk = true;
      return 'skipped';
    }
    this.#recordsMax = Math.min(this.#recordsMax, sizeMax);
    const count = Math.min(countMax, sizeOf(range), this.#recordsMax - selection.count);
    const lastOffset = this.#source.take(range.firstOffset, range.firstOffset + count - 1);
    if (lastOffset === undefined) return 'stop';
    if (lastOffset < range.lastOffset)
      this.#list.splitAfter(indexAt(this.#list.items, lastOffset), lastOffset);
    selection.ranges.push(range);
    selection.count += sizeOf(range);
    selection.isSuspect = isSuspect;
    selection.isShrunk = isShrunk;
    return 'picked';
  }

  #isHeldBack(range: Range): boolean {
    if (!isLastRetry(range, this.#limits)) return false;
    this.#awaitsTurn ??= this.#limits.awaitsTurn?.() ?? false;
    this.selection.hasSkippedShrunk ||= this.#awaitsTurn;
    return this.#awaitsTurn;
  }
}

/** Selects the oldest deliverable records without locking them. */
export function select(list: RangeList, source: RecordSource, limits: SelectionLimits): Selection {
  const picker = new Picker(list, source, limits);
  const { selection } = picker;
  const busyKeys = new Set<number>();
  let weight = 0;
  for (let index = 0; picker.room > 0; index++) {
    // Parked records remain from a time when the group's keys took turns.
    const parked =
      list.parked.size > 0 && list.parked.runWithin(0, list.items[index]?.firstOffset ?? list.endOffset);
    if (parked) {
      selection.isWindowFull = weight >= limits.windowRecordsMax;
      if (selection.isWindowFull) break;
      list.unpark(parked);
    }
    if (busyKeys.size > 0 && weight < limits.windowRecordsMax && isBacklog(list, index, source, busyKeys)) {
      const previous = list.items[index - 1] as Range;
      const previousWeight = weightOf(previous);
      if (mergeBacklog(list, index)) weight += weightOf(list.items[--index] as Range) - previousWeight;
      else weight += weightOf(list.items[index] as Range);
      continue;
    }
    let range: Range | undefined = list.items[index];
    const isScanned: boolean =
      range !== undefined && (range.key !== UNSCANNED || !(limits.isOrdered || picker.isDue(range)));
    if (!isScanned) {
      const room = range?.deliveryCount ? sizeOf(range) : limits.windowRecordsMax - weight;
      selection.isWindowFull = room <= 0;
      range = room > 0 ? scan(list, index, source, room) : undefined;
    }
    if (!range) break;
    const isKeyed = range.key >= 0;
    const isBlocked = isKeyed && busyKeys.has(range.key);
    if (isKeyed && !isBlocked) busyKeys.add(range.key);
    if (!isBlocked && picker.isDue(range) && picker.pick(range, isKeyed ? 1 : sizeOf(range)) === 'stop')
      break;
    weight += weightOf(range);
  }
  return selection;
}

/** Looks up the start of the range at `index` in the log, or the first unread offsets if there is no such range. */
export function scan(
  list: RangeList,
  index: number,
  source: Pick<RecordSource, 'runAt'>,
  room: number,
): Range | undefined {
  const known = list.items[index];
  const firstOffset = known?.firstOffset ?? list.endOffset;
  const run = source.runAt(firstOffset);
  if (!run) return undefined;
  const isCounted = run.hasRecords && run.key === NO_KEY;
  const lastOffset = isCounted ? Math.min(run.lastOffset, firstOffset + room - 1) : run.lastOffset;
  const range = carve(list, index, lastOffset, run.hasRecords ? 0 : lastOffset - firstOffset + 1);
  range.key = run.key;
  range.deliveryCount = Math.max(range.deliveryCount, run.attempts);
  if (!run.hasRecords && range.state === 'available' && list.isSettled(range))
    list.transition(range, 'finished');
  return range;
}

/** Makes the offsets up to `lastOffset` the range at `index`. The rest of a backlog need not be read again. */
function carve(list: RangeList, index: number, lastOffset: number, gaps: number): Range {
  const range = list.items[index] ?? list.extendTo(lastOffset);
  const { backlog } = range;
  const hasRest = lastOffset < range.lastOffset;
  list.splitAfter(index, lastOffset);
  range.backlog = undefined;
  if (backlog && hasRest)
    (list.items[index + 1] as Range).backlog = { keys: backlog.keys, gaps: Math.max(0, backlog.gaps - gaps) };
  return range;
}

/**
 * True if all records of the range at `index` wait for busy keys. If only the first ones do, they become that range.
 * One range thus covers thousands of waiting records, however their keys alternate.
 */
function isBacklog(list: RangeList, index: number, source: RecordSource, busyKeys: Set<number>): boolean {
  const known = list.items[index];
  if (known && (known.key !== UNSCANNED || !isUntouched(known))) return false;
  if (known?.backlog && isSubset(known.backlog.keys, busyKeys)) return true;
  const firstOffset = known?.firstOffset ?? list.endOffset;
  const limit = known?.lastOffset ?? Number.POSITIVE_INFINITY;
  const keys = new Set<number>();
  let [offset, gaps] = [firstOffset, 0];
  while (offset <= limit && offset - firstOffset < BACKLOG_OFFSETS_MAX) {
    const run = source.runAt(offset);
    if (!run) break;
    // Finishing a transaction marker between waiting records would cost a stored range.
    const waits = run.hasRecords
      ? busyKeys.has(run.key) && run.attempts === 0
      : keys.size > 0 || (!known && list.items[index - 1]?.backlog !== undefined);
    if (!waits) break;
    const next = Math.min(run.lastOffset, limit) + 1;
    if (run.hasRecords) keys.add(run.key);
    else gaps += next - offset;
    offset = next;
  }
  if (offset === firstOffset) return false;
  // Markers alone wait for the keys of the backlog before them.
  if (keys.size === 0) for (const key of list.items[index - 1]?.backlog?.keys ?? []) keys.add(key);
  carve(list, index, offset - 1, gaps).backlog = { keys, gaps };
  return true;
}

function isSubset(keys: ReadonlySet<number>, of: ReadonlySet<number>): boolean {
  for (const key of keys) if (!of.has(key)) return false;
  return true;
}

/** Joins a backlog with the one before it, so that records that arrive one by one do not each cost a range. */
function mergeBacklog(list: RangeList, index: number): boolean {
  const previous = list.items[index - 1] as Range;
  const range = list.items[index] as Range;
  if (!previous.backlog || previous.lastOffset + 1 !== range.firstOffset) return false;
  if (sizeOf(previous) + sizeOf(range) > BACKLOG_OFFSETS_MAX) return false;
  const { keys, gaps } = range.backlog as Backlog;
  const before = previous.backlog.keys;
  previous.backlog = {
    keys: isSubset(keys, before) ? before : new Set([...before, ...keys]),
    gaps: previous.backlog.gaps + gaps,
  };
  previous.lastOffset = range.lastOffset;
  list.items.splice(index, 1);
  return true;
}
