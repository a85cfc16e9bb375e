/** Per-message field tables for the decoder and encoder, computed once from each descriptor. */

import {
  type DescEnum,
  type DescExtension,
  type DescField,
  type DescMessage,
  type Registry,
  ScalarType,
} from '@bufbuild/protobuf';
import { WireType } from '@bufbuild/protobuf/wire';
import { FeatureSet_FieldPresence } from '@bufbuild/protobuf/wkt';
import { ValueError } from '../../../values/errors.ts';
import { ANY, type Field, nullable, type Type } from '../../../values/type.ts';
import { builtInFile, builtInFiles } from '../../registry/formats/protobuf/built-in.ts';
import { linked } from './link.ts';
import { SCALARS, type ScalarCodec } from './scalars.ts';
import { type Mapping, mappingOf } from './well-known.ts';

/**
 * The key under which a decoded message keeps the raw bytes of fields that the schema does not declare. No
 * Protobuf field can have this name.
 */
export const UNKNOWN = '$unknown';
export const ANY_MESSAGE = 'google.protobuf.Any';
export const NULL_VALUE = 'google.protobuf.NullValue';
/** The maximum nesting depth of messages, which is the same as in the official Protobuf parsers. */
const NESTING_MAX = 100;

export function checkNesting(depth: number): void {
  if (depth > NESTING_MAX) throw new ValueError('', `messages are nested deeper than ${NESTING_MAX} levels`);
}

export interface Layout {
  readonly desc: DescMessage;
  readonly type: Type;
  /**
   * The converter for a well-known type that is represented as a single value, such as `Timestamp`. It is
   * undefined for other messages.
   */
  readonly mapping: Mapping | undefined;
  /** The fields in declaration order, followed by the extensions. */
  readonly slots: readonly Slot[];
  /**
   * The message's fields, keyed by field number. They iterate in ascending order, which is the order in which
   * they are encoded.
   */
  readonly byNumber: ReadonlyMap<number, Slot>;
  /** The message's fields, keyed both by JSON name and by their name in the .proto file. */
  readonly byName: ReadonlyMap<string, Slot>;
  /**
   * The message's fields, keyed by every accepted name. If names collide, the camelCase property names of
   * `@bufbuild/protobuf` take precedence.
   */
  readonly byProperty: ReadonlyMap<string, Slot>;
}

/**
 * Describes one field or extension of a Protobuf message. For a list or map, `scalar`, `symbols` and
 * `message` describe the list items or the map values.
 */
export interface Slot {
  readonly desc: DescField | DescExtension;
  /** The index of this field in its message's field list, `Layout.slots`. */
  readonly index: number;
  /** The field's key in decoded values. */
  readonly name: string;
  readonly shape: 'single' | 'list' | 'map';
  /** True if an unset field can be distinguished from its zero value. */
  readonly hasPresence: boolean;
  readonly isRequired: boolean;
  readonly isPacked: boolean;
  /** The wire type of one value, list item or map entry. */
  readonly wireType: WireType;
  /**
   * The codec for the field's scalar type. Enum fields use the int32 codec, and message fields do not use it.
   */
  readonly scalar: ScalarCodec;
  readonly symbols: DescEnum | undefined;
  readonly message: Layout | undefined;
  readonly key: ScalarCodec | undefined;
}

/**
 * True if the field accepts this wire type; otherwise the data counts as an unknown field. Numeric lists are
 * accepted both packed and unpacked.
 */
export const isReadAs = (slot: Slot, wireType: WireType): boolean =>
  wireType === slot.wireType ||
  (slot.shape === 'list' && !slot.message && wireType === WireType.LengthDelimited);

