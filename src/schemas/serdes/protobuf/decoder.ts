/**
 * Decodes Protobuf into typed values. `fromBinary` of `@bufbuild/protobuf` is not exact enough: it misreads a
 * field with an unexpected wire type, replaces invalid UTF-8 in proto2, and reorders integer map keys.
 */

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { ValueError } from '../../../values/errors.ts';
import { excerpt } from '../../../values/json.ts';
import type { Fields, Scalar, Value } from '../../../values/value.ts';
import {
  ANY_MESSAGE,
  checkNesting,
  isReadAs,
  type Layout,
  type Layouts,
  NULL_VALUE,
  type Slot,
  UNKNOWN,
  within,
} from './layout.ts';

/**
 * The state of a field while its message is decoded: a decoded value or, for a message-typed field, the bytes
 * of each occurrence. Protobuf merges the occurrences of a singular field, which equals concatenating their
 * bytes.
 */
type Pending = Value | Uint8Array[];

/** Decodes one top-level message. */
export class Decoder {
  readonly #layouts: Layouts;
  #valuesLeft: number;

  constructor(layouts: Layouts, valuesMax: number) {
    this.#layouts = layouts;
    this.#valuesLeft = valuesMax;
  }

  /** @throws Error if the bytes are not a message of this type */
  message(layout: Layout, bytes: Uint8Array, depth = 1): Value {
    checkNesting(depth);
    const fields = this.#fields(layout, bytes, depth);
    const { mapping, desc } = layout;
    if (!mapping) return desc.typeName === ANY_MESSAGE ? this.#unpacked(fields, depth) : fields;
    const value = fields.has(UNKNOWN) ? undefined : mapping.toValue(fields);
    if (value !== undefined) return value;
    if (!mapping.isJson) return fields;
    throw new ValueError('', `the ${desc.typeName} ${excerpt(fields)} has no JSON form`);
  }

