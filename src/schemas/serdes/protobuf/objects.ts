/**
 * Converts application objects, in the form of `@bufbuild/protobuf` or of Protobuf's JSON mapping, to typed
 * values. Invalid values pass through, so that the encoder reports the error.
 */

import type { UnknownField } from '@bufbuild/protobuf';
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import { isWrapperDesc } from '@bufbuild/protobuf/wkt';
import { ValueError } from '../../../values/errors.ts';
import { Decimal } from '../../../values/numbers.ts';
import { whyOpaque, whyOpaqueKeys } from '../../../values/opaque.ts';
import { TimeValue } from '../../../values/times.ts';
import type { Value } from '../../../values/value.ts';
import { ANY_MESSAGE, checkNesting, type Layout, type Slot, UNKNOWN, within } from './layout.ts';

type Plain = Readonly<Record<string, unknown>>;

export class ObjectReader {
  readonly #isStrict: boolean;

  /** @param isStrict if false, a number in a `float` field is rounded to 32 bits */
  constructor(isStrict: boolean) {
    this.#isStrict = isStrict;
  }

  message(layout: Layout, given: unknown, depth = 1): Value {
    checkNesting(depth);
    const { mapping, desc } = layout;
    if (mapping?.isJson) return jsonOf(desc.name, given, depth);
    if (!isObject(given))
      return isWrapperDesc(desc) ? this.#item(layout.slots[0] as Slot, given, depth) : untyped(given, depth);
    const object = plain(given, desc.members);
    if (desc.typeName === ANY_MESSAGE && '@type' in object) return untyped(object, depth);
    const fields = new Map<string, Value>();
    for (const key of keysOf(layout, object)) {
      const value = object[key];
      if (value === undefined || key === '$typeName') continue;
      const slot = layout.byProperty.get(key);
      try {
        if (slot && fields.has(slot.name)) throw new ValueError('', 'the field is given under two names');
        if (slot) fields.set(slot.name, this.#field(slot, value, depth));
        else if (key === UNKNOWN && Array.isArray(value))
          fields.set(key, encoded(forwarded(layout, object, value)));
        else fields.set(key, this.#other(layout, key, value, depth));
      } catch (error) {
        throw within(key, error);
      }
    }
    return fields;
  }

  /**
   * Converts the value of a key that is not a field name. Values of unknown keys are not traversed, because
   * they may be cyclic.
   */
  #other({ desc, byProperty }: Layout, key: string, given: unknown, depth: number): Value {
    if (key === UNKNOWN) return untyped(given, depth);
    if (!desc.oneofs.some(({ name, localName }) => key === name || key === localName)) return null;
    const slot = isObject(given) && typeof given.case === 'string' ? byProperty.get(given.case) : undefined;
    if (!slot) return untyped(given, depth);
    return new Map([
      ['case', slot.name],
      ['value', this.#item(slot, (given as Plain).value, depth)],
    ]);
  }

  #field(slot: Slot, given: unknown, depth: number): Value {
    if (slot.shape === 'single') return this.#item(slot, given, depth);
    if (Array.isArray(given)) return Array.from(given, (item) => this.#item(slot, item, depth));
    if (!isObject(given)) return untyped(given, depth);
    return new Map(Object.entries(plain(given)).map(([key, value]) => [key, this.#item(slot, value, depth)]));
  }

  #item({ message, scalar: { type } }: Slot, given: unknown, depth: number): Value {
    if (message) return given === null ? null : this.message(message, given, depth + 1);
    if (typeof given === 'string' || typeof given === 'bigint') return given;
    if (typeof given === 'number') {
      // Beyond 2^53, `String(number)` may print other digits than the exact value, so convert to a bigint.
      if (type.kind === 'integer' && !Number.isSafeInteger(given) && Number.isInteger(given))
        return BigInt(given);
      const isRounded = type.kind === 'float' && type.bits === 32 && !this.#isStrict;
      return isRounded && Number.isFinite(Math.fround(given)) ? Math.fround(given) : given;
    }
    if (type.kind === 'bytes' && Array.isArray(given) && given.every(isByte)) return new Uint8Array(given);
    // Accept 64-bit integer objects, such as the `Long` of protobufjs.
    if (type.kind === 'integer' && isObject(given) && 'low' in given && 'high' in given) return String(given);
    return untyped(given, depth);
  }
}

const isByte = (value: unknown): boolean => typeof value === 'number' && (value & 0xff) === value;

const isScalarObject = (value: object): boolean =>
  value instanceof Uint8Array ||
  value instanceof Date ||
  value instanceof TimeValue ||
  value instanceof Decimal;

const isObject = (value: unknown): value is Plain =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !isScalarObject(value);

/** @throws ValueError for an object whose contents would be lost, such as a promise */
function plain(object: Plain, members?: readonly { readonly localName: string }[]): Plain {
  const isOrdinary = object.constructor === Object;
  const fields = isOrdinary ? undefined : members?.map(({ localName }) => ({ name: localName }));
  const problem = object instanceof Map ? whyOpaqueKeys(object) : whyOpaque(object, fields);
  if (problem) throw new ValueError('', problem);
  return object instanceof Map ? Object.fromEntries(object) : object;
}

/**
 * Lists the properties of an object to encode. For a class instance, this includes all field names of the
 * schema, because its values may come from inherited getters. For a `@bufbuild/protobuf` message, only own
 * properties count, because the inherited ones are the defaults of unset fields.
 */
function keysOf({ desc }: Layout, object: Plain): readonly string[] {
  const own = Object.keys(object);
  if (Object.getPrototypeOf(object) === Object.prototype || '$typeName' in object) return own;
  return [...new Set([...own, ...desc.members.map(({ localName }) => localName)])];
}

function untyped(given: unknown, depth: number): Value {
  if (typeof given === 'function' || typeof given === 'symbol')
    throw new ValueError('', `a ${typeof given} cannot be encoded`);
  if (typeof given !== 'object' || given === null) return (given ?? null) as Value;
  if (given instanceof Date) return new TimeValue('timestamp', BigInt(given.getTime()), 'millis');
  if (isScalarObject(given)) return given as Value;
  checkNesting(depth);
  if (Array.isArray(given)) return Array.from(given, (item) => untyped(item, depth + 1));
  const entries = Object.entries(plain(given as Plain)).filter(([, value]) => value !== undefined);
  return new Map(entries.map(([key, value]) => [key, untyped(value, depth + 1)]));
}

const JSON_KINDS: Readonly<Record<string, string>> = { structValue: 'Struct', listValue: 'ListValue' };

/**
 * Converts the JSON well-known types. `@bufbuild/protobuf` represents a `Struct` as plain JSON, a `Value` as
 * `{ kind: { case, value } }`, a `ListValue` as `{ values }`, and a `Struct` nested in those as `{ fields }`.
 */
function jsonOf(name: string, given: unknown, depth: number, isWithinValue = false): Value {
  checkNesting(depth);
  if (!isObject(given)) return untyped(given, depth);
  const { kind, values, fields, $typeName } = given;
  const inner = (value: unknown): Value => jsonOf('Value', value, depth + 1);
  if (name === 'ListValue' && Array.isArray(values)) return values.map(inner);
  if (name === 'Struct' && (isWithinValue || $typeName === 'google.protobuf.Struct') && isObject(fields))
    return new Map(Object.entries(fields).map(([key, value]) => [key, inner(value)]));
  const isKind = Object.keys(given).length === ($typeName === undefined ? 1 : 2) && isObject(kind);
  if (name !== 'Value' || !isKind || !/^(null|number|string|bool|struct|list)Value$/.test(String(kind.case)))
    return untyped(given, depth);
  return kind.case === 'nullValue'
    ? null
    : jsonOf(JSON_KINDS[String(kind.case)] ?? '', kind.value, depth + 1, true);
}

/**
 * Selects the fields to write again among those that a consumer's schema did not know. Their numbers mean nothing in
 * another message type, and a field that the application has set takes precedence.
 */
function forwarded(
  { desc, byNumber, byProperty }: Layout,
  object: Plain,
  fields: readonly UnknownField[],
): UnknownField[] {
  const { $typeName = desc.typeName } = object;
  if (!`.${$typeName}`.endsWith(`.${desc.name}`)) return [];
  const given = Object.keys(object).filter((key) => object[key] !== undefined);
  return fields.filter(({ no }) => {
    const slot = byNumber.get(no);
    const oneof = slot?.desc.oneof;
    const isSet = (key: string): boolean =>
      byProperty.get(key) === slot ||
      (oneof !== undefined &&
        (byProperty.get(key)?.desc.oneof === oneof ||
          (key === oneof.localName && Object(object[key]).case !== undefined)));
    return !slot || !given.some(isSet);
  });
}

const encoded = (fields: readonly UnknownField[]): Uint8Array =>
  fields
    .reduce((writer, { no, wireType, data }) => writer.tag(no, wireType).raw(data), new BinaryWriter())
    .finish();
