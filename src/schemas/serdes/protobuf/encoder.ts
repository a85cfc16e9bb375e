/**
 * Encodes typed values as Protobuf. The input follows Protobuf's JSON mapping, but a value that would be
 * rounded or dropped is rejected.
 */

import { type DescEnum, type DescOneof, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { nearest } from '../../../core/platform/text/nearest.ts';
import { type ConformOptions, conform } from '../../../values/conform.ts';
import { conformScalar, Mismatch } from '../../../values/conform-scalar.ts';
import { ValueError } from '../../../values/errors.ts';
import { excerpt, parseJson } from '../../../values/json.ts';
import { isNumberText, isNumeric } from '../../../values/numbers.ts';
import { describeType, listed } from '../../../values/type.ts';
import { bare, type Fields, isFields, isList, type Scalar, type Value } from '../../../values/value.ts';
import {
  ANY_MESSAGE,
  checkNesting,
  type Layout,
  type Layouts,
  NULL_VALUE,
  type Slot,
  UNKNOWN,
  within,
} from './layout.ts';
import { isZero, SCALARS, type ScalarCodec } from './scalars.ts';

/**
 * Encodes a value as a Protobuf message.
 * @throws ValueError if the message type cannot represent the value exactly
 */
export function encodeMessage(
  layouts: Layouts,
  layout: Layout,
  value: Value,
  options: ConformOptions,
): Uint8Array {
  return new Encoding(layouts, options.ignoreUnknownFields ?? false).bytes(
    layout,
    value,
    options.isText ?? false,
    1,
  );
}

/** The value of a field, under the name that the input used for it. */
interface Given {
  readonly name: string;
  readonly value: Value;
}

/**
 * A pool of reusable writers, because allocating a writer's buffer takes longer than encoding a small
 * message. A writer is not returned to the pool after an error.
 */
const spareWriters: BinaryWriter[] = [];
const SPARE_BYTES_MAX = 65_536;

class Encoding {
  readonly #layouts: Layouts;
  readonly #ignoresUnknown: boolean;
  readonly #writer = spareWriters.pop() ?? new BinaryWriter();

  constructor(layouts: Layouts, ignoresUnknown: boolean) {
    this.#layouts = layouts;
    this.#ignoresUnknown = ignoresUnknown;
  }

  bytes(layout: Layout, value: Value, isText: boolean, depth: number): Uint8Array {
    this.#message(layout, value, isText, depth);
    const bytes = this.#writer.finish();
    if (bytes.length <= SPARE_BYTES_MAX) spareWriters.push(this.#writer);
    return bytes;
  }

  #message(layout: Layout, value: Value, isText: boolean, depth: number): void {
    checkNesting(depth);
    const { mapping, desc } = layout;
    let fields = mapping?.toFields(value) ?? bare(value);
    if (!isFields(fields)) throw typeMismatch(value, `message ${desc.typeName}`);
    if (desc.typeName === ANY_MESSAGE && fields.has('@type')) fields = this.#packed(fields, depth);
    const given = this.#bySlot(layout, fields, isText);
    for (const slot of layout.byNumber.values()) {
      const field = given[slot.index];
      if (!field && slot.isRequired) throw new ValueError(slot.name, 'the required field is missing');
      if (!field) continue;
      try {
        this.#field(slot, field.value, isText, depth);
      } catch (error) {
        // Add the field's name to the error path, unless the input gave a well-known type as a single value,
        // such as a `Timestamp` as a string. A name such as `seconds` would then refer to nothing in the
        // input.
        throw mapping && fields !== value ? error : within(field.name, error);
      }
    }
    const unknown = fields.get(UNKNOWN) ?? null;
    if (unknown !== null) this.#writer.raw(unknownFields(unknown));
  }

  #packed(fields: Fields, depth: number): Fields {
    const url = fields.get('@type') as Value;
    const layout = typeof url === 'string' ? this.#layouts.ofUrl(url) : undefined;
    if (!layout) {
      const remedy =
        'import its file, or write {"typeUrl":...,"value":...} with the encoded message in base64';
      throw new ValueError('@type', `the schema does not define ${excerpt(url)}; ${remedy}`);
    }
    const rest = new Map(fields);
    rest.delete('@type');
    const content = layout.type.kind === 'record' ? rest : rest.get('value');
    if (content === undefined || (content !== rest && rest.size > 1 && !this.#ignoresUnknown))
      throw new ValueError(
        '',
        `an Any that holds a ${layout.desc.typeName} has the keys "@type" and "value"`,
      );
    const bytes = new Encoding(this.#layouts, this.#ignoresUnknown).bytes(layout, content, false, depth + 1);
    return new Map<string, Value>([
      ['typeUrl', url],
      ['value', bytes],
    ]);
  }

  #bySlot(layout: Layout, fields: Fields, isText: boolean): readonly (Given | undefined)[] {
    const given = new Array<Given | undefined>(layout.slots.length);
    let chosen: Map<DescOneof, string> | undefined;
    for (const [key, each] of fields) {
      const named = layout.byName.get(key);
      const field = named ? { name: key, value: each } : this.#other(layout, key, each);
      if (!field) continue;
      const { name, value } = field;
      const slot = named ?? (layout.byName.get(name) as Slot);
      if (isAbsent(slot, value, isText) && !layout.mapping?.isJson) continue;
      if (given[slot.index]) throw new ValueError(name, 'the field is given under two names');
      given[slot.index] = field;
      const { oneof } = slot.desc;
      if (!oneof) continue;
      const other = chosen?.get(oneof);
      if (other) throw new ValueError(name, `the oneof ${oneof.name} is already set by "${other}"`);
      chosen = (chosen ?? new Map()).set(oneof, name);
    }
    return given;
  }

  /**
   * Handles a key that is not a field name. Accepts the conventions of `@bufbuild/protobuf`: `$typeName`, and
   * `{ case, value }` for a oneof.
   */
  #other({ desc, byName }: Layout, key: string, value: Value): Given | undefined {
    if (key === UNKNOWN || (key === '$typeName' && value === desc.typeName)) return undefined;
    const oneof = desc.oneofs.find(({ name, localName }) => key === name || key === localName);
    if (oneof) {
      if (value === null || (isFields(value) && value.size === 0)) return undefined;
      const [name, inner] =
        isFields(value) && value.size === 2 ? [value.get('case'), value.get('value')] : [];
      if (typeof name === 'string' && inner !== undefined && byName.get(name)?.desc.oneof === oneof)
        return { name, value: inner };
      const members = listed(oneof.fields.map(({ jsonName }) => jsonName));
      throw new ValueError(key, `this is a oneof; set one of its fields instead: ${members}`);
    }
    if (this.#ignoresUnknown) return undefined;
    const similar = nearest(key, byName.keys());
    const hint = similar ? `; the nearest is "${similar}"` : '';
    throw new ValueError(key, `message ${desc.typeName} has no such field${hint}`);
  }

  #field(slot: Slot, given: Value, isText: boolean, depth: number): void {
    const value = isText ? cellOf(slot, given) : given;
    if (slot.shape === 'list') this.#list(slot, bare(value), depth);
    else if (slot.shape === 'map') this.#map(slot, bare(value), depth);
    else if (slot.message) this.#child(slot.message, slot.desc.number, slot.wireType, value, depth);
    else {
      const scalar = scalarOf(slot, value);
      if (slot.hasPresence || !isZero(scalar))
        slot.scalar.write(this.#writer.tag(slot.desc.number, slot.wireType), scalar);
    }
  }

  #child(layout: Layout, number: number, wireType: WireType, value: Value, depth: number): void {
    this.#writer.tag(number, wireType);
    if (wireType === WireType.LengthDelimited) this.#writer.fork();
    this.#message(layout, value, false, depth + 1);
    if (wireType === WireType.LengthDelimited) this.#writer.join();
    else this.#writer.tag(number, WireType.EndGroup);
  }

  #list(slot: Slot, items: Value, depth: number): void {
    if (!isList(items)) throw typeMismatch(items, 'array');
    if (items.length === 0) return;
    const { desc, message, wireType, isPacked } = slot;
    const writer = this.#writer;
    if (isPacked) writer.tag(desc.number, WireType.LengthDelimited).fork();
    for (const [at, item] of items.entries()) {
      try {
        if (message) this.#child(message, desc.number, wireType, item, depth);
        else slot.scalar.write(isPacked ? writer : writer.tag(desc.number, wireType), scalarOf(slot, item));
      } catch (error) {
        throw within(`[${at}]`, error);
      }
    }
    if (isPacked) writer.join();
  }

  #map(slot: Slot, entries: Value, depth: number): void {
    if (!isFields(entries)) throw typeMismatch(entries, 'map');
    const { key: keyCodec = slot.scalar, message, scalar } = slot;
    const writer = this.#writer;
    for (const [name, value] of entries) {
      try {
        writer.tag(slot.desc.number, WireType.LengthDelimited).fork();
        keyCodec.write(writer.tag(1, keyCodec.wireType), keyOf(name, keyCodec));
        if (message) this.#child(message, 2, WireType.LengthDelimited, value, depth);
        else scalar.write(writer.tag(2, scalar.wireType), scalarOf(slot, value));
        writer.join();
      } catch (error) {
        throw within(name, error);
      }
    }
  }
}

