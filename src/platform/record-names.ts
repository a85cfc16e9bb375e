/**
 * The name of the schema type that an object was decoded as, or is to be written as.
 *
 * The name is a private field of the object, so no program sees another property. A WeakMap would make decoding a
 * small record several times as expensive.
 */

/** A constructor that returns its argument makes a subclass add its private fields to that object. */
class Existing {
  constructor(value: object) {
    // biome-ignore lint/correctness/noConstructorReturn: this is the purpose of the class
    return value;
  }
}

/** A record name, or the name of a union branch. */
type Mark = string | { readonly branch: string };

class Marked extends Existing {
  #mark: Mark;

  /** Throws if the object already has a mark. */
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

/** Marks a decoded object with its type, which is one of several in a union. */
export function rememberBranch<T>(value: T, branch: string): T {
  if (isObject(value)) Marked.set(value, { branch });
  return value;
}

/** Marks an object that was just decoded, and has no mark yet, with its type. */
export const rememberRecordName = <T>(value: T, name: string): T =>
  isObject(value) ? (new Marked(value, name) as T) : value;

export function copyTypeName(original: object, copy: object): void {
  const mark = Marked.of(original);
  if (mark) Marked.set(copy, mark);
}

/**
 * Returns the full name of the union branch that a decoded object was written as. It is defined only for
 * unions with several record or map types. Serializing the same object again keeps that branch.
 */
export function avroBranch(value: object): string | undefined {
  const mark = Marked.of(value);
  return typeof mark === 'object' ? mark.branch : undefined;
}

/**
 * Returns the type of a key or value that a schema serde has decoded, or that `withRecordName` has marked: the full name
 * of an Avro record or a Protobuf message, or the `title` of a JSON Schema. A copy such as `{ ...value }` has no name,
 * except in Protobuf, where `$typeName` holds it.
 */
export function recordName(value: unknown): string | undefined {
  const mark = Marked.of(value);
  if (mark) return typeof mark === 'object' ? mark.branch : mark;
  const name = isObject(value) ? (value as { readonly $typeName?: unknown }).$typeName : undefined;
  return typeof name === 'string' ? name : undefined;
}

/**
 * Marks an object with the type to write it as, and returns the same object. It selects among the `schemas` or
 * `messages` of a serde, and among the branches of an Avro union: `withRecordName('shop.Refunded', { ...refund, cents })`.
 *
 * @throws TypeError if the value is not an object
 */
export function withRecordName<T extends object>(name: string, value: T): T {
  if (typeof name !== 'string' || !isObject(value))
    throw new TypeError('withRecordName expects the name of a type, and then an object');
  return rememberBranch(value, name);
}
