/** Maps well-known message types, such as `Timestamp` and the wrappers, to and from single values. */

import { create, type DescMessage, fromJson, toJson } from '@bufbuild/protobuf';
import { DurationSchema, FieldMaskSchema, isWrapperDesc } from '@bufbuild/protobuf/wkt';
import { conform } from '../../../values/conform.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt } from '../../../values/json.ts';
import { Decimal, DIGITS_MAX, isNumeric } from '../../../values/numbers.ts';
import { NANOS_PER, type TimeKind, TimeValue } from '../../../values/times.ts';
import { ANY, type Type } from '../../../values/type.ts';
import { Branch, bare, type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import { SCALARS } from './scalars.ts';

export interface Mapping {
  readonly type: Type;
  /**
   * True for `Struct`, `Value` and `ListValue`, where an input object is always JSON data and never the
   * message's own fields.
   */
  readonly isJson?: boolean;
  /**
   * Converts the message to a single value. Returns undefined if that would not round-trip, and the message
   * then stays an object.
   */
  toValue(fields: Fields): Value | undefined;
  /**
   * Converts a single value to the message's fields. Returns undefined if the input already is an object of
   * those fields.
   * @throws ValueError
   */
  toFields(value: Value): Fields | undefined;
}

export function mappingOf(desc: DescMessage): Mapping | undefined {
  if (isWrapperDesc(desc)) return wrapper(SCALARS[desc.fields[0].scalar].type);
  // Match the field names too, because a schema may define a different message with a well-known name.
  return MAPPINGS.get(`${desc.typeName}(${desc.fields.map(({ name }) => name)})`);
}

const fieldsOf = (fields: Readonly<Record<string, Value>>): Fields => new Map(Object.entries(fields));

const typeMismatch = (value: Value, name: string, detail: string): ValueError =>
  new ValueError('', `${excerpt(value)} does not fit ${name}: ${detail}`);

const wrapper = (type: Type): Mapping => ({
  type,
  toValue: (fields) => fields.get('value'),
  toFields: (value) => (isFields(value) ? undefined : fieldsOf({ value })),
});

const TIME_EXAMPLES = { timestamp: '2024-12-31T23:59:59Z', date: '2024-12-31', time: '23:59:59.5' } as const;

/** Parses a date or time. Numbers are rejected, because Protobuf's JSON mapping defines no unit for them. */
function timeOf(value: Value, kind: TimeKind & keyof typeof TIME_EXAMPLES): TimeValue {
  const time = typeof value === 'string' ? TimeValue.parse(value) : value;
  if (time instanceof TimeValue && time.kind === kind) return time;
  // The value is invalid. Call `conform` first only for its error, which names a specific cause such as a
  // missing time zone. Otherwise throw a general error.
  if (!isNumeric(value)) conform(value, kind === 'date' ? { kind } : { kind, unit: 'nanos' });
  throw typeMismatch(value, kind, `write it as ${TIME_EXAMPLES[kind]}`);
}

const SECONDS_MIN = -62_135_596_800n;
const SECONDS_MAX = 253_402_300_799n;
const YEARS = 'the years are 0001 to 9999';

const timestamp: Mapping = {
  type: { kind: 'timestamp', unit: 'nanos' },
  toValue(fields) {
    const [seconds, nanos] = [fields.get('seconds') as bigint, fields.get('nanos') as number];
    if (seconds < SECONDS_MIN || seconds > SECONDS_MAX || nanos < 0 || nanos >= 1e9) return undefined;
    return new TimeValue('timestamp', seconds * NANOS_PER.seconds + BigInt(nanos), 'nanos');
  },
  toFields(value) {
    if (isFields(value)) return undefined;
    const sinceMin = timeOf(value, 'timestamp').nanos - SECONDS_MIN * NANOS_PER.seconds;
    const seconds = SECONDS_MIN + sinceMin / NANOS_PER.seconds;
    if (sinceMin < 0n || seconds > SECONDS_MAX) throw typeMismatch(value, 'google.protobuf.Timestamp', YEARS);
    return fieldsOf({ seconds, nanos: Number(sinceMin % NANOS_PER.seconds) });
  },
};

const padded = (fields: Fields, name: string, length: number): string =>
  String(fields.get(name)).padStart(length, '0');

/**
 * Maps `google.type.Date` to a date value. A partial date without a year or a day, such as a birthday,
 * remains an object.
 */
const date: Mapping = {
  type: { kind: 'date' },
  toValue(fields) {
    if ((fields.get('year') as number) < 1) return undefined;
    return TimeValue.parse(
      `${padded(fields, 'year', 4)}-${padded(fields, 'month', 2)}-${padded(fields, 'day', 2)}`,
    );
  },
  toFields(value) {
    if (isFields(value)) return undefined;
    const day = timeOf(value, 'date').toDate();
    const year = day.getUTCFullYear();
    if (!(year >= 1 && year <= 9999)) throw typeMismatch(value, 'google.type.Date', YEARS);
    return fieldsOf({ year, month: day.getUTCMonth() + 1, day: day.getUTCDate() });
  },
};

const timeOfDay: Mapping = {
  type: { kind: 'time', unit: 'nanos' },
  toValue(fields) {
    const clock = ['hours', 'minutes', 'seconds'].map((name) => padded(fields, name, 2));
    return TimeValue.parse(`${clock.join(':')}.${padded(fields, 'nanos', 9)}`);
  },
  toFields(value) {
    if (isFields(value)) return undefined;
    const nanos = Number(timeOf(value, 'time').nanos);
    const seconds = Math.floor(nanos / 1e9);
    return fieldsOf({
      hours: Math.floor(seconds / 3600),
      minutes: Math.floor(seconds / 60) % 60,
      seconds: seconds % 60,
      nanos: nanos % 1e9,
    });
  },
};

/**
 * Runs a conversion, and returns undefined if it throws. The JSON functions of `@bufbuild/protobuf` throw for
 * values that they cannot convert.
 */
function attempt<T>(convert: () => T): T | undefined {
  try {
    return convert();
  } catch {
    return undefined;
  }
}

const duration: Mapping = {
  type: { kind: 'string' },
  toValue(fields) {
    const [seconds, nanos] = [fields.get('seconds') as bigint, fields.get('nanos') as number];
    if (Math.abs(nanos) >= 1e9) return undefined;
    return attempt(() => toJson(DurationSchema, create(DurationSchema, { seconds, nanos })));
  },
  toFields(value) {
    if (isFields(value)) return undefined;
    const isText = typeof value === 'string' && /^-?\d+(\.\d{1,9})?s$/.test(value);
    const parsed = isText ? attempt(() => fromJson(DurationSchema, value)) : undefined;
    if (parsed) return fieldsOf({ seconds: parsed.seconds, nanos: parsed.nanos });
    throw typeMismatch(
      value,
      'google.protobuf.Duration',
      'write it as "1.5s", with at most 9 decimal places',
    );
  },
};

const pathsIn = (text: string): string[] | undefined => attempt(() => fromJson(FieldMaskSchema, text).paths);

const fieldMask: Mapping = {
  type: { kind: 'string' },
  toValue(fields) {
    const paths = fields.get('paths') as string[];
    const text = attempt(() => toJson(FieldMaskSchema, create(FieldMaskSchema, { paths })));
    return text !== undefined && pathsIn(text)?.length === paths.length ? text : undefined;
  },
  toFields(value) {
    if (isFields(value)) return undefined;
    const paths = typeof value === 'string' ? pathsIn(value) : undefined;
    if (paths) return fieldsOf({ paths });
    throw typeMismatch(value, 'google.protobuf.FieldMask', 'write it as "user.displayName,photo"');
  },
};

/**
 * Matches the label `precision=N`. Confluent's serializers set a decimal's `precision` to its number of
 * digits. A decimal with any other precision is wrapped in a `Branch` with this label, so that re-encoding
 * preserves the precision.
 */
const PRECISION = /^precision=(\d+)$/;

const decimal: Mapping = {
  type: { kind: 'decimal' },
  toValue(fields) {
    const bytes = fields.get('value') as Uint8Array;
    const [precision, scale] = [fields.get('precision') as number, fields.get('scale') as number];
    // Leave the message unconverted if its text could exceed the digit limit of `Decimal.parse`. Each byte
    // adds fewer than 3 decimal digits.
    if (scale < 0 || Math.max(scale + 3, 3 * bytes.length) > DIGITS_MAX) return undefined;
    const number = Decimal.fromBytes(bytes, scale);
    // Do not convert the message to a `Decimal` if the value has more digits than its `precision` field
    // allows. Such a value is ambiguous: Java clients round it, and other clients do not.
    if (number.toBytes().length !== bytes.length || (precision > 0 && precision < number.precision))
      return undefined;
    return precision === number.precision ? number : new Branch(`precision=${precision}`, number);
  },
  toFields(value) {
    const [name = '', inner = null] =
      value instanceof Branch
        ? [value.name, value.value]
        : isFields(value) && value.size === 1
          ? ([...value][0] ?? [])
          : [];
    const precision = PRECISION.exec(name)?.[1];
    if (precision === undefined && isFields(value)) return undefined;
    const number = conform(precision === undefined ? value : inner, this.type) as Decimal;
    return fieldsOf({
      value: number.toBytes(),
      precision: precision ?? number.precision,
      scale: number.scale,
    });
  },
};

const container = (type: Type, name: string): Mapping => ({
  type,
  isJson: true,
  toValue: (fields) => fields.get(name),
  toFields: (value) => fieldsOf({ [name]: value }),
});

const jsonValue: Mapping = {
  type: ANY,
  isJson: true,
  toValue(fields) {
    const [value] = fields.values();
    return typeof value === 'number' && !Number.isFinite(value) ? undefined : value;
  },
  toFields(given) {
    const value = bare(given);
    if (value === null) return fieldsOf({ nullValue: null });
    if (typeof value === 'boolean') return fieldsOf({ boolValue: value });
    if (isNumeric(value)) return fieldsOf({ numberValue: conform(value, { kind: 'number' }) });
    if (isList(value)) return fieldsOf({ listValue: value });
    return fieldsOf(isFields(value) ? { structValue: value } : { stringValue: value });
  },
};

const MAPPINGS: ReadonlyMap<string, Mapping> = new Map([
  ['google.protobuf.Timestamp(seconds,nanos)', timestamp],
  ['google.protobuf.Duration(seconds,nanos)', duration],
  ['google.protobuf.FieldMask(paths)', fieldMask],
  ['google.protobuf.Struct(fields)', container({ kind: 'map', values: ANY }, 'fields')],
  ['google.protobuf.ListValue(values)', container({ kind: 'array', items: ANY }, 'values')],
  [
    'google.protobuf.Value(null_value,number_value,string_value,bool_value,struct_value,list_value)',
    jsonValue,
  ],
  ['google.type.Date(year,month,day)', date],
  ['google.type.TimeOfDay(hours,minutes,seconds,nanos)', timeOfDay],
  ['confluent.type.Decimal(value,precision,scale)', decimal],
]);