  /**
   * Decodes the message inside a `google.protobuf.Any`. If its type is unknown, the value remains `{ typeUrl,
   * value }`.
   */
  #unpacked(any: Fields, depth: number): Value {
    const url = any.get('typeUrl') as string;
    const bytes = any.get('value') as Uint8Array;
    if (any.has(UNKNOWN)) return any;
    if (url === '' && bytes.length === 0) return new Map();
    const layout = this.#layouts.ofUrl(url);
    if (!layout) return any;
    const value = this.message(layout, bytes, depth + 1);
    const unpacked = new Map<string, Value>([['@type', url]]);
    return layout.type.kind === 'record'
      ? new Map([...unpacked, ...(value as Fields)])
      : unpacked.set('value', value);
  }

  #count(values: number): void {
    this.#valuesLeft -= values;
    if (this.#valuesLeft < 0) throw new RangeError('the message has too many values');
  }

  #fields(layout: Layout, bytes: Uint8Array, depth: number): Fields {
    // An empty message has no bytes, but a zero value for each field.
    this.#count(layout.slots.length);
    const reader = new BinaryReader(bytes);
    const found = new Array<Pending | undefined>(layout.slots.length);
    const unknown: Uint8Array[] = [];
    while (reader.pos < reader.len) {
      this.#count(1);
      const start = reader.pos;
      const [number, wireType] = reader.tag();
      const slot = layout.byNumber.get(number);
      if (slot && isReadAs(slot, wireType)) {
        try {
          if (slot.desc.oneof) clearOthers(layout, slot, found);
          found[slot.index] = this.#occurrence(slot, wireType, reader, bytes, found[slot.index], depth);
        } catch (error) {
          throw within(slot.name, error);
        }
      } else {
        reader.skip(wireType, number);
        unknown.push(bytes.subarray(start, reader.pos));
      }
    }
    const fields = new Map<string, Value>();
    for (const slot of layout.slots) {
      const value = this.#completed(slot, found[slot.index], depth);
      if (value !== undefined) fields.set(slot.name, value);
    }
    return unknown.length === 0 ? fields : fields.set(UNKNOWN, concatenated(unknown));
  }

  #occurrence(
    slot: Slot,
    wireType: WireType,
    reader: BinaryReader,
    bytes: Uint8Array,
    before: Pending | undefined,
    depth: number,
  ): Pending {
    if (slot.shape === 'map')
      return this.#entry(slot, reader.bytes(), (before ?? new Map()) as Map<string, Value>, depth);
    if (slot.shape === 'single' && !slot.message) return named(slot, slot.scalar.read(reader));
    const items = (before ?? []) as Value[];
    if (slot.message) {
      items.push(wireType === WireType.StartGroup ? groupIn(reader, bytes, slot) : reader.bytes());
    } else if (wireType === slot.wireType) {
      items.push(named(slot, slot.scalar.read(reader)));
    } else {
      const packed = new BinaryReader(reader.bytes());
      while (packed.pos < packed.len) {
        this.#count(1);
        items.push(named(slot, slot.scalar.read(packed)));
      }
    }
    return items;
  }

  #completed(slot: Slot, pending: Pending | undefined, depth: number): Value | undefined {
    const { message, shape } = slot;
    if (pending === undefined) {
      if (slot.hasPresence || slot.desc.kind === 'extension') return undefined;
      return shape === 'list' ? [] : shape === 'map' ? new Map() : named(slot, slot.scalar.zero);
    }
    if (!message || shape === 'map') return pending;
    const parts = pending as Uint8Array[];
    if (shape === 'single') return this.#child(message, merged(parts), depth, slot.name);
    return parts.map((part, at) => this.#child(message, part, depth, slot.name, at));
  }

  #child(layout: Layout, bytes: Uint8Array, depth: number, name: string, at?: number): Value {
    try {
      return this.message(layout, bytes, depth + 1);
    } catch (error) {
      throw within(at === undefined ? name : `${name}[${at}]`, error);
    }
  }

  #entry(slot: Slot, bytes: Uint8Array, entries: Map<string, Value>, depth: number): Fields {
    const { key: keyCodec = slot.scalar, message, scalar } = slot;
    const reader = new BinaryReader(bytes);
    const parts: Uint8Array[] = [];
    let [key, value] = [keyCodec.zero, scalar.zero];
    while (reader.pos < reader.len) {
      this.#count(1);
      const [number, wireType] = reader.tag();
      if (number === 1 && wireType === keyCodec.wireType) key = keyCodec.read(reader);
      else if (number === 2 && message && wireType === WireType.LengthDelimited) parts.push(reader.bytes());
      else if (number === 2 && !message && wireType === scalar.wireType) value = scalar.read(reader);
      else throw new ValueError('', `field ${number} of a map entry does not match the schema`);
    }
    const name = String(key);
    return entries.set(name, message ? this.#child(message, merged(parts), depth, name) : named(slot, value));
  }
}

const merged = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.length === 1 ? (parts[0] as Uint8Array) : concatenated(parts);

const concatenated = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.reduce((writer, part) => writer.raw(part), new BinaryWriter()).finish();

/** Clears the other members of a field's oneof, because the last member on the wire wins. */
function clearOthers({ byNumber }: Layout, { desc }: Slot, found: (Pending | undefined)[]): void {
  for (const other of desc.oneof?.fields ?? [])
    if (other !== desc) found[(byNumber.get(other.number) as Slot).index] = undefined;
}

/** Converts an enum number to its symbol. An unknown number is returned unchanged. */
function named({ symbols }: Slot, value: Scalar): Scalar {
  if (!symbols) return value;
  if (value === 0 && symbols.typeName === NULL_VALUE) return null;
  return symbols.value[value as number]?.name ?? value;
}

/** Reads a proto2 group and returns its encoded fields, without the end tag. */
function groupIn(reader: BinaryReader, bytes: Uint8Array, { desc }: Slot): Uint8Array {
  for (const start = reader.pos; ;) {
    const end = reader.pos;
    const [number, wireType] = reader.tag();
    if (wireType === WireType.EndGroup && number === desc.number) return bytes.subarray(start, end);
    reader.skip(wireType, number);
  }
}
