/** Dates, times and intervals, and their text in ISO 8601. `Date` has neither the range nor the precision for them. */

import { registerTwin } from '../core/platform/process/twin-classes.ts';

/** The resolution of a time or timestamp. */
export type TimeUnit = 'millis' | 'micros' | 'nanos';
/** A calendar date, a time of day, an instant, or a date and time without a zone. */
export type TimeKind = 'date' | 'time' | 'timestamp' | 'local-timestamp';

export const NANOS_PER: Readonly<Record<TimeUnit | 'seconds' | 'days', bigint>> = {
  nanos: 1n,
  micros: 1_000n,
  millis: 1_000_000n,
  seconds: 1_000_000_000n,
  days: 86_400_000_000_000n,
};

/** A date, a time of day, an instant (`timestamp`), or a date and time without a zone (`local-timestamp`). */
export class TimeValue {
  /** Whether the value is a date, a time of day, a timestamp or a local timestamp. */
  readonly kind: TimeKind;
  /** The number of `unit`s since 1970-01-01T00:00:00, or since midnight for a time of day. */
  readonly count: bigint;
  /** The unit of `count`. */
  readonly unit: TimeUnit | 'days';

  /** Creates a value from a number of units since the Unix epoch, or since midnight for a time of day. */
  constructor(kind: TimeKind, count: bigint, unit: TimeUnit | 'days') {
    this.kind = kind;
    this.count = count;
    this.unit = unit;
  }

  /**
   * Reads `2024-02-29`, `13:45:00.5`, or both with `T` or a space between them. A zone makes it a timestamp. Returns
   * undefined for other text, and for days and hours that do not exist.
   */
  static parse(text: string): TimeValue | undefined {
    const ofDay = TIME_ONLY.exec(text);
    if (ofDay) {
      const nanos = nanosOfDay(ofDay.slice(1));
      return nanos === undefined ? undefined : new TimeValue('time', nanos, 'nanos');
    }
    const match = DATE_TIME.exec(text);
    const days = match ? daysOf(Number(match[1]), Number(match[2]), Number(match[3])) : undefined;
    if (!match || days === undefined) return undefined;
    if (match[4] === undefined) return new TimeValue('date', BigInt(days), 'days');
    const nanos = nanosOfDay(match.slice(4, 8));
    const [zone, sign, hours = '0', minutes = '0'] = match.slice(8);
    if (nanos === undefined || Number(hours) > 23 || Number(minutes) > 59) return undefined;
    const offset = BigInt((sign === '-' ? -60 : 60) * (60 * Number(hours) + Number(minutes)));
    const count = BigInt(days) * NANOS_PER.days + nanos - offset * NANOS_PER.seconds;
    return new TimeValue(zone ? 'timestamp' : 'local-timestamp', count, 'nanos');
  }

  /** The value of `count` in nanoseconds. */
  get nanos(): bigint {
    return this.count * NANOS_PER[this.unit];
  }

  /** Returns the same time in another unit, or undefined if precision would be lost. */
  inUnit(unit: TimeUnit | 'days'): TimeValue | undefined {
    if (unit === this.unit) return this;
    const { nanos } = this;
    return nanos % NANOS_PER[unit] === 0n
      ? new TimeValue(this.kind, nanos / NANOS_PER[unit], unit)
      : undefined;
  }

  /** Converts to a `Date`, rounding down to milliseconds. Dates and local timestamps are interpreted as UTC. */
  toDate(): Date {
    return new Date(Number(floorDivide(this.nanos, NANOS_PER.millis)));
  }

  /** Formats the value in ISO 8601 with 0, 3, 6 or 9 fractional digits. Years outside 0 to 9999 have a sign. */
  toString(): string {
    const { nanos } = this;
    const days = floorDivide(nanos, NANOS_PER.days);
    if (this.kind === 'date') return dateText(Number(days));
    const time = timeText(Number(nanos - days * NANOS_PER.days));
    if (this.kind === 'time') return time;
    return `${dateText(Number(days))}T${time}${this.kind === 'timestamp' ? 'Z' : ''}`;
  }

  /**
   * Makes `<`, `>` and `-` use milliseconds, as for a `Date`, because the text does not sort by time. The fraction
   * distinguishes microseconds; compare `nanos` for more.
   */
  [Symbol.toPrimitive](hint: string): string | number {
    if (hint !== 'number') return this.toString();
    const { nanos } = this;
    return Number(nanos / NANOS_PER.millis) + Number(nanos % NANOS_PER.millis) / 1e6;
  }