const typeMismatch = (value: Value, type: string, detail = ''): ValueError =>
  new ValueError('', `${excerpt(value)} does not fit ${type}${detail && `: ${detail}`}`);

/**
 * Returns true if the input value leaves the field unset. Null means unset, except in fields of type
 * `google.protobuf.Value` or `NullValue`.
 */
function isAbsent({ shape, message, symbols, scalar }: Slot, value: Value, isText: boolean): boolean {
  const isSingle = shape === 'single';
  if (value === null) {
    const typeName = message?.desc.typeName ?? symbols?.typeName;
    return isText || !isSingle || (typeName !== 'google.protobuf.Value' && typeName !== NULL_VALUE);
  }
  if (!isText || value !== '') return false;
  // An empty CSV cell means unset, except for strings, bytes and their wrapper types.
  const { kind } = (message?.slots.length === 1 ? message.type : message ? undefined : scalar.type) ?? {};
  return !isSingle || (kind !== 'string' && kind !== 'bytes');
}

/** Parses a CSV cell for a field. Nested values are written as JSON. */
function cellOf({ shape, message, scalar }: Slot, cell: Value): Value {
  if (typeof cell !== 'string') return cell;
  const type = message?.type ?? scalar.type;
  if (shape === 'single' && type.kind === 'boolean') return conform(cell, type, { isText: true });
  const isNested = shape !== 'single' || ['record', 'map', 'array'].includes(type.kind);
  if (!isNested && type.kind !== 'any' && !(message && type.kind !== 'string' && cell.startsWith('{')))
    return cell;
  try {
    return parseJson(cell);
  } catch {
    if (!isNested) return cell;
    throw typeMismatch(cell, shape === 'single' ? describeType(type) : shape, 'write it as JSON');
  }
}

