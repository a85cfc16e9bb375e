/**
 * Converts dates and times to literals. Text must be ISO 8601, a number is milliseconds since 1970, and a
 * time without a zone is UTC. PostgreSQL's own parser would guess at other text, drop zones and round
 * fractions.
 */

import { Mismatch } from '../../../values/conform-scalar.ts';
import { decimalOf, isNumeric, type Numeric } from '../../../values/numbers.ts';
import { NANOS_PER, TimeValue } from '../../../values/times.ts';
import type { Value } from '../../../values/value.ts';
import type { ColumnType } from './column-types.ts';

const DIGITS_MAX = 6;
/** Matches the common UTC timestamp format, which can be passed to PostgreSQL unchanged. */
const PLAIN_UTC = /^[1-9]\d{3}-\d\d-\d\dT(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,6})?Z$/;
const TIME_WITH_ZONE = /^(\d\d:[\d:.]+)(Z|[+-]\d\d(?::?\d\d|:\d\d:\d\d)?)?$/i;
const YEAR_1_NANOS = -62_135_596_800n * NANOS_PER.seconds;
const YEAR_10000_NANOS = 253_402_300_800n * NANOS_PER.seconds;

/**
 * The thresholds from which a Debezium date or timestamp means `infinity`. Debezium encodes infinity as a
 * value near the limit of Java's integer range.
 */
const INFINITE_DATE_NANOS = 2_146_000_000n * NANOS_PER.days;
const INFINITE_TIMESTAMP_NANOS = 9_223_372_000_000n * NANOS_PER.seconds;
/**
 * Below these limits, a Debezium time value could be in either microseconds or milliseconds. In milliseconds,
 * they are the year 2286 for a timestamp, and 24 hours for a time of day.
 */
const AMBIGUOUS_TIMESTAMP_MAX = 10n ** 13n;
const AMBIGUOUS_TIME_MAX = 86_400_000n;

/** Converts a value to a literal for a `date`, `timestamp` or `timestamptz` column. */
export function instantLiteral(value: Value, type: ColumnType, isDebezium: boolean): string | Mismatch {
  const isDate = type.kind === 'date';
  if (typeof value === 'string') {
    if (!isDate && type.modifier < 0 && PLAIN_UTC.test(value)) return value;
    if (/^-?infinity$/i.test(value)) return value;
  }
  const nanos = isNumeric(value) ? nanosOfCount(value, type, isDebezium) : nanosOfInstant(value);
  if (nanos instanceof Mismatch) return nanos;
  if (isDebezium && abs(nanos) >= (isDate ? INFINITE_DATE_NANOS : INFINITE_TIMESTAMP_NANOS))
    return nanos < 0n ? '-infinity' : 'infinity';
  if (isDate && nanos % NANOS_PER.days !== 0n) return new Mismatch('its time of day (in UTC) would be lost');
  return (
    lostDigits(nanos, type) ?? withEra(String(new TimeValue(isDate ? 'date' : 'timestamp', nanos, 'nanos')))
  );
}

/** Converts a value to a literal for a `time` or `timetz` column. */
export function timeOfDayLiteral(value: Value, type: ColumnType, isDebezium: boolean): string | Mismatch {
  const [, clock = '', zone = 'Z'] = (typeof value === 'string' && TIME_WITH_ZONE.exec(value)) || [];
  if (type.kind === 'time' && /[1-9]/.test(zone)) return new Mismatch('its time zone would be lost');
  const nanos = isNumeric(value) ? nanosOfCount(value, type, isDebezium) : nanosOfDay(value, clock);
  if (nanos instanceof Mismatch) return nanos;
  if (nanos < 0n || nanos > NANOS_PER.days) return new Mismatch('it is not within a day');
  const text = nanos === NANOS_PER.days ? '24:00:00' : String(new TimeValue('time', nanos, 'nanos'));
  return lostDigits(nanos, type) ?? text + zone;
}

function nanosOfInstant(value: Value): bigint | Mismatch {
  // Remove the `Z` that Debezium and XML Schema append to a plain date, as in `2024-12-31Z`.
  const time = typeof value === 'string' ? TimeValue.parse(value.replace(/(?<=-\d\d-\d\d)Z$/, '')) : value;
  if (time instanceof TimeValue && time.kind !== 'time') return time.nanos;
  return new Mismatch('write ISO 8601 such as 2024-12-31T23:59:59Z, or milliseconds since 1970 as a number');
}

function nanosOfDay(value: Value, clock: string): bigint | Mismatch {
  if (/^24:00(:00)?$/.test(clock)) return NANOS_PER.days;
  const time = value instanceof TimeValue ? value : TimeValue.parse(clock);
  return time?.kind === 'time' ? time.nanos : new Mismatch('write it as 23:59:59.5');
}

function nanosOfCount(value: Numeric, type: ColumnType, isDebezium: boolean): bigint | Mismatch {
  if (isDebezium) return nanosOfDebeziumCount(value, type);
  const nanos = decimalOf(value)?.withScale(6)?.unscaled;
  if (nanos === undefined) return new Mismatch('its last digits would be lost');
  if (nanos >= YEAR_1_NANOS && nanos < YEAR_10000_NANOS) return nanos;
  return new Mismatch('a number counts milliseconds, and this one is outside the years 1 to 9999');
}

/**
 * Converts a numeric Debezium date or time to nanoseconds. The number's unit (days, milliseconds or
 * microseconds) depends on the type of the source column. That type is unknown here, so it is assumed to
 * equal the type of the target column.
 */
function nanosOfDebeziumCount(value: Numeric, { kind, modifier }: ColumnType): bigint | Mismatch {
  const count = decimalOf(value)?.withScale(0)?.unscaled;
  if (count === undefined) return new Mismatch('it is not a whole number');
  const size = abs(count);
  const isMillis = modifier >= 0 && modifier <= 3;
  const nanos = count * NANOS_PER[kind === 'date' ? 'days' : isMillis ? 'millis' : 'micros'];
  const ambiguousMax = kind.startsWith('timestamp') ? AMBIGUOUS_TIMESTAMP_MAX : AMBIGUOUS_TIME_MAX;
  const isDoubtful =
    kind === 'date'
      ? size >= 2n ** 31n
      : isMillis
        ? nanos >= YEAR_10000_NANOS && size < 2n ** 62n
        : size > 0n && size < ambiguousMax;
  const remedy = 'give the connector time.precision.mode=isostring or value.converter.schemas.enable=true';
  return isDoubtful ? new Mismatch(`its unit is uncertain; ${remedy}`) : nanos;
}

function lostDigits(nanos: bigint, { modifier }: ColumnType): Mismatch | undefined {
  const digits = modifier < 0 ? DIGITS_MAX : modifier;
  if (nanos % 10n ** BigInt(9 - digits) === 0n) return undefined;
  return new Mismatch(`the column keeps only ${digits} fractional digits of a second`);
}

/** Converts ISO 8601 years to PostgreSQL's notation, in which the year 0 is 1 BC. */
function withEra(iso: string): string {
  const [, signed = '', rest = ''] = /^([+-]?\d+)(.*)$/.exec(iso) ?? [];
  const year = Number(signed);
  return `${String(year > 0 ? year : 1 - year).padStart(4, '0')}${rest}${year > 0 ? '' : ' BC'}`;
}

const abs = (value: bigint): bigint => (value < 0n ? -value : value);
