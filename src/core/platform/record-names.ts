/**
 * The name of the schema type that an object was decoded as, or is to be written as.
 *
 * The name is a private field of the object, so no program sees another property. A WeakMap would make decoding a
 * small record several times as expensive.
 */

import { isPlainObject } from './plain-object.ts';

export interface Mark {
  readonly name: string;
  /** True for a record or map that was decoded as, or chosen from, one of several types. */
  readonly isBranch: boolean;
  /** True if the application has set the name. */
  readonly isChosen?: boolean;
  /** The number of fields of a decoded Avro record. If that changes, the application may mean another type. */
  readonly fieldCount?: number | undefined;
}

/** A constructor that returns its argument makes a subclass add its private fields to that object. */
class Existing {
  constructor(value: object) {
    // biome-ignore lint/correctness/noConstructorReturn: this is the purpose of the class
    return value;
  }
}

class Marked extends Existing {
  #mark: Mark;

  constructor(value: object, mark: Mark) {
    super(value);
    this.#mark = mark;
  }

  static set(value: object, mark: Mark): void {
    if (#mark in value) value.#mark = mark;
    else new Marked(value, mark);
  }

  static of(value: unknown): Mark | undefined {
    return isObject(value) && #mark in value ? value.#mark : undefined;
  }
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

export const markOf: (value: unknown) => Mark | undefined = Marked.of;

/** Marks a value if it is an object, and returns it. */
export function setMark<T>(value: T, mark: Mark): T {
  if (isObject(value)) Marked.set(value, mark);
  return value;
}

/** Marks a value with its type, which is one of several. A `Date` or bytes have a name, but no `avroBranch`. */
export const rememberBranch = <T>(value: T, name: string): T =>
  setMark(value, { name, isBranch: isPlainObject(value) || Array.isArray(value) });

/**
 * Returns the full name of the union branch that a decoded object was written as. It is defined only for
 * unions with several record or map types. Serializing the same object again keeps that branch.
 */
export function avroBranch(value: object): string | undefined {
  const mark = markOf(value);
  return mark?.isBranch ? mark.name : undefined;
}

/**
 * Returns the type of a key or value that a schema serde has decoded, or that `withRecordName` has marked: the full name
 * of an Avro record or a Protobuf message, or the `title` of a JSON Schema. A copy such as `{ ...value }` has no name,
 * except in Protobuf, where `$typeName` holds it.
 */
export function recordName(value: unknown): string | undefined {
  const name = markOf(value)?.name ?? (value as { readonly $typeName?: unknown } | null)?.$typeName;
  return typeof name === 'string' ? name : undefined;
}

/**
 * Returns an object that is marked with the type to write it as: a shallow copy of a plain object, or else the
 * object itself. The mark selects among the `schemas` or
 * `messages` of a serde, and among the branches of an Avro union: `withRecordName('shop.Refunded', { ...refund, cents })`.
 *
 * @throws TypeError if the value is not an object
 */
export function withRecordName<T extends object>(name: string, value: T): T {
  if (typeof name !== 'string' || !isObject(value))
    throw new TypeError('withRecordName expects the name of a type, and then an object');
  const isPlain = isPlainObject(value);
  const marked = isPlain
    ? Object.create(Object.getPrototypeOf(value), Object.getOwnPropertyDescriptors(value))
    : value;
  return setMark(marked, { name, isBranch: isPlain, isChosen: true });
}
