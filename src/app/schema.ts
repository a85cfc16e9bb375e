/** Checks values with any validator that implements Standard Schema (https://standardschema.dev). */

import type { Json } from '../core/client/declared.ts';
import { json, type Serde } from '../core/client/serde.ts';
import { AppError } from './errors.ts';

/** A problem that a schema has found. */
export interface SchemaIssue {
  /** The description of the problem. */
  readonly message: string;
  /** The keys that lead to the invalid part of the value. */
  readonly path?: readonly (PropertyKey | Readonly<Record<'key', PropertyKey>>)[] | undefined;
}

/** The result of a validation. */
export interface SchemaResult {
  /** The output, if there are no issues. */
  readonly value?: unknown;
  /** The problems, if the value is invalid. */
  readonly issues?: readonly SchemaIssue[] | undefined;
}

/** A Standard Schema whose output is `T`, such as one of zod or Valibot, or `typed<T>()`. */
export interface Schema<T = unknown, Input = unknown> {
  /** The properties of the standard. */
  readonly '~standard': {
    /** Validates a value. An application rejects a schema that returns a promise, except for one of Yup. */
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>;
    /** Carries the types of the input and the output. */
    readonly types?: Readonly<Record<'output', T> & Partial<Record<'input', Input>>> | undefined;
  };
}

const ISSUES_SHOWN = 5;
const ISSUE_LENGTH_MAX = 200;
const exactJson = json({ numbers: 'exact', onLoss: 'throw' });

export const UNCHECKED: Schema<never> = { '~standard': { validate: (value) => ({ value }) } };

/** Declares a type without a check at run time. Nothing revives a `Date` in it, so such a field becomes a string. */
export function typed<T>(): Schema<Json<T>> {
  return UNCHECKED;
}

interface YupSchema extends Schema {
  validateSync(value: unknown, options: { abortEarly: boolean }): unknown;
}

const isYup = (schema: Schema): schema is YupSchema =>
  'validateSync' in schema && Object(schema['~standard']).vendor === 'yup';

/** Yup's standard method always returns a promise. Returns undefined if a test is asynchronous or has thrown. */
function validateWithYup(schema: YupSchema, value: unknown): SchemaResult | undefined {
  try {
    return { value: schema.validateSync(value, { abortEarly: false }) };
  } catch (error) {
    const { name, inner } = Object(error);
    if (name !== 'ValidationError') return undefined;
    const all: { path?: string; message: string }[] = inner?.length > 0 ? inner : [error];
    return { issues: all.map(({ path, message }) => ({ message, path: path ? [path] : [] })) };
  }
}

export function validate(schema: Schema, value: unknown, what: string): SchemaResult {
  const result = isYup(schema) ? validateWithYup(schema, value) : schema['~standard'].validate(value);
  if (result && !('then' in result)) return result;
  result?.catch(() => {});
  throw new AppError(
    'INVALID_SCHEMA',
    `the schema for ${what} is asynchronous, or one of its functions has thrown. Records are checked as they are decoded, so make such checks in your own code`,
  );
}

function textOf(issues: readonly SchemaIssue[]): string {
  const shown = issues.slice(0, ISSUES_SHOWN).map(({ path = [], message }) => {
    const keys = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step));
    // A message can quote the value, with any length and any control characters.
    return `${keys.join('.') || 'value'}: ${message}`.slice(0, ISSUE_LENGTH_MAX).replace(/\p{Cc}/gu, ' ');
  });
  return (
    shown.join('; ') + (issues.length > shown.length ? `; and ${issues.length - shown.length} more` : '')
  );
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Returns the value itself if it has no dates. An invalid value can be circular. */
function withDatesAsText(value: unknown, above = new Set<object>()): unknown {
  if (value instanceof Date) return value.toJSON() ?? value;
  if (!isObject(value) || above.has(value)) return value;
  above.add(value);
  const entries = Object.entries(value).map(([key, field]) => [key, withDatesAsText(field, above)] as const);
  above.delete(value);
  if (entries.every(([key, field]) => Object.is(field, Reflect.get(value, key)))) return value;
  return Array.isArray(value) ? entries.map(([, field]) => field) : Object.fromEntries(entries);
}

