import type { SchemaType } from './formats/format.ts';

/** The version number that means the latest version. */
export const LATEST = -1;

/** A reference from one schema to another registered schema. */
export interface SchemaReference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

/** The fields that identify a schema. Schemas that are equal in all of them share an id. */
export interface Schema {
  readonly type: SchemaType;
  readonly text: string;
  readonly references: readonly SchemaReference[];
  /** Stored metadata and rule sets can be any JSON. Use `contractOf` to read them. */
  readonly metadata?: unknown;
  readonly ruleSet?: unknown;
}

/** One version of a subject. */
export interface RegisteredSchema extends Schema {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  /** A hash of the schema's content, equal in every registry. */
  readonly guid: string;
  /**
   * True if soft-deleted. The version is hidden unless a request has `deleted=true`, but its id still
   * resolves.
   */
  readonly isDeleted: boolean;
}

export type SchemaIdentity = Pick<RegisteredSchema, 'type' | 'guid'>;

/**
 * Returns true if two schemas are identical. The GUID alone is not enough, because an Avro schema and a JSON
 * Schema with the same text have the same GUID.
 */
export const isSame = (a: SchemaIdentity, b: SchemaIdentity): boolean =>
  a.guid === b.guid && a.type === b.type;

const CONTEXT = /^:(\.[^:]*):/;
export const DEFAULT_CONTEXT = '.';
/** A context without subjects. Its config and mode are the defaults for all contexts. */
export const GLOBAL_CONTEXT = '.__GLOBAL';

/**
 * Returns the context of a subject, such as `.team` for `:.team:orders-value`. Each context has its own
 * sequence of ids.
 */
export function contextOf(subject: string): string {
  return CONTEXT.exec(subject)?.[1] ?? DEFAULT_CONTEXT;
}

export const isQualified = (subject: string): boolean => CONTEXT.test(subject);

/** The name of a subject without its context. Empty for the name of a context, such as `:.team:`. */
export const unqualified = (subject: string): string => subject.replace(CONTEXT, '');

/**
 * Returns the subject name qualified with its schema context. `context` applies unless the subject already
 * has a context prefix. The prefix `:.:` means the default context.
 */
export function inContext(context: string, subject: string): string {
  const itsContext = isQualified(subject) ? contextOf(subject) : context;
  return (itsContext === DEFAULT_CONTEXT ? '' : `:${itsContext}:`) + unqualified(subject);
}
