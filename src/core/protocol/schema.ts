/**
 * The schema language for protocol messages. Each message is declared once in `messages/`. Its TypeScript
 * type is inferred from the declaration, and both encodings are compiled from it: msgpack (`encoding/codec.ts`) and
 * Kafka's (`encoding/kafka-codec.ts`).
 *
 * Integers are JavaScript numbers, since offsets, epochs and timestamps stay below 2^53. A `uuid` is a
 * 22-character base64url string, and `bytes` is a small inline Uint8Array. `records` is a list of runs, each
 * a byte array of whole record batches, which the codecs neither copy nor decode.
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

/** Field attributes, which the methods of `Schema` set. */
export interface Marks {
  /** The range of Kafka API versions that include the field. */
  readonly since: number;
  readonly until: number;
  /** The protocol version that added the field. The msgpack encoding omits it for older peers. */
  readonly sinceProtocol: number;
  /** Whether the value may be silently dropped for an older peer. */
  readonly ignorable: boolean;
  /** The tag, if this is a tagged field (KIP-482). */
  readonly tag?: number;
  readonly nullable?: Nullability;
  /**
   * The value used when a message lacks the field. If unset, it is null for a nullable field and otherwise 0,
   * false, '' or [].
   */
  readonly default?: number | string | boolean;
  /** True if the sender may omit the field. */
  readonly optional: boolean;
  /** True if msgpack encodes this single-field struct as just that field. */
  readonly bare: boolean;
}

interface Nullability {
  /** The first version that allows null. Earlier versions write null as the empty value. */
  readonly since?: number;
  /** Whether versions before `since` read the empty value as null. */
  readonly emptyBefore?: boolean;
}

const PLAIN: Marks = {
  since: 0,
  until: Number.POSITIVE_INFINITY,
  sinceProtocol: 0,
  ignorable: false,
  optional: false,
  bare: false,
};

/** An immutable field type with attributes. Each method returns a copy with one more attribute. */
export class Schema<T, Optional extends boolean = boolean> {
  declare readonly [inferred]: { readonly type: T; readonly optional: Optional };
  readonly shape: Shape;
  readonly marks: Marks;

  constructor(shape: Shape, marks: Marks) {
    this.shape = shape;
    this.marks = marks;
  }

  /** Sets the first Kafka API version that has the field. */
  since(version: number): Schema<T, Optional> {
    return this.#with({ since: version });
  }

  /** Sets the last Kafka API version that has the field. */
  until(version: number): Schema<T, Optional> {
    return this.#with({ until: version });
  }

  /**
   * Makes this a tagged field, which is omitted when it has its default and skipped by readers that do not
   * know it.
   */
  tagged(tag: number): Schema<T, Optional> {
    return this.#with({ tag });
  }

  /** Marks an Odradek extension, which Kafka's encoding omits. Declare such fields after Kafka's. */
  notInKafka(): Schema<T, Optional> {
    return this.#with({ until: -1 });
  }

  nullable(nullable: Nullability = {}): Schema<T | null, Optional> {
    return this.#with({ nullable });
  }

  /** Overrides the value used when a message lacks the field. */
  default(value: T & (number | string | boolean)): Schema<T, Optional> {
    return this.#with({ default: value });
  }

  /**
   * Sets the protocol version that added the field. In msgpack the field follows all older fields and is
   * omitted for older peers. Encoding a non-default value for such a peer fails unless the field is
   * `ignorable`.
   */
  sinceProtocol(version: number, { ignorable = false } = {}): Schema<T, Optional> {
    return this.#with({ sinceProtocol: version, ignorable });
  }

  /** The writer may leave the field out; a reader then gets its default (see `Complete`). */
  optional(): Schema<T, true> {
    return this.#with({ optional: true });
  }

  /**
   * Encodes a single-field struct as just that field in msgpack. This keeps the wire format of APIs whose
   * msgpack encoding was released without Kafka's wrapper struct.
   */
  bare(): Schema<T, Optional> {
    return this.#with({ bare: true });
  }

  #with<U, O extends boolean>(marks: Partial<Marks>): Schema<U, O> {
    return new Schema(this.shape, { ...this.marks, ...marks });
  }
}

/** A schema whose field is not optional. */
type Required<T> = Schema<T, false>;

/** The TypeScript type of the values that a schema encodes. */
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

/** The type of a decoded message, in which optional fields are filled with their defaults. */
export type Complete<T> = T extends Uint8Array
  ? T
  : T extends object
    ? { [K in keyof T]-?: Complete<T[K]> }
    : T;

/** Kafka's limit, which comes from the int16 length prefix of strings. */
const STRING_BYTES_MAX = 0x7fff;
const BYTES_MAX = 8 * 1024 * 1024;
export const ARRAY_LENGTH_MAX = 100_000;

const plain = <T>(shape: Shape): Required<T> => new Schema(shape, PLAIN);

export const bool = () => plain<boolean>({ kind: 'bool' });
export const int8 = () => plain<number>({ kind: 'int8' });
export const int16 = () => plain<number>({ kind: 'int16' });
export const uint16 = () => plain<number>({ kind: 'uint16' });
export const int32 = () => plain<number>({ kind: 'int32' });
/** A safe integer. The msgpack codec rejects values beyond 2^53, and the Kafka decoder clamps them. */
export const int64 = () => plain<number>({ kind: 'int64' });
/** A double. Negative zero decodes as zero in both encodings, since msgpackr writes it as an integer. */
export const float64 = () => plain<number>({ kind: 'float64' });
export const uuid = () => plain<string>({ kind: 'uuid' });
export const string = (bytesMax = STRING_BYTES_MAX) => plain<string>({ kind: 'string', bytesMax });
export const bytes = (bytesMax = BYTES_MAX) => plain<Uint8Array>({ kind: 'bytes', bytesMax });
export const records = () => plain<readonly Uint8Array[]>({ kind: 'records' });
export const array = <T>(element: Schema<T>, lengthMax = ARRAY_LENGTH_MAX) =>
  plain<T[]>({ kind: 'array', element, lengthMax });
/**
 * Declares a struct. Its fields are positional in msgpack, so never remove or reorder released fields, and
 * mark new fields with `sinceProtocol`.
 */
export const struct = <F extends Fields>(fields: F) =>
  plain<InferStruct<F>>({ kind: 'struct', fields: Object.entries(fields) });