/** True if `output` has a date wherever `text` has replaced one of `given`. A stripped key is reported later. */
function revivesDates(given: unknown, text: unknown, output: unknown): boolean {
  if (Object.is(given, text) || output === undefined) return true;
  if (given instanceof Date) return output instanceof Date;
  return Object.entries(Object(given)).every(([key, field]) =>
    revivesDates(field, Object(text)[key], Object(output)[key]),
  );
}

/** Returns the schema's output. `what` is worded like "a job of invoices". @throws AppError */
export function parsed(schema: Schema, value: unknown, what: string): unknown {
  const { issues, value: output } = validate(schema, value, what);
  if (!issues) return output;
  // A codec accepts only text, but a write has the type of its output, such as a `Date`.
  const text = withDatesAsText(value);
  const decoded = Object.is(text, value) ? undefined : validate(schema, text, what);
  if (decoded && !decoded.issues && revivesDates(value, text, decoded.value)) return decoded.value;
  throw new AppError('INVALID_VALUE', `${what} does not match its schema: ${textOf(issues)}`, {
    cause: issues,
  });
}

/** True if `parsed` accepts a value. */
export const matches = (schema: Schema, value: unknown, what: string): boolean =>
  !validate(schema, value, what).issues;

/** Returns the path of a key that `input` defines and `output` lacks. */
function strippedIn(input: unknown, output: unknown): string | undefined {
  if (input === output || typeof input !== 'object' || typeof output !== 'object' || !input || !output)
    return undefined;
  // The elements of a filtered array do not correspond.
  if (Array.isArray(input) && input.length !== Reflect.get(output, 'length')) return undefined;
  for (const [key, value] of Object.entries(input)) {
    if (value === undefined) continue;
    if (!Object.hasOwn(output, key)) return key;
    const below = strippedIn(value, Reflect.get(output, key));
    if (below !== undefined) return `${key}.${below}`;
  }
  return undefined;
}

/** Like `parsed`, but also rejects a value from which the schema would strip a key. */
export function parsedWhole(schema: Schema, value: unknown, what: string): unknown {
  const output = parsed(schema, value, what);
  const key = strippedIn(value, output);
  if (key === undefined) return output;
  const issue = { path: [key], message: 'unknown key; remove it, or add it to the schema' };
  throw new AppError('INVALID_VALUE', `${what} does not match its schema: ${textOf([issue])}`);
}

export const throughJson = (value: unknown): unknown =>
  value === undefined ? value : exactJson.deserialize(exactJson.serialize(value, ''), '');

/** Ignores the order of keys, which a schema may change. */
function isSameJson(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || typeof other !== 'object' || !one || !other) return one === other;
  const entries = Object.entries(one);
  return (
    Array.isArray(one) === Array.isArray(other) &&
    entries.length === Object.keys(other).length &&
    entries.every(([key, value]) => isSameJson(value, Reflect.get(other, key)))
  );
}

/**
 * Returns what to store for a value: the schema's output, so that pages and sinks, which have no schema, see its
 * defaults. Readers apply the schema again, so that must leave the output unchanged.
 */
export function storable(schema: Schema, value: unknown, what: string): unknown {
  if (schema === UNCHECKED) return value;
  const output = parsedWhole(schema, value, what);
  const stored = throughJson(output);
  const { issues, value: read } = validate(schema, stored, what);
  if (!issues && isSameJson(throughJson(read), stored)) return output;
  throw new AppError(
    'INVALID_SCHEMA',
    `${what} could not be read back, because its schema ${issues ? `rejects the JSON of its own output (${textOf(issues)})` : 'changes its own output'}. ` +
      'Let it accept the JSON form, as z.coerce.date() does, and transform values before you write them',
  );
}

/** Returns a JSON serde that checks each value in both directions. */
export function serdeOf(schema: Schema, what: string): Serde<unknown> {
  if (schema === UNCHECKED) return exactJson;
  return {
    serialize: (value, topic) => exactJson.serialize(storable(schema, value, what), topic),
    deserialize: (bytes, topic) => parsed(schema, exactJson.deserialize(bytes, topic), what),
  };
}
