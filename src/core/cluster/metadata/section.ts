/**
 * A section is one part of the metadata, such as the brokers or the groups. Its file in `sections/` declares
 * its record types, how they change its state, and how that state is written to a snapshot. State types are
 * inferred from the record fields, so a new field is declared only once.
 */

import type { Infer, Schema } from '../../protocol/schema.ts';

/** Declares a metadata record type. New fields must be added at the end and marked with `sinceProtocol`. */
interface RecordDeclaration {
  /** The type's id in the encoded record. Ids are never reused. */
  readonly id: number;
  /** The feature level that the cluster must reach before this record type may be written. */
  readonly since?: number;
  readonly fields: Schema<object>;
}

/** The declarations of metadata record types, keyed by type name. */
export type RecordDeclarations = Readonly<Record<string, RecordDeclaration>>;

/** The read-only fields of one record type. */
export type FieldsOf<R extends RecordDeclarations, K extends keyof R> = DeepReadonly<Infer<R[K]['fields']>>;

type DeepReadonly<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? readonly DeepReadonly<Element>[]
    : T extends object
      ? { readonly [K in keyof T]: DeepReadonly<T[K]> }
      : T;

/** The union of the record types declared in `R`. */
export type RecordIn<R extends RecordDeclarations> = {
  [K in keyof R]: { readonly type: K } & FieldsOf<R, K>;
}[keyof R];

/**
 * Applies a metadata record to one part of the metadata and returns the properties that changed. Throws if
 * the record conflicts with the state. The function may copy the whole record into the state, so a record
 * must have no properties beyond those in its schema.
 */
type Apply<State, Record> = (state: State, record: Record, entry: Entry) => Partial<State>;

export interface Section<
  State,
  Own extends RecordDeclarations,
  Others extends RecordDeclarations,
  OtherState = unknown,
> {
  /**
   * The state of this part of the metadata in an empty cluster. Each property becomes a property of
   * `MetadataImage`.
   */
  readonly empty: State;
  readonly records: Own;
  /**
   * Record types that are declared elsewhere but also change this part of the metadata. For example,
   * RemoveTopic also removes the committed offsets of groups.
   */
  readonly otherRecords?: Others;
  /**
   * The empty state of the other sections that `apply` uses, which only provides its type. The sections apply a record
   * in the order of the format's `sections`.
   */
  readonly otherState?: OtherState;
  readonly apply: {
    readonly [K in keyof (Own & Others)]: Apply<
      State & NoInfer<OtherState>,
      { readonly type: K } & FieldsOf<Own & Others, K>
    >;
  };
  /**
   * Returns the records that rebuild this state from a snapshot, in a deterministic order. Extra properties
   * on them are harmless, because only the fields in each record's schema are encoded.
   */
  readonly recordsOf: (state: State) => Iterable<RecordIn<Own>>;
}

/**
 * Declares one part of the cluster metadata, such as the topics. The function returns its argument, and
 * exists only so that TypeScript infers the state and record types.
 */
export function section<
  State extends object,
  Own extends RecordDeclarations,
  Others extends RecordDeclarations = Record<never, never>,
  OtherState = unknown,
>(declared: Section<State, Own, Others, OtherState>): Section<State, Own, Others, OtherState> {
  return declared;
}

/** The log entry that is being applied. */
export class Entry {
  readonly index: number;
  readonly #ownArrays = new Set<readonly unknown[]>();

  constructor(index: number) {
    this.index = index;
  }

  /**
   * Returns a copy of an array that may be modified without affecting earlier metadata images. A copy made
   * for this log entry is returned as it is, so that many records changing the same array cause only one
   * copy.
   */
  own<T>(array: readonly T[]): T[] {
    if (this.#ownArrays.has(array)) return array as T[];
    const copy = array.slice();
    this.#ownArrays.add(copy);
    return copy;
  }
}

/**
 * Builds the error for a metadata record that cannot be applied, such as a change to a topic that does not
 * exist. It means that this node's metadata has diverged from the log.
 */
export function recordConflict(record: object, found: unknown): Error {
  return new Error(
    `a metadata record does not fit the image: ${JSON.stringify(record)}, found ${JSON.stringify(found)}`,
  );
}
