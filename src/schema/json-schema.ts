import { type SchemaDraft, Validator } from '@cfworker/json-schema';
import type { Serde } from '../client/index.ts';
import { expandedSize, REGEX_SIZE_MAX } from '../platform/patterns.ts';
import type { SchemaReference } from './registry-client.ts';
import { parsedSchema, type SchemaOptions, schemaSerde } from './serde.ts';

export interface JsonSchemaOptions extends SchemaOptions {
  /** The schema as text or as an object; the latest of the subject unless set. */
  readonly schema?: string | object;
  /** The schemas of the registry that it uses, under the URIs of its `$ref`s. */
  readonly references?: readonly SchemaReference[];
}

const DRAFTS: readonly SchemaDraft[] = ['2020-12', '2019-09', '4'];

/** Keys or values in JSON, each checked against its JSON Schema before it is written. */
export function jsonSchema<T = unknown>({
  schema,
  references = [],
  ...options
}: JsonSchemaOptions): Serde<T> {
  const own = schema === undefined || typeof schema === 'string' ? schema : JSON.stringify(schema);
  const decoder = new TextDecoder('utf-8', { fatal: true });
  return schemaSerde<T>(
    {
      own: own === undefined ? undefined : { schema: own, schemaType: 'JSON', references },
      record: own === undefined ? '' : ((parsedSchema(own) as { title?: string }).title ?? ''),
      writer: ({ text, referenced }) => {
        // The application trusts its own schema. The latest of a subject may be anybody's.
        const read = (json: string) => JSON.parse(json, own === undefined ? limitPatterns : undefined);
        const parsed = read(text) as { $schema?: string };
        const draft =
          DRAFTS.find((each) => parsed.$schema?.includes(each === '4' ? 'draft-04' : each)) ?? '7';
        const validator = new Validator(parsed, draft);
        for (const { name, schema: other } of referenced) validator.addSchema(read(other), name);
        return (value, output, at) => {
          const json = JSON.stringify(value);
          // The schema judges the value that readers will see: without functions, and with dates as text.
          const { valid, errors } = validator.validate(JSON.parse(json));
          const reason = errors.at(-1);
          if (!valid) throw new TypeError(`${reason?.instanceLocation}: ${reason?.error}`);
          return output.utf8(at, json);
        };
      },
      reader: () => (value) => JSON.parse(decoder.decode(value.rest())) as T,
    },
    options,
  );
}

/** A reviver for `JSON.parse` that rejects regular expressions of excessive size. */
function limitPatterns(key: string, value: unknown): unknown {
  const patterns = key === 'patternProperties' ? Object.keys(value ?? {}) : key === 'pattern' ? [value] : [];
  for (const pattern of patterns) {
    if (
      typeof pattern === 'string' &&
      (pattern.length > REGEX_SIZE_MAX || expandedSize(pattern) > REGEX_SIZE_MAX)
    )
      throw new TypeError(
        `a regular expression in the latest schema of the subject expands to more than ${REGEX_SIZE_MAX} characters; pass the schema as the option "schema" if you trust it`,
      );
  }
  return value;
}
