import type { SchemaType } from './formats/format.ts';

/** The version number that stands for the latest version. */
export const LATEST = -1;

/** A schema that this one uses, and the name under which it does. */
export interface SchemaReference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

/** Two schemas that are the same in all of this are one, and have one id. */
export interface Schema {
  readonly type: SchemaType;
  readonly text: string;
  readonly references: readonly SchemaReference[];
  /** As stored, which can be any JSON. `contractOf` reads both. */
  readonly metadata?: unknown;
  readonly ruleSet?: unknown;
}

/** One version of a subject. */
export interface RegisteredSchema extends Schema {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  /** The same for the same schema in every registry. */
  readonly guid: string;
  /** Softly deleted: nobody finds it who does not ask for deleted ones, but its id goes on working. */
  readonly isDeleted: boolean;
}

export type SchemaIdentity = Pick<RegisteredSchema, 'type' | 'guid'>;

/** The guid alone would take an Avro schema for a JSON Schema that has the same text. */
export const isSame = (a: SchemaIdentity, b: SchemaIdentity): boolean =>
  a.guid === b.guid && a.type === b.type;

const CONTEXT = /^:(\.[^:]*):/;
export const DEFAULT_CONTEXT = '.';
/** Has no subjects. Its config and mode apply where nothing else is set. */
export const GLOBAL_CONTEXT = '.__GLOBAL';

/** Subjects with a name like `:.team:orders-value` live in a context, where ids are given on their own. */
export function contextOf(subject: string): string {
  return CONTEXT.exec(subject)?.[1] ?? DEFAULT_CONTEXT;
}

export const isQualified = (subject: string): boolean => CONTEXT.test(subject);

/** The name of a subject without its context. Empty for the name of a context, such as `:.team:`. */
export const unqualified = (subject: string): string => subject.replace(CONTEXT, '');

/** The full name of a subject, which is in `context` unless it names its own. `:.:` names the default context. */
export function inContext(context: string, subject: string): string {
  const itsContext = isQualified(subject) ? contextOf(subject) : context;
  return (itsContext === DEFAULT_CONTEXT ? '' : `:${itsContext}:`) + unqualified(subject);
}
