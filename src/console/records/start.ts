import type { LogPosition } from '../../core/client/admin/log-position.ts';

/** The positions from which the records tab can start reading, as named in the URL's `from` parameter. */
export const STARTS = ['live', 'last', 'earliest', 'offset', 'time'] as const;
export type Start = (typeof STARTS)[number];

/** The number of existing records per partition that a live view starts with. */
const LIVE_BEFORE = 50;
const LAST_DEFAULT = 100;
const LAST_MAX = 10_000;
const LIVE_ROWS_MAX = 1_000;

interface ReadRange {
  readonly start: LogPosition;
  readonly isLive: boolean;
  readonly newestMax: number | undefined;
}

/**
 * Returns the range of records to read for a start position. `number` is the record count for `last`, the
 * offset for `offset`, and epoch milliseconds for `time`.
 */
export function readingFrom(start: Start, number: number | undefined): ReadRange {
  if (start === 'live') return { start: { last: LIVE_BEFORE }, isLive: true, newestMax: LIVE_ROWS_MAX };
  if (start === 'last') {
    const last = Math.min(Math.max(number ?? LAST_DEFAULT, 1), LAST_MAX);
    return { start: { last }, isLive: false, newestMax: last };
  }
  const position: LogPosition =
    start === 'earliest'
      ? 'earliest'
      : start === 'offset'
        ? { offset: number ?? 0 }
        : { timestamp: number ?? 0 };
  return { start: position, isLive: false, newestMax: undefined };
}

/** Parses a URL parameter as a non-negative integer, or returns undefined. */
export const numberIn = (text: string | undefined): number | undefined =>
  text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;

/** Formats a time for a `datetime-local` input, in the browser's time zone. */
export function inputTime(ms: number): string {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
