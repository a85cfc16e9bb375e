/** Aggregations over tumbling, hopping, cumulating, sliding (KIP-450) and session (KIP-94) windows. */

import { firstIndex } from '../../core/platform/binary-search.ts';
import { copy } from '../state/codec.ts';
import type { Row } from '../state/store.ts';
import type { Slot, Timeline } from '../state/timeline.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import { DISCARD, type Operator } from '../topology/node.ts';
import { EventClock, timed } from './event-clock.ts';
import type { BoundAggregator } from './groups.ts';

/** A way to divide event time. Create one with `tumbling`, `hopping`, `cumulating`, `sliding` or `session`. */
export interface Window<
  Kind extends string = 'tumbling' | 'hopping' | 'cumulating' | 'sliding' | 'session' | 'calendar',
> {
  /** The kind of window. */
  readonly kind: Kind;
  /** The length of a window, or the gap that ends a session. */
  readonly sizeMs: number;
  /** The distance between the starts of hopping windows, or the ends of cumulating ones. It equals `sizeMs` for the other kinds. */
  readonly stepMs: number;
  /** How long a window accepts out-of-order records after its end. */
  readonly graceMs: number;
  /** The time without records after which the wall clock closes windows. */
  readonly idleMs: number | undefined;
  /** Returns the calendar window that contains a time. Its end is excluded. */
  boundsOf?(timestamp: number): readonly [start: number, end: number];
}

export const WINDOW_PREFIX = 'w';

const windowKey = (key: string, start: number, end: number): string => `${key}@${start}/${end}`;

/** The open windows of one aggregation. */
class OpenWindows {
  readonly rows: Timeline;
  readonly clock: EventClock;
  readonly aggregator: BoundAggregator;
  readonly #updates: Emit;
  /** How far the watermark must pass the end of a window to close it. */
  readonly #closeAfterMs: number;

  constructor(
    context: TaskContext,
    name: string,
    window: Window,
    aggregator: BoundAggregator,
    updates: Emit,
    finals: Emit,
    isTimedByEnd: boolean,
  ) {
    const rows = context.timeline(name, WINDOW_PREFIX, 'end');
    this.rows = rows;
    this.aggregator = aggregator;
    this.#updates = updates;
    this.#closeAfterMs = {
      tumbling: 0,
      hopping: 0,
      cumulating: 0,
      calendar: 0,
      sliding: 1,
      session: window.sizeMs + 1,
    }[window.kind];
    const lastMsOf = ({ end }: Slot): number => (this.#closeAfterMs === 0 ? end - 1 : end);
    const holdsEnd = window.kind === 'session' || (isTimedByEnd && updates === DISCARD);
    this.clock = new EventClock(context, name, window, {
      nextDue: () => (rows.oldest?.end ?? NEVER) + this.#closeAfterMs,
      // Unless it is timed by the end, a result has the largest timestamp of its window, which for a session is the end.
      held: () => (rows.oldest === undefined ? NEVER : holdsEnd ? lastMsOf(rows.oldest) : rows.oldest.start),
      fire() {
        const slot = rows.oldest as Slot;
        const row = finals === DISCARD && !aggregator.discard ? null : rows.get(slot);
        rows.remove(slot);
        if (row === null) return;
        aggregator.discard?.(row[1]);
        const { key, start, end } = slot;
        context.emitDetached(
          finals,
          windowKey(key, start, end),
          { key, start, end, value: aggregator.result(row[1]) },
          isTimedByEnd ? lastMsOf(slot) : row[0],
        );
      },
    });
  }

  get emitsUpdates(): boolean {
    return this.#updates !== DISCARD;
  }

  isOpen(end: number): boolean {
    return end + this.#closeAfterMs > this.clock.watermark;
  }

  /** Returns a row with one more value. */
  plus(row: Row | null, value: unknown, timestamp: number): Row {
    const { add, initial } = this.aggregator;
    return row === null
      ? [timestamp, add(initial, value, timestamp)]
      : [Math.max(row[0], timestamp), add(row[1], value, timestamp)];
  }

