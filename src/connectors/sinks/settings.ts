/** Defines the configuration keys common to all sinks, and validates a sink's configuration. */

import * as z from 'zod';
import { asError } from '../../platform/as-error.ts';
import { nearest } from '../../platform/text/nearest.ts';
import { SinkError } from './errors.ts';

const name = z.string().min(1);
/** Matches `/PATTERN/`. This is unambiguous because topic names cannot contain a slash. */
const PATTERN = /^\/(.+)\/$/;
const topics = z.union([name, z.array(name).min(1)]).transform((given, context): string[] | RegExp => {
  if (typeof given !== 'string') return given;
  const [, pattern] = PATTERN.exec(given) ?? [];
  if (pattern === undefined) return [given];
  try {
    return new RegExp(pattern);
  } catch (error) {
    context.addIssue({ code: 'custom', message: asError(error).message });
    return z.NEVER;
  }
});

/**
 * The configuration keys common to all sinks. The table in docs/reference/sinks.md is generated from their
 * `describe` texts.
 */
export const commonKeys = {
  topics: topics.describe('A topic, a list of topics, or `/PATTERN/` for all topics whose name matches'),
  group: name.describe('The consumer group; processes in the same group share the partitions'),
  keys: z
    .enum(['text', 'json', 'schema', 'bytes'])
    .default('text')
    .describe('The format of record keys; with `unwrap`, it defaults to the format of the values'),
  values: z
    .enum(['json', 'schema', 'text', 'bytes'])
    .default('json')
    .describe('The format of record values; `schema` decodes them with the schema registry'),
  unwrap: z
    .enum(['debezium'])
    .optional()
    .describe('Writes the row within each [change event](#debezium), and treats a delete as a tombstone'),
  registry: z
    .string()
    .optional()
    .describe('The URL of the schema registry; `odradek sink` defaults to the registry of the cluster'),
  from: z
    .enum(['earliest', 'latest'])
    .default('earliest')
    .describe('The position at which a new group starts to read'),
  deadLetterTopic: name
    .optional()
    .describe(
      'The topic for records that can never be stored; without it, the first such record stops the sink',
    ),
  batchRecords: z
    .int()
    .min(1)
    .max(100_000)
    .default(5_000)
    .describe('The maximum number of records per batch'),
  retryMs: z
    .int()
    .min(0)
    .max(86_400_000)
    .default(240_000)
    .describe('The time for which the sink retries an unavailable store before it fails, in milliseconds'),
  metricsPort: z
    .int()
    .min(0)
    .max(65_535)
    .optional()
    .describe('The port on which to serve `/metrics` for Prometheus; 0 picks a free port'),
  metricsHost: name
    .default('127.0.0.1')
    .describe('The listen address for `metricsPort`; `0.0.0.0` listens on all interfaces'),
};

const commonSchema = z.strictObject(commonKeys);
export type CommonSettings = z.infer<typeof commonSchema>;

/** The configuration keys specific to one sink type. */
export type KindKeys = Readonly<Record<string, z.ZodType>>;

/**
 * Validates a sink's configuration and applies its defaults.
 * @throws SinkError `INVALID_CONFIG`, with a message that names every invalid key
 */
export function checkedSettings<Keys extends KindKeys>(
  keys: Keys,
  input: unknown,
): CommonSettings & z.infer<z.ZodObject<Keys>> {
  const schema = z.strictObject({ ...commonKeys, ...keys });
  const result = schema
    .superRefine((settings, context) => checkCombination(settings as CommonSettings, context))
    .safeParse(prepared(input, schema.shape));
  if (result.success) return result.data as CommonSettings & z.infer<z.ZodObject<Keys>>;
  const problems = result.error.issues.flatMap((issue) =>
    problemsOf(issue, Object.keys(schema.shape), input),
  );
  throw new SinkError('INVALID_CONFIG', problems.join('; '));
}

function checkCombination(
  { topics, deadLetterTopic, unwrap, values }: CommonSettings,
  context: z.RefinementCtx,
): void {
  const add = (key: string, message: string): void =>
    context.addIssue({ code: 'custom', path: [key], message });
  if (Array.isArray(topics) && deadLetterTopic !== undefined && topics.includes(deadLetterTopic))
    add('deadLetterTopic', 'it is also in topics, so the sink would read its own dead letters');
  if (unwrap && values !== 'json' && values !== 'schema')
    add('unwrap', 'it requires values: json or values: schema');
}

/**
 * Prepares a raw config for validation. It converts numbers and booleans given as strings, which
 * substitutions such as `${PORT}` produce, and applies the defaults that depend on other keys.
 */
export function prepared(input: unknown, keys: KindKeys): unknown {
  if (typeof input !== 'object' || input === null || Array.isArray(input)) return input;
  const config: Record<string, unknown> = { ...input };
  for (const [key, schema] of Object.entries(keys)) {
    const given = config[key];
    if (typeof given !== 'string' || schema.safeParse(given).success) continue;
    if (/^-?\d+$/.test(given) && isOfType(schema, 0)) config[key] = Number(given);
    if (/^(true|false)$/.test(given) && isOfType(schema, true)) config[key] = given === 'true';
  }
  if (config.unwrap !== undefined) config.keys ??= config.values ?? 'json';
  return config;
}

const isOfType = (schema: z.ZodType, example: unknown): boolean =>
  schema.safeParse(example).error?.issues.every(({ code }) => code === 'too_small') ?? true;

export function problemsOf(issue: z.core.$ZodIssue, known: readonly string[], input: unknown): string[] {
  if (issue.code === 'unrecognized_keys')
    return issue.keys.map((key) => `${key} is an unknown key; did you mean ${nearest(key, known)}?`);
  const [key] = issue.path.map(String);
  if (key === undefined) return [`a sink's config must be a map of keys and values`];
  const isMissing = typeof input === 'object' && input !== null && !Object.hasOwn(input, key);
  return [isMissing ? `${key} is missing` : `${issue.path.join('.')}: ${issue.message}`];
}