/** Prepends a field name or `[index]` to the path of an error. */
export function within(step: string, error: unknown): ValueError {
  if (!(error instanceof ValueError))
    return new ValueError(step, error instanceof Error ? error.message : String(error), { cause: error });
  const separator = error.path === '' || /^\[\d/.test(error.path) ? '' : '.';
  return new ValueError(`${step}${separator}${error.path}`, error.reason);
}

let builtIn: Registry | undefined;

export class Layouts {
  readonly #registry: Registry;
  readonly #extensions = new Map<DescMessage, DescExtension[]>();
  readonly #layouts = new Map<DescMessage, Layout>();

  constructor(registry: Registry) {
    this.#registry = registry;
    for (const each of registry) {
      if (each.kind !== 'extension') continue;
      const others = this.#extensions.get(each.extendee);
      if (others) others.push(each);
      else this.#extensions.set(each.extendee, [each]);
    }
  }

  /** The message that the type URL of an `Any` names, if the schema or a built-in file defines it. */
  ofUrl(url: string): Layout | undefined {
    const name = url.slice(url.lastIndexOf('/') + 1);
    builtIn ??= linked(builtInFiles().values(), builtInFile);
    const desc = this.#registry.getMessage(name) ?? builtIn.getMessage(name);
    return desc && this.of(desc);
  }

  of(desc: DescMessage): Layout {
    const known = this.#layouts.get(desc);
    if (known) return known;
    const mapping = mappingOf(desc);
    const fields: Field[] = [];
    const record: Type = { kind: 'record', name: desc.typeName, fields, isSparse: true };
    const type = mapping?.type ?? (desc.typeName === ANY_MESSAGE ? ANY : record);
    const slots: Slot[] = [];
    const byNumber = new Map<number, Slot>();
    const byName = new Map<string, Slot>();
    const byProperty = new Map<string, Slot>();
    const layout = { desc, type, mapping, slots, byNumber, byName, byProperty };
    // A message may be recursive, so cache its layout before adding its fields.
    this.#layouts.set(desc, layout);
    for (const field of [...desc.fields, ...(this.#extensions.get(desc) ?? [])]) {
      const slot = this.#slot(field, slots.length, nameOf(field));
      slots.push(slot);
      fields.push({
        name: slot.name,
        aliases: field.kind === 'field' ? [field.name] : [],
        type: typeOf(slot),
        ...(field.oneof && { oneof: field.oneof.localName }),
      });
    }
    for (const slot of slots.toSorted((a, b) => a.desc.number - b.desc.number))
      byNumber.set(slot.desc.number, slot);
    for (const slot of slots) if (slot.desc.kind === 'field') byName.set(slot.desc.localName, slot);
    for (const slot of slots) if (slot.desc.kind === 'field') byName.set(slot.desc.name, slot);
    for (const slot of slots) byName.set(slot.name, slot);
    for (const [name, slot] of byName) byProperty.set(name, slot);
    for (const slot of slots) if (slot.desc.kind === 'field') byProperty.set(slot.desc.localName, slot);
    return layout;
  }

  #slot(desc: DescField | DescExtension, index: number, name: string): Slot {
    const { fieldKind } = desc;
    const shape = fieldKind === 'list' || fieldKind === 'map' ? fieldKind : 'single';
    const scalar = SCALARS[desc.scalar ?? ScalarType.INT32];
    const isGroup =
      (fieldKind === 'message' || fieldKind === 'list') && desc.message && desc.delimitedEncoding;
    const isDelimited = shape === 'map' || desc.message !== undefined;
    return {
      desc,
      index,
      name,
      shape,
      hasPresence: shape === 'single' && desc.presence !== FeatureSet_FieldPresence.IMPLICIT,
      isRequired: desc.presence === FeatureSet_FieldPresence.LEGACY_REQUIRED,
      isPacked: fieldKind === 'list' && desc.packed,
      wireType: isGroup ? WireType.StartGroup : isDelimited ? WireType.LengthDelimited : scalar.wireType,
      scalar,
      symbols: desc.enum,
      message: desc.message && this.of(desc.message),
      key: fieldKind === 'map' ? SCALARS[desc.mapKey] : undefined,
    };
  }
}

/**
 * Returns the key of a field in decoded values, normally its JSON name. In proto2, fields such as `user_id`
 * and `userId` can share a JSON name, and then use their .proto names instead.
 */
function nameOf(field: DescField | DescExtension): string {
  if (field.kind === 'extension' || field.name === field.jsonName) return field.jsonName;
  const isShared = field.parent.fields.some((other) => other !== field && other.jsonName === field.jsonName);
  return isShared ? field.name : field.jsonName;
}

function typeOf({ shape, hasPresence, isRequired, scalar, symbols, message }: Slot): Type {
  const item = message?.type ?? (symbols ? enumType(symbols) : scalar.type);
  if (shape === 'list') return { kind: 'array', items: item };
  if (shape === 'map') return { kind: 'map', values: item };
  return hasPresence && !isRequired ? nullable(item) : item;
}

const enumType = ({ typeName, values }: DescEnum): Type =>
  typeName === NULL_VALUE
    ? { kind: 'null' }
    : { kind: 'enum', symbols: values.map(({ name }) => name), numbers: values.map(({ number }) => number) };
