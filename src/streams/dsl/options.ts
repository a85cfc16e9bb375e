/** Durations and windows, and the checks of the DSL's arguments. */

import { checkedLater, object, ofType, type Rule, type Rules, rule } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import type { Timing } from '../operators/event-clock.ts';
import type { Window } from '../operators/windows.ts';
import type { ViewMode } from '../topology/types.ts';

/** A length of time. The units add up. */
export interface TimeUnits {
  /** Days of 24 hours. */
  readonly days?: number;
  /** Hours. */
  readonly hours?: number;
  /** Minutes. */
  readonly minutes?: number;
  /** Seconds. */
  readonly seconds?: number;
  /** Milliseconds. */
  readonly ms?: number;
}

/** A number of milliseconds, or an object such as `{ minutes: 5 }`. */
export type Duration = number | TimeUnits;

/** When a window closes. */
export interface ClosingOptions {
  /** How long, in event time, a window waits for out-of-order records. The default is 0. */
  readonly grace?: Duration;
  /**
   * After this long without a record, event time advances with the wall clock, provided that the inputs are
   * read to their end. By default only records close windows.
   */
  readonly idle?: Duration;
}

/** The length of a window, and when it closes. */
export interface WindowOptions extends TimeUnits, ClosingOptions {}

/** The options of `hopping` and `cumulating`. */
export interface HoppingOptions extends WindowOptions {
  /** The distance between the starts of two hopping windows, or the ends of two cumulating ones. */
  readonly every: Duration;
}

const UNIT_MS = { days: 86_400_000, hours: 3_600_000, minutes: 60_000, seconds: 1000, ms: 1 };
const UNITS = Object.keys(UNIT_MS) as (keyof TimeUnits)[];
/** Keeps every sum of a timestamp and durations a safe integer. */
const DURATION_MS_MAX = 1000 * 365 * UNIT_MS.days;
const WINDOWS_PER_RECORD_MAX = 100_000;

const UNIT_RULES: Rules = Object.fromEntries(UNITS.map((unit) => [unit, checkedLater]));
export const CLOSING_RULES: Rules<ClosingOptions> = { grace: checkedLater, idle: checkedLater };
export const SEMANTICS_RULE = rule('1 or 2', (value) => value === 1 || value === 2);

export function checkOptions(what: string, given: object, rules: Rules): void {
  const unknown = (name: string) =>
    `there is no option ${JSON.stringify(name)}; the options are: ${Object.keys(rules).join(', ') || 'none'}`;
  const problem = object(rules, { namesIn: Object.keys, unknown })(given, '');
  if (problem) throw new TopologyError(`${what}: ${problem}`);
}

export function checkFunction(what: string, given: unknown): void {
  if (typeof given !== 'function')
    throw new TopologyError(`${what} requires a function, but got a value of type ${typeof given}`);
}

/** Catches `json` in place of `json()` at once, where an error policy would otherwise skip every record. */
export function serdeRules(method: 'serialize' | 'deserialize'): { key: Rule; value: Rule } {
  const serde = rule(
    `a serde with a ${method} method, such as json() or string`,
    (value) => method in Object(value),
  );
  return { key: serde, value: serde };
}

export function msOf(what: string, duration: Duration, msMin = 0): number {
  const units: TimeUnits = typeof duration === 'number' ? { ms: duration } : duration;
  checkOptions(what, units, UNIT_RULES);
  const ms = Math.round(UNITS.reduce((total, unit) => total + (units[unit] ?? 0) * UNIT_MS[unit], 0));
  if (ms >= msMin && ms <= DURATION_MS_MAX) return ms;
  throw new TopologyError(
    `${what} must be between ${msMin} ms and 1,000 years, as in { minutes: 5 }, but is ${ms} ms`,
  );
}

export function timingOf({ grace = 0, idle }: ClosingOptions): Timing {
  return { graceMs: msOf('grace', grace), idleMs: idle === undefined ? undefined : msOf('idle', idle) };
}

function windowOf<Kind extends string>(kind: Kind, options: WindowOptions, more: Rules = {}): Window<Kind> {
  checkOptions(`${kind}()`, options, { ...UNIT_RULES, ...CLOSING_RULES, ...more });
  const sizeMs = msOf(
    `the length of a ${kind} window`,
    Object.fromEntries(UNITS.map((unit) => [unit, options[unit]])),
    1,
  );
  return { kind, sizeMs, stepMs: sizeMs, ...timingOf(options) };
}

/** Creates adjacent windows, aligned to the epoch. A window includes its start and excludes its end. */
export function tumbling(options: WindowOptions): Window<'tumbling'> {
  return windowOf('tumbling', options);
}

/** Creates overlapping windows, aligned to the epoch. A window includes its start and excludes its end. */
export function hopping(options: HoppingOptions): Window<'hopping'> {
  const window = windowOf('hopping', options, { every: checkedLater });
  const stepMs = msOf('every', options.every, Math.ceil(window.sizeMs / WINDOWS_PER_RECORD_MAX));
  if (stepMs > window.sizeMs)
    throw new TopologyError(
      'every must not exceed the length of a hopping window, or records would be in no window',
    );
  return { ...window, stepMs };
}

/**
 * Creates windows that start with their period and grow by `every`, such as the day so far at each hour. Periods are
 * aligned to the epoch. A window includes its start and excludes its end.
 */
export function cumulating(options: HoppingOptions): Window<'cumulating'> {
  const window = windowOf('cumulating', options, { every: checkedLater });
  const stepMs = msOf('every', options.every, Math.ceil(window.sizeMs / WINDOWS_PER_RECORD_MAX));
  if (window.sizeMs % stepMs !== 0)
    throw new TopologyError('the length of a cumulating window must be a multiple of every');
  return { ...window, stepMs };
}

/** Creates a window that ends at each record, and one that starts 1 ms after it. Both bounds are included. */
export function sliding(options: WindowOptions): Window<'sliding'> {
  return windowOf('sliding', options);
}

/** Creates sessions. A session ends when its key has no record for longer than the given time. */
export function session(options: WindowOptions): Window<'session'> {
  return windowOf('session', options);
}

/** The options of `streams()` and `TestDriver` that change what tables mean. */
export interface ViewOptions {
  /**
   * Makes every table a materialized view: its outputs equal the current query, also after the query has changed, an
   * unchanged result is not written again, and groups follow SQL. The aggregate of a stream keeps what it has counted.
   * Default false, or true with an edition.
   */
  readonly views?: boolean;
  /** Makes views show only states that their source database had, at the cost of latency. Implies `views`. Default false. */
  readonly consistent?: boolean;
}

export const VIEW_RULES = { views: ofType('boolean'), consistent: ofType('boolean') };

export function viewModeOf({ consistent = false, views = consistent }: ViewOptions): ViewMode {
  if (consistent && !views)
    throw new TopologyError('the option consistent requires views; remove views: false');
  return { views, consistent };
}