function scalarOf({ scalar, symbols }: Slot, value: Value): Scalar {
  if (symbols) return numberOf(symbols, bare(value));
  return scalar.holds(value) ? (value as Scalar) : conformed(bare(value), scalar);
}

/**
 * Converts a value to a Protobuf scalar type. As in Protobuf's JSON mapping, numbers may be quoted, and
 * base64 may be URL-safe or unpadded.
 */
function conformed(value: Value, { type }: ScalarCodec): Scalar {
  const standard = type.kind === 'bytes' && typeof value === 'string' ? standardBase64(value) : value;
  const result = conformScalar(standard, type, type.kind !== 'boolean');
  if (result instanceof Mismatch) throw typeMismatch(value, describeType(type), result.detail);
  return result as Scalar;
}

const standardBase64 = (text: string): string =>
  text
    .replaceAll('-', '+')
    .replaceAll('_', '/')
    .padEnd(4 * Math.ceil(text.length / 4), '=');

/**
 * Parses a string as a key of a Protobuf map. Only the canonical spelling is accepted, because otherwise two
 * input keys such as "1" and "01" would become the same integer key.
 */
function keyOf(name: string, { type }: ScalarCodec): Scalar {
  const key = conformScalar(name, type, true);
  if (!(key instanceof Mismatch) && String(key) === name) return key as Scalar;
  throw typeMismatch(
    name,
    `a key of type ${describeType(type)}`,
    key instanceof Mismatch ? key.detail : `write it as ${key}`,
  );
}

function numberOf(symbols: DescEnum, value: Value): number {
  if (value === null && symbols.typeName === NULL_VALUE) return 0;
  const found = symbols.values.find(({ name }) => name === value);
  if (found) return found.number;
  if (isNumeric(value) || (typeof value === 'string' && isNumberText(value))) {
    const number = conformed(value, SCALARS[ScalarType.INT32]) as number;
    // Accept an undeclared number only for an open enum. Readers of a closed enum, as in proto2, would treat
    // it as an unknown field.
    if (symbols.open || symbols.value[number]) return number;
  }
  const names = listed(symbols.values.map(({ name }) => name));
  throw typeMismatch(value, `enum ${symbols.typeName}`, `the symbols are ${names}`);
}

/**
 * Validates the encoded fields in `$unknown` before they are appended to a message, because malformed bytes
 * would make the whole record unreadable.
 */
function unknownFields(value: Value): Uint8Array {
  try {
    const bytes = conformed(value, SCALARS[ScalarType.BYTES]) as Uint8Array;
    const reader = new BinaryReader(bytes);
    while (reader.pos < reader.len) {
      const [number, wireType] = reader.tag();
      reader.skip(wireType, number);
    }
    return bytes;
  } catch (error) {
    throw within(UNKNOWN, error);
  }
}
