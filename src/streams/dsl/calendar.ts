/** Windows that follow the calendar of a time zone. */

import { checkedLater } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import type { Window } from '../operators/windows.ts';
import { CLOSING_RULES, type ClosingOptions, checkOptions, timingOf } from './options.ts';

/** The options of `calendar`. */
export interface CalendarOptions extends ClosingOptions {
  /** The length of a window. A week starts on Monday, as in ISO 8601. */
  readonly unit: 'day' | 'week' | 'month' | 'quarter' | 'year';
  /** An IANA time zone, such as `America/New_York` or `UTC`. */
  readonly timeZone: string;
}

type Bounds = readonly [start: number, end: number];

const DAY_MS = 86_400_000;
/** Looking up an offset takes microseconds, and records come from few windows at a time. */
const CACHED_WINDOWS_MAX = 16;

/** Numbers the periods of a local time, which is given in milliseconds as if it were UTC. */
interface Periods {
  readonly nominalMs: number;
  numberOf(local: number): number;
  startOf(period: number): number;
}

const days = (length: number, shift: number): Periods => ({
  nominalMs: length * DAY_MS,
  numberOf: (local) => Math.floor((local / DAY_MS + shift) / length),
  startOf: (period) => (period * length - shift) * DAY_MS,
});

const months = (length: number): Periods => ({
  nominalMs: length * 31 * DAY_MS,
  numberOf(local) {
    const date = new Date(local);
    return Math.floor((date.getUTCFullYear() * 12 + date.getUTCMonth()) / length);
  },
  startOf: (period) => Date.UTC(Math.floor((period * length) / 12), (period * length) % 12),
});

/** The epoch was three days after a Monday. */
const UNITS = { day: days(1, 0), week: days(7, 3), month: months(1), quarter: months(3), year: months(12) };

/** Returns a function that converts an instant to local time. */
function clockOf(timeZone: string): (instant: number) => number {
  let format: Intl.DateTimeFormat;
  try {
    // Intl would use the zone of the machine for undefined, and instances on different machines would disagree.
    format = new Intl.DateTimeFormat('en-US', { timeZone: timeZone ?? '', timeZoneName: 'longOffset' });
  } catch {
    throw new TopologyError(
      `calendar(): timeZone must be an IANA time zone, such as "America/New_York" or "UTC", but is ${JSON.stringify(timeZone)}`,
    );
  }
  return (instant) => {
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+−-])(\d+):(\d+)(?::(\d+))?/.exec(format.format(instant)) ?? [];
    const offsetMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
    return sign === '+' ? instant + offsetMs : instant - offsetMs;
  };
}

/** Returns the first instant of a local day. Its midnight may be skipped or repeated by daylight saving time. */
function firstInstantOf(midnight: number, localOf: (instant: number) => number): number {
  const [early, late] = [midnight - DAY_MS, midnight + DAY_MS]
    .map((near) => midnight - (localOf(near) - near))
    .sort((a, b) => a - b);
  return localOf(early) >= midnight ? early : late;
}

/**
 * Creates adjacent windows that start at local midnight, so a day has 23 or 25 hours when daylight saving time starts
 * or ends. A window includes its start and excludes its end.
 */
export function calendar(options: CalendarOptions): Window<'calendar'> {
  checkOptions('calendar()', options, { unit: checkedLater, timeZone: checkedLater, ...CLOSING_RULES });
  const { unit, timeZone } = options;
  if (!Object.hasOwn(UNITS, unit))
    throw new TopologyError(`calendar(): unit must be one of ${Object.keys(UNITS).join(', ')}`);
  const { nominalMs, numberOf, startOf } = UNITS[unit];
  const localOf = clockOf(timeZone);
  const instantOf = (period: number): number => firstInstantOf(startOf(period), localOf);
  const cached: Bounds[] = [];
  const boundsOf = (timestamp: number): Bounds => {
    for (const bounds of cached) if (bounds[0] <= timestamp && timestamp < bounds[1]) return bounds;
    let period = numberOf(localOf(timestamp));
    // A clock that is set back just after midnight returns to a day that has already ended.
    if (instantOf(period + 1) <= timestamp) period++;
    const bounds = [Math.max(0, instantOf(period)), instantOf(period + 1)] as const;
    if (cached.unshift(bounds) > CACHED_WINDOWS_MAX) cached.pop();
    return bounds;
  };
  const window = {
    kind: 'calendar',
    sizeMs: nominalMs,
    stepMs: nominalMs,
    boundsOf,
    ...timingOf(options),
  } as const;
  periods.set(boundsOf, `${unit} in ${timeZone}`);
  return window;
}

const periods = new WeakMap<object, string>();

/** Describes the bounds of a window. The text is part of the signature of its store. */
export function labelOf({ kind, sizeMs, stepMs, boundsOf }: Window): string {
  if (boundsOf) return `${kind} ${periods.get(boundsOf)}`;
  return `${kind} ${sizeMs} ms${kind === 'hopping' || kind === 'cumulating' ? ` every ${stepMs} ms` : ''}`;
}