  /** Returns the ISO 8601 text, for `JSON.stringify`. */
  toJSON(): string {
    return this.toString();
  }
}
registerTwin('TimeValue', TimeValue);

const UINT32_MAX = 2 ** 32 - 1;
const INTERVAL =
  /^P(?=.)(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d{1,3}))?S)?)?$/;

/** Avro's `duration`. Months and days have no fixed length, so the three parts stay separate. */
export class Interval {
  /** The number of months. */
  readonly months: number;
  /** The number of days. */
  readonly days: number;
  /** The number of milliseconds. */
  readonly millis: number;

  /** Creates an interval. Avro stores each part as an unsigned 32-bit integer. */
  constructor(months: number, days: number, millis: number) {
    this.months = months;
    this.days = days;
    this.millis = millis;
  }

  /** Reads a duration such as `P1M2DT3.004S`. Returns undefined for other text, and for a part beyond 32 bits. */
  static parse(text: string): Interval | undefined {
    const match = INTERVAL.exec(text);
    if (!match) return undefined;
    const part = (index: number) => Number(match[index] ?? 0);
    const months = 12 * part(1) + part(2);
    const millis = 1000 * (3600 * part(4) + 60 * part(5) + part(6)) + Number((match[7] ?? '').padEnd(3, '0'));
    return Math.max(months, part(3), millis) > UINT32_MAX ? undefined : new Interval(months, part(3), millis);
  }

  /** Formats the interval as an ISO 8601 duration, such as `P1M2DT3.004S`. */
  toString(): string {
    return `P${this.months}M${this.days}DT${this.millis / 1000}S`;
  }

  /** Returns the ISO 8601 text, for `JSON.stringify`. */
  toJSON(): string {
    return this.toString();
  }
}
registerTwin('Interval', Interval);

const TIME = String.raw`(\d\d):(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?`;
const ZONE = String.raw`([Zz]|([+-])(\d\d)(?::?(\d\d))?)`;
const TIME_ONLY = new RegExp(`^${TIME}$`);
const DATE_TIME = new RegExp(String.raw`^(\d{4}|[+-]\d{4,9})-(\d\d)-(\d\d)(?:[Tt ]${TIME}${ZONE}?)?$`);

/**
 * The Gregorian calendar repeats every 400 years, so any year can be shifted into the range that `Date`
 * supports.
 */
const CYCLE_YEARS = 400;
const CYCLE_DAYS = 146_097;
const DAY_MS = 86_400_000;

function daysOf(year: number, month: number, day: number): number | undefined {
  const cycles = Math.floor((year - 2000) / CYCLE_YEARS);
  const date = new Date(Date.UTC(year - cycles * CYCLE_YEARS, month - 1, day));
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) return undefined;
  return date.getTime() / DAY_MS + cycles * CYCLE_DAYS;
}

function dateText(days: number): string {
  const cycles = Math.floor(days / CYCLE_DAYS);
  const date = new Date((days - cycles * CYCLE_DAYS) * DAY_MS);
  const year = date.getUTCFullYear() + cycles * CYCLE_YEARS;
  const isPlain = year >= 0 && year <= 9999;
  const yearText = isPlain ? padded(year, 4) : `${year < 0 ? '-' : '+'}${padded(Math.abs(year), 6)}`;
  return `${yearText}-${padded(date.getUTCMonth() + 1, 2)}-${padded(date.getUTCDate(), 2)}`;
}

function nanosOfDay([hour, minute, second = '0', fraction = '']: readonly (string | undefined)[]):
  | bigint
  | undefined {
  if (Number(hour) > 23 || Number(minute) > 59 || Number(second) > 59) return undefined;
  const seconds = 3600 * Number(hour) + 60 * Number(minute) + Number(second);
  return BigInt(seconds * 1e9 + Number(fraction.padEnd(9, '0')));
}

function timeText(nanos: number): string {
  const seconds = Math.floor(nanos / 1e9);
  const fraction = padded(nanos % 1e9, 9).replace(/(000)+$/, '');
  const clock = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60];
  return `${clock.map((part) => padded(part, 2)).join(':')}${fraction && `.${fraction}`}`;
}

const padded = (number: number, length: number): string => String(number).padStart(length, '0');

function floorDivide(dividend: bigint, divisor: bigint): bigint {
  const quotient = dividend / divisor;
  return dividend % divisor < 0n ? quotient - 1n : quotient;
}
