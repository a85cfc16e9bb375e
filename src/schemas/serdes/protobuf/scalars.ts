/** Protobuf's scalar types: their logical type, and their encoding on the wire. */

import { ScalarType } from '@bufbuild/protobuf';
import { type BinaryReader, type BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import type { ScalarType as LogicalType } from '../../../values/conform-scalar.ts';
import { shortestFloat32 } from '../../../values/numbers.ts';
import type { Scalar, Value } from '../../../values/value.ts';

export interface ScalarCodec {
  readonly type: LogicalType;
  readonly wireType: WireType;
  readonly zero: Scalar;
  /**
   * True if the value can be written without conversion. This is a fast path: converting costs more than
   * writing.
   */
  holds(value: Value): boolean;
  read(reader: BinaryReader): Scalar;
  /** Encodes a value, which the caller must already have validated against `type`. */
  write(writer: BinaryWriter, value: Scalar): void;
}

type Method32 = 'int32' | 'uint32' | 'sint32' | 'fixed32' | 'sfixed32';
type Method64 = 'int64' | 'uint64' | 'sint64' | 'fixed64' | 'sfixed64';

const integer32 = (method: Method32, wireType: WireType, isUnsigned = false): ScalarCodec => ({
  type: { kind: 'integer', bits: 32, isUnsigned },
  wireType,
  zero: 0,
  holds: (value) => typeof value === 'number' && Object.is(value, isUnsigned ? value >>> 0 : value | 0),
  read: (reader) => reader[method](),
  write: (writer, value) => writer[method](value as number),
});

const integer64 = (method: Method64, wireType: WireType, isUnsigned = false): ScalarCodec => ({
  type: { kind: 'integer', bits: 64, isUnsigned },
  wireType,
  zero: 0n,
  holds: (value) =>
    typeof value === 'bigint' &&
    value === (isUnsigned ? BigInt.asUintN(64, value) : BigInt.asIntN(64, value)),
  read: (reader) => reader[method](),
  write: (writer, value) => writer[method](value as number | bigint),
});

export const SCALARS: Readonly<Record<ScalarType, ScalarCodec>> = {
  [ScalarType.INT32]: integer32('int32', WireType.Varint),
  [ScalarType.UINT32]: integer32('uint32', WireType.Varint, true),
  [ScalarType.SINT32]: integer32('sint32', WireType.Varint),
  [ScalarType.FIXED32]: integer32('fixed32', WireType.Bit32, true),
  [ScalarType.SFIXED32]: integer32('sfixed32', WireType.Bit32),
  [ScalarType.INT64]: integer64('int64', WireType.Varint),
  [ScalarType.UINT64]: integer64('uint64', WireType.Varint, true),
  [ScalarType.SINT64]: integer64('sint64', WireType.Varint),
  [ScalarType.FIXED64]: integer64('fixed64', WireType.Bit64, true),
  [ScalarType.SFIXED64]: integer64('sfixed64', WireType.Bit64),
  [ScalarType.FLOAT]: {
    type: { kind: 'float', bits: 32 },
    wireType: WireType.Bit32,
    zero: 0,
    holds: (value) => typeof value === 'number' && Math.fround(value) === value,
    read: (reader) => shortestFloat32(reader.float()),
    write: (writer, value) => writer.float(value as number),
  },
  [ScalarType.DOUBLE]: {
    type: { kind: 'float', bits: 64 },
    wireType: WireType.Bit64,
    zero: 0,
    holds: (value) => typeof value === 'number',
    read: (reader) => reader.double(),
    write: (writer, value) => writer.double(value as number),
  },
  [ScalarType.BOOL]: {
    type: { kind: 'boolean' },
    wireType: WireType.Varint,
    zero: false,
    holds: (value) => typeof value === 'boolean',
    read: (reader) => reader.bool(),
    write: (writer, value) => writer.bool(value as boolean),
  },
  [ScalarType.STRING]: {
    type: { kind: 'string' },
    wireType: WireType.LengthDelimited,
    zero: '',
    holds: (value) => typeof value === 'string' && !/[\ud800-\udfff]/.test(value),
    // Reject invalid UTF-8, even in proto2, instead of replacing it with U+FFFD.
    read: (reader) => reader.string(true),
    write: (writer, value) => writer.string(value as string),
  },
  [ScalarType.BYTES]: {
    type: { kind: 'bytes' },
    wireType: WireType.LengthDelimited,
    zero: new Uint8Array(0),
    holds: (value) => value instanceof Uint8Array,
    // Copy the bytes, so that the decoded value does not share memory with the consumer's fetched batch.
    read: (reader) => new Uint8Array(reader.bytes()),
    write: (writer, value) => writer.bytes(value as Uint8Array),
  },
};

/**
 * True for a default value, which a field without presence omits on the wire. Negative zero is not a default.
 */
export const isZero = (value: Scalar): boolean =>
  value instanceof Uint8Array ? value.length === 0 : !value && !Object.is(value, -0) && !Number.isNaN(value);
