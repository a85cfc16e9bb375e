/**
 * A section is one part of the metadata, such as the brokers or the groups. Its file in `sections/` says all
 * about it: its types of records, the state that they make, and the records that make this state anew. Types
 * of state are inferred from the fields of the records, so that a new field is declared once.
 */

import type { Infer, Schema } from '../protocol/schema.ts';

/** One type of record. Fields are only appended, each with the `sinceProtocol` that it came with. */
interface RecordDeclaration {
  /** The number on the wire, which is never used for another type. */
  readonly id: number;
  /**
   * The version of the catalogue that introduced the type: it must not be written before the cluster's level
   * has reached that version.
   */
  readonly since?: number;
  readonly fields: Schema<object>;
}

/** Declarations by the name of their type. */
export type RecordDeclarations = Readonly<Record<string, RecordDeclaration>>;

/** The fields of one type of record, as images keep them. */
export type FieldsOf<R extends RecordDeclarations, K extends keyof R> = DeepReadonly<Infer<R[K]['fields']>>;

type DeepReadonly<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? readonly DeepReadonly<Element>[]
    : T extends object
      ? { readonly [K in keyof T]: DeepReadonly<T[K]> }
      : T;

/** Any record of these declarations: its type and its fields. */
export type RecordIn<R extends RecordDeclarations> = {
  [K in keyof R]: { readonly type: K } & FieldsOf<R, K>;
}[keyof R];

/**
 * Returns what a record changes in the state of a section. Throws when the record does not fit. Its fields may
 * go into the state as they are, so whoever makes a record gives it no others than its type declares.
 */
type Apply<State, Record> = (state: State, record: Record, entry: Entry) => Partial<State>;

export interface Section<State, Own extends RecordDeclarations, Others extends RecordDeclarations> {
  /** The state before any record. Each of its properties is one of the image. */
  readonly empty: State;
  readonly records: Own;
  /** Records of other sections that change this one too. */
  readonly otherRecords?: Others;
  readonly apply: {
    readonly [K in keyof (Own & Others)]: Apply<State, { readonly type: K } & FieldsOf<Own & Others, K>>;
  };
  /**
   * Returns the records that make the state from nothing, in an order that depends on the state alone. They
   * may have more properties than their type declares: only declared fields are written.
   */
  readonly recordsOf: (state: State) => Iterable<RecordIn<Own>>;
}

/** Declares a section. The types of its state and records are inferred. */
export function section<
  State extends object,
  Own extends RecordDeclarations,
  Others extends RecordDeclarations = Record<never, never>,
>(declared: Section<State, Own, Others>): Section<State, Own, Others> {
  return declared;
}

/** The entry whose records are applied. */
export class Entry {
  readonly index: number;
  readonly #ownArrays = new Set<readonly unknown[]>();

  constructor(index: number) {
    this.index = index;
  }

  /**
   * Returns an array that this entry may change: a copy, or the array itself if it is such a copy already. So
   * an entry with many records copies each array once.
   */
  own<T>(array: readonly T[]): T[] {
    if (this.#ownArrays.has(array)) return array as T[];
    const copy = array.slice();
    this.#ownArrays.add(copy);
    return copy;
  }
}

/** The error for a record that does not fit the state: the log has diverged. */
export function unfit(record: object, found: unknown): Error {
  return new Error(
    `a metadata record does not fit the image: ${JSON.stringify(record)}, found ${JSON.stringify(found)}`,
  );
}
