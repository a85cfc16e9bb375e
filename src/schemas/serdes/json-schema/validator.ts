/** Validates JSON text against a JSON Schema. */

import { type SchemaDraft, Validator } from '@cfworker/json-schema';
import { expandedSize, REGEX_SIZE_MAX } from '../../../platform/text/patterns.ts';
import type { ResolvedSchema } from '../serde.ts';

const DRAFTS: readonly SchemaDraft[] = ['2020-12', '2019-09', '4'];

export interface Violation {
  /** The location of the invalid value, as a JSON pointer in a URI fragment, such as `#/items/2`. */
  readonly location: string;
  readonly reason: string;
}

/**
 * @param isTrusted true if the application supplied the schema. Regular expressions in a schema from the
 * registry are limited in size.
 */
export function validatorOf(
  { text, referenced }: ResolvedSchema,
  isTrusted: boolean,
): (json: string) => Violation | undefined {
  const read = (json: string) => JSON.parse(json, isTrusted ? undefined : limitPatterns);
  const parsed = read(text) as { $schema?: string };
  const draft = DRAFTS.find((each) => parsed.$schema?.includes(each === '4' ? 'draft-04' : each)) ?? '7';
  const validator = new Validator(parsed, draft);
  for (const { name, schema } of referenced) validator.addSchema(read(schema), name);
  return (json) => {
    const { valid, errors } = validator.validate(JSON.parse(json));
    const last = errors.at(-1);
    return valid ? undefined : { location: last?.instanceLocation ?? '#', reason: last?.error ?? '' };
  };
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
