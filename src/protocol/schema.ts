/**
 * The schema language of the message catalogue. A message is declared once (in `messages/`), as data; its
 * TypeScript type is inferred from it, and both its encodings are compiled from it: msgpack for WebSockets
 * (`codec.ts`) and Kafka's own (`kafka-codec.ts`).
 *
 * Values: every integer is a JS number (offsets, epochs and timestamps stay within 2^53), a uuid is its
 * 22-character base64url string, `bytes` is a small Uint8Array inside the head, and `records` are raw record
 * batches, as a list of byte runs of whole batches: never wrapped, copied or decoded on the way.
 */

/** Carries the inferred type of a schema; it has no value at run time. */
declare const inferred: unique symbol;

export type Shape =
  | { readonly kind: 'bool' | 'int8' | 'int16' | 'uint16' | 'int32' | 'int64' | 'float64' | 'uuid' }
  | { readonly kind: 'records' }
  | { readonly kind: 'string' | 'bytes'; readonly bytesMax: number }
  | { readonly kind: 'array'; readonly element: Schema<unknown>; readonly lengthMax: number }
  | {
      readonly kind: 'struct';
      readonly fields: readonly (readonly [name: string, field: Schema<unknown>])[];
    };

/** The properties that a value has as a field. */
export interface Marks {
  /** The versions of the API, in Kafka's encoding, that have the field. */
  readonly since: number;
  readonly until: number;
  /** The first version of the catalogue with the field: in msgpack, older peers are not sent it. */
  readonly catalogue: number;
  /** A peer that lacks the field can do without its value. */
  readonly ignorable: boolean;
  /** The tag, if this is a tagged field (KIP-482). */
  readonly tag?: number;
  readonly nullable?: Nullability;
  /**
   * The value that the field takes if a message lacks it. Without this, it is 0, false, '' or [], or null if
   * the field may be null.
   */
  readonly default?: number | string | boolean;
  /** The writer may leave the field out. */
  readonly optional: boolean;
  /** In msgpack, a struct of one field is written as that field alone. */
  readonly bare: boolean;
}

interface Nullability {
  /** The first version with a null. Before it, null is written as the empty value. */
  readonly since?: number;
  /** Before that version, the empty value is read as null. */
  readonly emptyBefore?: boolean;
}

const PLAIN: Marks = {
  since: 0,
  until: Number.POSITIVE_INFINITY,
  catalogue: 0,
  ignorable: false,
  optional: false,
  bare: false,
};

/** A shape with its marks. Each method returns a schema with one more mark. */
export class Schema<T, Optional extends boolean = boolean> {
  declare readonly [inferred]: { readonly type: T; readonly optional: Optional };
  readonly shape: Shape;
  readonly marks: Marks;

  constructor(shape: Shape, marks: Marks) {
    this.shape = shape;
    this.marks = marks;
  }

  /** The field came with this version. */
  since(version: number): Schema<T, Optional> {
    return this.#with({ since: version });
  }

  /** This is the last version with the field. */
  until(version: number): Schema<T, Optional> {
    return this.#with({ until: version });
  }

  /** A tagged field costs nothing while it has its default, and a reader that does not know it skips it. */
  tagged(tag: number): Schema<T, Optional> {
    return this.#with({ tag });
  }

  /** Marks a field of ours, which Kafka lacks. It stands behind those of Kafka. */
  notInKafka(): Schema<T, Optional> {
    return this.#with({ until: -1 });
  }

  nullable(nullable: Nullability = {}): Schema<T | null, Optional> {
    return this.#with({ nullable });
  }

  /** Sets the value that the field takes if a message lacks it, if the natural default would be wrong. */
  default(value: T & (number | string | boolean)): Schema<T, Optional> {
    return this.#with({ default: value });
  }

  /**
   * The field came with this version of the catalogue. In msgpack it stands behind the older fields, wherever
   * it is declared, and an older peer is not sent it. A value other than the default is then refused, unless
   * the field is `ignorable`, which means that a peer can do without it.
   */
  sinceProtocol(catalogue: number, { ignorable = false } = {}): Schema<T, Optional> {
    return this.#with({ catalogue, ignorable });
  }

  /** The writer may leave the field out; a reader then gets its default (see `Complete`). */
  optional(): Schema<T, true> {
    return this.#with({ optional: true });
  }

  /**
   * Kafka wraps the only field in a struct, which msgpack does without. For APIs that WebSockets carried
   * before they got Kafka's encoding.
   */
  bare(): Schema<T, Optional> {
    return this.#with({ bare: true });
  }

  #with<U, O extends boolean>(marks: Partial<Marks>): Schema<U, O> {
    return new Schema(this.shape, { ...this.marks, ...marks });
  }
}

/** A schema as the functions below make it. */
type Required<T> = Schema<T, false>;

/** The TypeScript type that a schema describes, as a writer gives it. */
export type Infer<S> = S extends { readonly [inferred]: { readonly type: infer T } } ? T : never;

type Fields = Readonly<Record<string, Schema<unknown>>>;
type OptionalKeys<F extends Fields> = {
  [K in keyof F]: F[K] extends { readonly [inferred]: { readonly optional: true } } ? K : never;
}[keyof F];
type InferStruct<F extends Fields> = Flat<
  { -readonly [K in Exclude<keyof F, OptionalKeys<F>>]: Infer<F[K]> } & {
    -readonly [K in OptionalKeys<F>]?: Infer<F[K]>;
  }
>;
type Flat<T> = { [K in keyof T]: T[K] };

/** A message as a reader gets it: what the writer left out has its default. */
export type Complete<T> = T extends Uint8Array
  ? T
  : T extends object
    ? { [K in keyof T]-?: Complete<T[K]> }
    : T;

/** Kafka's own limit: the length of a string was two signed bytes. */
const STRING_BYTES_MAX = 0x7fff;
const BYTES_MAX = 8 * 1024 * 1024;
export const ARRAY_LENGTH_MAX = 100_000;

const plain = <T>(shape: Shape): Required<T> => new Schema(shape, PLAIN);

export const bool = () => plain<boolean>({ kind: 'bool' });
export const int8 = () => plain<number>({ kind: 'int8' });
export const int16 = () => plain<number>({ kind: 'int16' });
export const uint16 = () => plain<number>({ kind: 'uint16' });
export const int32 = () => plain<number>({ kind: 'int32' });
/**
 * A safe integer. In msgpack, a value beyond 2^53 is refused; from a Kafka client, it counts as the nearest
 * safe integer.
 */
export const int64 = () => plain<number>({ kind: 'int64' });
export const float64 = () => plain<number>({ kind: 'float64' });
export const uuid = () => plain<string>({ kind: 'uuid' });
export const string = (bytesMax = STRING_BYTES_MAX) => plain<string>({ kind: 'string', bytesMax });
export const bytes = (bytesMax = BYTES_MAX) => plain<Uint8Array>({ kind: 'bytes', bytesMax });
export const records = () => plain<readonly Uint8Array[]>({ kind: 'records' });
export const array = <T>(element: Schema<T>, lengthMax = ARRAY_LENGTH_MAX) =>
  plain<T[]>({ kind: 'array', element, lengthMax });
/**
 * Fields are positional in msgpack. Once released, they are never removed or reordered, and a new one says
 * with which version of the catalogue it came.
 */
export const struct = <F extends Fields>(fields: F) =>
  plain<InferStruct<F>>({ kind: 'struct', fields: Object.entries(fields) });