  create(key: string, start: number, end: number, row: Row): void {
    this.rows.add(key, start, end, row);
    this.#emit(key, start, end, row);
  }

  update(slot: Slot, value: unknown, timestamp: number): void {
    const row = this.plus(this.rows.get(slot), value, timestamp);
    this.rows.set(slot, row);
    this.#emit(slot.key, slot.start, slot.end, row);
  }

  /** Adds a value to a window, and creates the window if it has no row yet. */
  add(key: string, start: number, end: number, value: unknown, timestamp: number): void {
    const slot = this.rows.find(key, start, end);
    if (slot) this.update(slot, value, timestamp);
    else this.create(key, start, end, this.plus(null, value, timestamp));
  }

  retract(slot: Slot): void {
    this.rows.remove(slot);
    if (this.#updates !== DISCARD) this.#updates(windowKey(slot.key, slot.start, slot.end), null, slot.end);
  }

  #emit(key: string, start: number, end: number, row: Row): void {
    if (this.#updates === DISCARD) return;
    this.#updates(
      windowKey(key, start, end),
      { key, start, end, value: this.aggregator.result(row[1]) },
      row[0],
    );
  }
}

/** Adds a record to its open windows. Returns false if the record is too late for all of them. */
type Assign = (key: string, value: unknown, timestamp: number) => boolean;

function fixedWindows(
  windows: OpenWindows,
  { sizeMs, stepMs }: Window,
  context: TaskContext,
  name: string,
): Assign {
  return (key, value, timestamp) => {
    const earliest = Math.max(0, Math.max(timestamp, windows.clock.watermark) - sizeMs + stepMs);
    const firstStart = Math.floor(earliest / stepMs) * stepMs;
    for (let start = firstStart; start <= timestamp; start += stepMs)
      windows.add(key, start, start + sizeMs, value, timestamp);
    if (firstStart > timestamp) return false;
    const missesClosedWindow = firstStart > 0 && timestamp < firstStart - stepMs + sizeMs;
    if (missesClosedWindow) context.host.dropped('late', name);
    return true;
  };
}

/** The windows of a period share its start, and each is one step longer than the one before. */
function cumulatingWindows(
  windows: OpenWindows,
  { sizeMs, stepMs }: Window,
  context: TaskContext,
  name: string,
): Assign {
  return (key, value, timestamp) => {
    const start = Math.floor(timestamp / sizeMs) * sizeMs;
    if (!windows.isOpen(start + sizeMs)) return false;
    const endAfter = (time: number): number => (Math.floor(time / stepMs) + 1) * stepMs;
    const firstEnd = endAfter(Math.max(timestamp, windows.clock.watermark));
    for (let end = firstEnd; end <= start + sizeMs; end += stepMs)
      windows.add(key, start, end, value, timestamp);
    if (firstEnd > endAfter(timestamp)) context.host.dropped('late', name);
    return true;
  };
}

function calendarWindows(windows: OpenWindows, window: Window): Assign {
  const calendar = window as Required<Window>;
  return (key, value, timestamp) => {
    const [start, end] = calendar.boundsOf(timestamp);
    if (!windows.isOpen(end)) return false;
    windows.add(key, start, end, value, timestamp);
    return true;
  };
}

