/** Validates JSON text against a JSON Schema. */

import { dereference, type Schema, type SchemaDraft, validate } from '@cfworker/json-schema';
import { expandedSize, REGEX_SIZE_MAX } from '../../../core/platform/text/patterns.ts';
import { printJson } from '../../../values/json.ts';
import { fromPlain, isOrdinary } from '../../../values/plain.ts';
import type { ResolvedSchema } from '../schema-loader.ts';
import { type Violation, violationsOf } from './reasons.ts';

const DRAFTS: readonly SchemaDraft[] = ['2020-12', '2019-09', '4'];

/** A parsed JSON Schema with its references. */
export class Subschemas {
  readonly root: Schema;
  readonly #draft: SchemaDraft;
  readonly #lookup: Record<string, Schema | boolean>;

  /**
   * @param isTrusted true if the application supplied the schema. Regular expressions in a schema from the
   * registry are limited in size.
   */
  constructor({ text, referenced }: ResolvedSchema, isTrusted: boolean) {
    const read = (json: string): Schema => JSON.parse(json, isTrusted ? undefined : limitPatterns);
    this.root = read(text);
    this.#draft = DRAFTS.find((each) => this.root.$schema?.includes(each === '4' ? 'draft-04' : each)) ?? '7';
    this.#lookup = dereference(this.root);
    for (const { name, schema } of referenced) dereference({ ...read(schema), $id: name }, this.#lookup);
  }

  /**
   * Removes regular expressions, for a consumer. It runs none of another party's, and none of its own that only another
   * language accepts.
   */
  withoutPatterns(which: 'all' | 'invalid'): this {
    const isRemoved = (pattern: string): boolean => which === 'all' || !compiles(pattern);
    for (const schema of Object.values(this.#lookup)) {
      if (typeof schema !== 'object') continue;
      if (typeof schema.pattern === 'string' && isRemoved(schema.pattern)) delete schema.pattern;
      if (Object.keys(schema.patternProperties ?? {}).some(isRemoved))
        Object.assign(schema, { patternProperties: {}, additionalProperties: true });
    }
    return this;
  }

  referencedBy(schema: Schema): Schema | boolean | undefined {
    return schema.$ref === undefined ? undefined : this.#lookup[schema.__absolute_ref__ ?? schema.$ref];
  }

  matches(schema: Schema, value: unknown): boolean {
    return validate(approximate(value), schema, this.#draft, this.#lookup).valid;
  }

  /** @param value a result of `JSON.parse` or of `approximate` */
  violations(value: unknown): Violation[] {
    if (validate(value, this.root, this.#draft, this.#lookup).valid) return [];
    // Only a full validation shows the discriminator of each branch, wherever it comes among the properties.
    const violations = violationsOf(validate(value, this.root, this.#draft, this.#lookup, false).errors);
    return violations.length > 0
      ? violations
      : [{ location: '#', keyword: '', reason: 'The schema is not met.' }];
  }
}

/** The library knows neither bigints nor decimals, which a consumer may have decoded. */
export const approximate = (value: unknown): unknown =>
  isOrdinary(value) ? value : JSON.parse(printJson(fromPlain(value) ?? null, { numbers: 'bare' }));

export function validatorOf(
  schema: ResolvedSchema,
  isTrusted: boolean,
): (json: string) => Violation | undefined {
  const subschemas = new Subschemas(schema, isTrusted);
  return (json) => subschemas.violations(JSON.parse(json))[0];
}

function compiles(pattern: string): boolean {
  try {
    return Boolean(new RegExp(pattern, 'u'));
  } catch {
    return false;
  }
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
