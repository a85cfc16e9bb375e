/** Defines the configuration keys common to all sinks, and validates a sink's configuration. */

import * as z from 'zod';
import { asError } from '../../core/platform/as-error.ts';
import { checkedConfig, editionKey, endpointKeys } from '../runtime/config.ts';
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
  edition: editionKey,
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
      'The topic for records that can never be stored; without it, `onFailure` applies to the first such record',
    ),
  onFailure: z
    .enum(['stop', 'pause'])
    .optional()
    .describe(
      '`pause` retries a failing partition while the others continue, and `stop` fails the sink; defaults to `pause` with the edition and several topics or a pattern, and otherwise to `stop`',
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
  ...endpointKeys,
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
  const schema = z
    .strictObject({ ...commonKeys, ...keys })
    .superRefine((settings, context) => checkCombination(settings as CommonSettings, context));
  const invalid = (problems: readonly string[]) => new SinkError('INVALID_CONFIG', problems.join('; '));
  return checkedConfig(schema, withKeyFormat(input), invalid) as CommonSettings & z.infer<z.ZodObject<Keys>>;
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

/** With `unwrap`, the format of the keys defaults to that of the values. */
function withKeyFormat(config: unknown): unknown {
  const { unwrap, keys, values } = Object(config) as Record<string, unknown>;
  return unwrap === undefined ? config : { ...Object(config), keys: keys ?? values ?? 'json' };
}
