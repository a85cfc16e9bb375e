/** What the compiler knows of a declared application. `odradek/app` and the React hooks share these types. */

/**
 * The types of one resource. An application's type argument is a union of these, which stays flat, whereas a type that
 * wraps its predecessor would reach the compiler's depth limit.
 */
export interface Declared<
  Kind extends string = string,
  Name extends string = string,
  Value = unknown,
  Users = unknown,
  Key = unknown,
  Result = unknown,
  Progress = unknown,
  Written = unknown,
  RecordKey extends string = string,
> {
  /** The kind of resource. */
  readonly kind: Kind;
  /** Its name. */
  readonly name: Name;
  /** The type of its records, rows or jobs. */
  readonly value: Value;
  /** What end users may read, or undefined. */
  readonly endUsers: Users;
  /** The type of its keys in a view. */
  readonly key: Key;
  /** The type of a job's result. */
  readonly result: Result;
  /** The type of a job's progress. */
  readonly progress: Progress;
  /** The type that a write accepts, in which fields with defaults are optional. */
  readonly written: Written;
  /** The type of its keys in a lookup. */
  readonly recordKey: RecordKey;
}

/** The resources of some kinds. */
export type OfKind<D extends Declared, Kind> = D extends Record<'kind', Kind> ? D : never;

/** The names of the resources of some kinds. */
export type NameOf<D extends Declared, Kind> = OfKind<D, Kind>['name'];

/** The topic, queue, table or view with a name. */
export type Named<D extends Declared, Name> =
  D extends Record<'kind', `outbox ${string}`> ? never : D['name'] extends Name ? D : never;

/** The type that `T` has after it was stored as JSON: a `Date` is a string, and a small `bigint` a number. */
export type Json<T> = T extends string | number | boolean
  ? T
  : T extends bigint
    ? number | bigint
    : T extends Record<'toJSON', () => infer Stored>
      ? Stored
      : T extends object
        ? { [K in keyof T]: Json<T[K]> }
        : T;
