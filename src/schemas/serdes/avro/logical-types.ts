/** Converts between Avro's logical types and their underlying types (Avro 1.12, "Logical Types"). */

import { guidFromBytes, guidToBytes } from '../../../core/protocol/bytes/uuid.ts';
import type { ScalarType } from '../../../values/conform-scalar.ts';
import { compactInteger, Decimal, DIGITS_MAX } from '../../../values/numbers.ts';
import { Interval, NANOS_PER, type TimeUnit, TimeValue } from '../../../values/times.ts';
import type { Scalar } from '../../../values/value.ts';
import type { AvroType } from '../../registry/formats/avro/types.ts';
import { isNumber } from '../../registry/formats/json.ts';
import { Input, Output } from '../bytes.ts';

export type Stored = number | bigint | string | Uint8Array;

export interface LogicalType {
  readonly type: ScalarType;
  fromStored(stored: Stored): Scalar;
  /** Converts a value, which must conform to `type`, to the underlying type. */
  toStored(value: Scalar): Stored;
}

/**
 * Returns the converter for an Avro type's logical type. Returns undefined if the logical type is absent,
 * unknown or invalid, because the specification says to ignore it then.
 */
export function logicalTypeOf(avro: AvroType): LogicalType | undefined {
  if (avro.type === 'union') return undefined;
  const name = avro.extra.get('logicalType');
  if (typeof name !== 'string') return undefined;
  const size = avro.type === 'fixed' ? avro.size : undefined;
  if (name === 'decimal' && (avro.type === 'bytes' || avro.type === 'fixed')) {
    const attribute = (key: string, absent: number): number => {
      const json = avro.extra.get(key);
      return json === undefined ? absent : isNumber(json) ? Number(json.digits) : Number.NaN;
    };
    return decimal(attribute('precision', 0), attribute('scale', 0), size);
  }
  return SIMPLE.get(`${name} ${avro.type}${size ?? ''}`);
}

function decimal(precision: number, scale: number, size: number | undefined): LogicalType | undefined {
  const precisionMax = size === undefined ? DIGITS_MAX : Math.floor((8 * size - 1) * Math.log10(2));
  if (!Number.isInteger(precision) || precision < 1 || precision > Math.min(precisionMax, DIGITS_MAX))
    return undefined;
  if (!Number.isInteger(scale) || scale < 0 || scale > precision) return undefined;
  return {
    type: { kind: 'decimal', precision, scale },
    fromStored: (stored) => Decimal.fromBytes(stored as Uint8Array, scale),
    toStored: (value) => (value as Decimal).toBytes(size),
  };
}

/**
 * Avro's `big-decimal` logical type. It is encoded as the unscaled value (`bytes`) followed by the scale
 * (`int`).
 */
const BIG_DECIMAL: LogicalType = {
  type: { kind: 'decimal' },
  fromStored(stored) {
    const input = new Input(stored as Uint8Array, 0);
    const { unscaled } = Decimal.fromBytes(input.raw(input.length()), 0);
    const value = Decimal.parse(`${unscaled}e${-input.long()}`);
    if (!value) throw new RangeError(`a decimal has more than ${DIGITS_MAX} digits`);
    return value;
  },
  toStored(value) {
    const bytes = (value as Decimal).toBytes();
    const output = new Output();
    const end = output.raw(output.long(0, bytes.length), bytes);
    return output.upTo(output.long(end, (value as Decimal).scale));
  },
};

const DURATION: LogicalType = {
  type: { kind: 'interval' },
  fromStored(stored) {
    const view = new DataView(Uint8Array.from(stored as Uint8Array).buffer);
    return new Interval(view.getUint32(0, true), view.getUint32(4, true), view.getUint32(8, true));
  },
  toStored(value) {
    const { months, days, millis } = value as Interval;
    const view = new DataView(new ArrayBuffer(12));
    for (const [index, part] of [months, days, millis].entries()) view.setUint32(4 * index, part, true);
    return new Uint8Array(view.buffer);
  },
};

function time(type: ScalarType & { readonly kind: TimeValue['kind'] }, unit: TimeUnit | 'days'): LogicalType {
  return {
    type,
    fromStored(stored) {
      const value = new TimeValue(type.kind, BigInt(stored as number | bigint), unit);
      // A value outside 00:00 to 24:00 is not a valid time of day, so it stays a number.
      const isCount = type.kind === 'time' && (value.count < 0n || value.nanos >= NANOS_PER.days);
      return isCount ? stored : value;
    },
    toStored: (value) => compactInteger((value as TimeValue).count),
  };
}

/** Logical types without parameters, keyed by their name and underlying type. */
const SIMPLE = new Map<string, LogicalType>([
  ['big-decimal bytes', BIG_DECIMAL],
  ['duration fixed12', DURATION],
  ['uuid string', { type: { kind: 'uuid' }, fromStored: (stored) => stored, toStored: String }],
  [
    'uuid fixed16',
    {
      type: { kind: 'uuid' },
      fromStored: (stored) => guidFromBytes(stored as Uint8Array),
      toStored: (value) => guidToBytes(String(value).toLowerCase()),
    },
  ],
  ['date int', time({ kind: 'date' }, 'days')],
  ['time-millis int', time({ kind: 'time', unit: 'millis' }, 'millis')],
  ['time-micros long', time({ kind: 'time', unit: 'micros' }, 'micros')],
  ...(['timestamp', 'local-timestamp'] as const).flatMap((kind) =>
    (['millis', 'micros', 'nanos'] as const).map(
      (unit) => [`${kind}-${unit} long`, time({ kind, unit }, unit)] as const,
    ),
  ),
]);