function sessionWindows(windows: OpenWindows, { sizeMs: gapMs }: Window): Assign {
  const merge = (sessions: readonly Slot[], value: unknown, timestamp: number): Row => {
    let merged = null as Row | null;
    for (const slot of sessions) {
      const row = windows.rows.get(slot);
      merged = merged === null ? row : [row[0], windows.aggregator.merge?.(merged[1], row[1])];
    }
    return windows.plus(merged, value, timestamp);
  };
  return (key, value, timestamp) => {
    // The sessions of a key do not overlap, so they are ordered by end as well as by start.
    const sessions = windows.rows.of(key);
    const near = sessions.slice(
      firstIndex(sessions, (slot) => slot.end >= timestamp - gapMs),
      firstIndex(sessions, (slot) => slot.start > timestamp + gapMs),
    );
    const start = Math.min(timestamp, near.at(0)?.start ?? timestamp);
    const end = Math.max(timestamp, near.at(-1)?.end ?? timestamp);
    if (!windows.isOpen(end)) return false;
    const isSame = near.length === 1 && near[0].start === start && near[0].end === end;
    // Updates show a session as deleted and created again. Without them, changing its row is enough, and cheaper.
    if (isSame && (start === end || !windows.emitsUpdates)) {
      windows.update(near[0], value, timestamp);
      return true;
    }
    const { atomically } = windows.aggregator;
    const row = atomically ? atomically(() => merge(near, value, timestamp)) : merge(near, value, timestamp);
    for (const slot of near) windows.retract(slot);
    windows.create(key, start, end, row);
    return true;
  };
}

/**
 * One window ends at each record, and one starts just after it. A new window is computed from the retained
 * records, because a neighboring window that is already closed may lack some of them.
 */
function slidingWindows(
  windows: OpenWindows,
  { sizeMs }: Window,
  context: TaskContext,
  name: string,
): Assign {
  const records = context.timeline(name, 'r', 'start');
  const sequence = context.register(name, 'sequence', 0);
  const open = (key: string, start: number): void => {
    const end = start + sizeMs;
    if (!windows.isOpen(end) || windows.rows.find(key, start, end)) return;
    let row: Row | null = null;
    for (const slot of records.between(key, start, end).sort((a, b) => a.end - b.end))
      row = windows.plus(row, copy(records.get(slot)[1]), slot.start);
    if (row !== null) windows.create(key, start, end, row);
  };
  return (key, value, timestamp) => {
    if (!windows.isOpen(timestamp + sizeMs)) return false;
    // A value that the aggregate rejects must fail before it is retained, or it would fail later windows too.
    const [, trial] = windows.plus(null, copy(value), timestamp);
    windows.aggregator.discard?.(trial);
    records.removeThrough(windows.clock.watermark - sizeMs - 2);
    const previous = records.between(key, timestamp - sizeMs - 1, timestamp - 1).at(-1);
    records.add(key, timestamp, sequence.value++, [timestamp, copy(value)]);
    for (const slot of windows.rows.between(key, timestamp - sizeMs, timestamp).reverse())
      windows.update(slot, value, timestamp);
    if (previous) open(key, previous.start + 1);
    open(key, Math.max(0, timestamp - sizeMs));
    open(key, timestamp + 1);
    return true;
  };
}

const ASSIGNERS = {
  tumbling: fixedWindows,
  hopping: fixedWindows,
  cumulating: cumulatingWindows,
  calendar: calendarWindows,
  sliding: slidingWindows,
  session: sessionWindows,
};

/**
 * The outputs are the updates, the final results and the late records.
 * @param isTimedByEnd Gives a final result the last millisecond of its window, instead of the time of its newest record
 */
export function windowAggregate(
  name: string,
  window: Window,
  aggregatorOf: (context: TaskContext) => BoundAggregator,
  isTimedByEnd: boolean,
): Operator {
  const operator: Operator = (context, updates, finals, late) => {
    const windows = new OpenWindows(
      context,
      name,
      window,
      aggregatorOf(context),
      updates,
      finals,
      isTimedByEnd,
    );
    const assign = ASSIGNERS[window.kind](windows, window, context, name);
    return [
      (key, value, timestamp) => {
        if (key === null) return context.host.dropped('null-key', name);
        if (value === null && window.kind === 'sliding') return context.host.dropped('null-value', name);
        windows.clock.observe(timestamp);
        // The bounds of windows are whole milliseconds, and a commit time has a fraction.
        if (assign(key, value, Math.floor(timestamp))) return;
        context.host.dropped('late', name);
        late(key, value, timestamp);
      },
    ];
  };
  return timed(operator, { kind: 'clock', lateOutput: 2 });
}
