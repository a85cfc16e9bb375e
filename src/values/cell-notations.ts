/** Translates numbers, dates and times from the notations of spreadsheets and databases to those of JSON and ISO 8601. */

import { DIGITS_MAX } from './numbers.ts';
import { NANOS_PER, TimeValue } from './times.ts';

export const DECIMAL_MARKS = ['point', 'comma'] as const;
export type DecimalMark = (typeof DECIMAL_MARKS)[number];
export const DATE_ORDERS = ['dmy', 'mdy'] as const;
export type DateOrder = (typeof DATE_ORDERS)[number];
export const BYTES_NOTATIONS = ['base64', 'hex', 'text'] as const;
export type BytesNotation = (typeof BYTES_NOTATIONS)[number];

/** Reads the booleans of spreadsheets in German, French, Spanish, Portuguese, Italian and Dutch. */
export function localizedBoolean(text: string): boolean | undefined {
  if (/^(wahr|vrai|verdadero|verdadeiro|vero|waar)$/i.test(text)) return true;
  return /^(falsch|faux|falso|onwaar)$/i.test(text) ? false : undefined;
}

const numberPattern = (mark: string, grouping: string): RegExp =>
  new RegExp(
    String.raw`^([+\u2212-]?)(0|[1-9]\d*|[1-9]\d{0,2}([${grouping} \u00a0\u202f'\u2019])\d{3}(?:\3\d{3})*)?(?:[${mark}](\d+))?([eE][+-]?\d+)?$`,
  );
const NUMBERS = { point: numberPattern('.', ','), comma: numberPattern(',', '.') };

/** Returns a number in JSON's syntax, or undefined if the text is no number with this decimal mark. */
export function numberWith(mark: DecimalMark, text: string): string | undefined {
  const match = text.length <= DIGITS_MAX ? NUMBERS[mark].exec(text) : null;
  const [, sign, whole, grouping, fraction, exponent = ''] = match ?? [];
  if (!(whole ?? fraction) || (grouping && exponent)) return undefined;
  const digits = whole?.replace(/\D/g, '') ?? '0';
  return `${sign && sign !== '+' ? '-' : ''}${digits}${fraction ? `.${fraction}` : ''}${exponent}`;
}

const MONTHS = 'january february march april may june july august september october november december'.split(
  ' ',
);
/** Two-digit years are not matched, because their century is unknown. */
const DATES = [
  /^(?<year>\d{4})([./-])(?<month>\d\d?)\2(?<day>\d\d?)/,
  /^(?<first>\d\d?)([./-])(?<second>\d\d?)\2(?<year>\d{4})/,
  /^(?<day>\d\d?)[ -](?<name>[a-z]{3,9})[ -](?<year>\d{4})/i,
  /^(?<name>[a-z]{3,9}) (?<day>\d\d?),? (?<year>\d{4})/i,
];
const CLOCK =
  /^(\d\d?)(:\d\d(?::\d\d(?:[.,]\d{1,9})?)?)(?:\s?([ap])m)?(?: ?(z|utc|gmt|[+-]\d\d(?::?\d\d)?))?$/i;

const twoDigits = (number: string | number): string => String(number).padStart(2, '0');

/** Returns a date, a time of day or both in the syntax of ISO 8601. It does not check that the day exists. */
export function timeWith(order: DateOrder, text: string): string | undefined {
  const withoutEra = text.replace(/ BC$/i, '');
  // PostgreSQL prints offsets with seconds for the years in which a zone had local mean time.
  const [, sign, seconds] = /([+-])\d\d:\d\d:([0-5]\d)$/.exec(withoutEra) ?? [];
  const written = dateAndClock(order, seconds ? withoutEra.slice(0, -3) : withoutEra);
  const iso = written && withoutEra !== text ? beforeCommonEra(written) : written;
  if (!iso || !seconds) return iso;
  const time = TimeValue.parse(iso);
  const offset = BigInt(sign + seconds) * NANOS_PER.seconds;
  return time && new TimeValue(time.kind, time.nanos - offset, 'nanos').toString();
}

/** ISO 8601 counts 1 BC as the year 0. */
function beforeCommonEra(iso: string): string | undefined {
  const year = Number(iso.slice(0, 4));
  return year > 0 ? `-${String(year - 1).padStart(4, '0')}${iso.slice(4)}` : undefined;
}

function dateAndClock(order: DateOrder, text: string): string | undefined {
  const match = DATES.find((pattern) => pattern.test(text))?.exec(text);
  if (!match?.groups) return clockOf(text);
  const { year, name, first, second } = match.groups;
  const { day = order === 'dmy' ? first : second, month = order === 'dmy' ? second : first } = match.groups;
  const monthNumber = name ? 1 + MONTHS.findIndex((each) => each.startsWith(name.toLowerCase())) : month;
  const date = `${year}-${twoDigits(monthNumber)}-${twoDigits(day)}`;
  const rest = text.slice(match[0].length);
  if (rest === '') return date;
  const clock = clockOf(/^(?:T|,? )(.*)$/i.exec(rest)?.[1] ?? '');
  return clock && `${date}T${clock}`;
}

function clockOf(text: string): string | undefined {
  const [, hour, rest = '', half, zone = ''] = CLOCK.exec(text) ?? [];
  if (hour === undefined || (half && (Number(hour) < 1 || Number(hour) > 12))) return undefined;
  const hours = half ? (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0) : hour;
  return `${twoDigits(hours)}${rest.replace(',', '.')}${zone.replace(/[a-z]+/i, 'Z')}`;
}
