/** Validates the configuration of a source, a sink or a mirror. */

import * as z from 'zod';
import { EDITION } from '../../core/platform/editions.ts';
import { booleanOf } from '../../core/platform/text/booleans.ts';
import { didYouMean } from '../../core/platform/text/nearest.ts';
import { keyWithoutValue } from '../../core/platform/text/passwords.ts';

export const editionKey = z
  .int()
  .min(EDITION, `expected ${EDITION}`)
  .max(EDITION, `expected ${EDITION}`)
  .optional()
  .describe('Selects [safe defaults](editions.md); defaults to the edition of the client or the command');

/** The keys of every connector's HTTP endpoint. */
export const endpointKeys = {
  metricsPort: z
    .int()
    .min(0)
    .max(65_535)
    .optional()
    .describe('The port on which to serve `/metrics`, `/healthz` and `/readyz`; 0 picks a free port'),
  metricsHost: z
    .string()
    .min(1)
    .default('127.0.0.1')
    .describe('The listen address for `metricsPort`; `0.0.0.0` listens on all interfaces'),
};

export type EndpointSettings = z.infer<z.ZodObject<typeof endpointKeys>>;

/**
 * Validates a config and applies its defaults. `keysAt` lists the valid keys of a nested map, for suggestions.
 * @throws the result of `invalid`, whose argument names every invalid key
 */
export function checkedConfig<Schema extends z.ZodObject>(
  schema: Schema,
  input: unknown,
  invalid: (problems: readonly string[]) => Error,
  keysAt: (path: readonly PropertyKey[]) => string[] = () => Object.keys(schema.shape),
): z.output<Schema> {
  const { data, error } = schema.safeParse(prepared(input, schema.shape), { error: emptyValue });
  if (error) throw invalid(error.issues.flatMap((issue) => problemsOf(issue, keysAt(issue.path), input)));
  return data;
}

/**
 * Prepares a raw config for validation, also in nested maps. The key decides the type of a scalar, because `${PORT}`
 * produces a string, and `password: 123456` a number.
 */
export function prepared(input: unknown, keys: Readonly<Record<string, z.ZodType>>): unknown {
  if (typeof input !== 'object' || input === null || Array.isArray(input)) return input;
  const config: Record<string, unknown> = { ...input };
  for (const [key, schema] of Object.entries(keys)) {
    const given = config[key];
    const inner = schema instanceof z.ZodOptional ? schema.unwrap() : schema;
    if (inner instanceof z.ZodObject && given !== undefined) config[key] = prepared(given, inner.shape);
    else if (given !== undefined && !schema.safeParse(given).success) config[key] = converted(given, schema);
  }
  return config;
}

/** The numbers of YAML 1.2. */
const NUMBER = /^([+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?|0x[\da-f]+|0o[0-7]+)$/i;

function converted(given: unknown, schema: z.ZodType): unknown {
  if (typeof given === 'string') {
    if (NUMBER.test(given) && isOfType(schema, 0)) return Number(given);
    return isOfType(schema, true) ? (booleanOf(given) ?? given) : given;
  }
  const textOf = (each: unknown): unknown => (Number.isFinite(each) ? String(each) : each);
  const text = Array.isArray(given) ? given.map(textOf) : textOf(given);
  return schema.safeParse(text).success ? text : given;
}

const emptyValue = ({ input }: { readonly input?: unknown }): string | undefined =>
  input === null || input === ''
    ? 'the value is empty; remove the key, or give it a value (in quotes if it starts with #)'
    : undefined;

const isOfType = (schema: z.ZodType, example: unknown): boolean =>
  schema.safeParse(example).error?.issues.every(({ code }) => code === 'too_small') ?? true;

function problemsOf(issue: z.core.$ZodIssue, known: readonly string[], input: unknown): string[] {
  if (issue.code === 'unrecognized_keys')
    return issue.keys.map((key) =>
      key === 'bootstrap'
        ? 'bootstrap is an unknown key; give the address of the cluster with --bootstrap or ODRADEK_BOOTSTRAP'
        : `${keyWithoutValue(key)} is an unknown key${didYouMean(key, known)}`,
    );
  const [key] = issue.path.map(String);
  if (key === undefined) return ['the config must be a map of keys and values'];
  const isMissing = typeof input === 'object' && input !== null && !Object.hasOwn(input, key);
  return [isMissing ? `${key} is missing` : `${issue.path.join('.')}: ${issue.message}`];
}
