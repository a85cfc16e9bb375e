import type { Serde } from '../../client/index.ts';
import { setMark } from '../../core/platform/record-names.ts';
import { excerpt, parseJson, printJson } from '../../values/json.ts';
import { decimalOf, floatOf, type NumberLiteral } from '../../values/numbers.ts';
import { fromPlain, isOrdinary, toPlain } from '../../values/plain.ts';
import type { Writer } from './bytes.ts';
import { editionSerde, type SerdeUser } from './edition.ts';
import { converterOf } from './json-schema/conversion.ts';
import { isOfShape } from './json-schema/reasons.ts';
import { approximate, Subschemas, validatorOf } from './json-schema/validator.ts';
import type { SchemaOptions } from './options.ts';
import { otherType } from './record-types.ts';
import type { SchemaReference } from './registry-client.ts';
import type { ResolvedSchema } from './schema-loader.ts';
import { ownSchemas, parsedSchema, schemaSerde } from './serde.ts';
import { byTopicAndRecord } from './subjects.ts';

/** Options for the `jsonSchema` serde. */
export interface JsonSchemaOptions extends SchemaOptions {
  /**
   * The JSON Schema, as text or an object. A producer writes with it, and a consumer converts the values of other versions
   * to it. If omitted, a producer uses the latest schema of the subject, and a consumer gets each value as it was written.
   */
  readonly schema?: string | object;
  /**
   * Several schemas in place of `schema`, each with a `title`, to write and read several record types with one serde. A
   * value is written as the type of its `recordName`, or else as the only type that it fits.
   */
  readonly schemas?: readonly (string | object)[];
  /** The registered schemas that `schema` references. Each `name` is the URI of a `$ref`. */
  readonly references?: readonly SchemaReference[];
}

/** Matches JSON that may contain a number that a double cannot hold exactly. */
const MAYBE_INEXACT = /[\d.]{16}|\d[eE][+-]?\d{3}/;

/**
 * Creates a serde for JSON keys or values. Values are validated against the JSON Schema when they are
 * serialized. A consumer checks only the types and the required properties, and only in values of another schema than its
 * own. An integer that a `number` would round is read as a bigint.
 */
export function jsonSchema<T = unknown>(options: JsonSchemaOptions): Serde<T> {
  return editionSerde(
    { name: 'jsonSchema', options: ['schema', 'schemas', 'references'] },
    options,
    jsonSchemaSerde<T>,
  );
}

function jsonSchemaSerde<T>(
  { schema, schemas, references = [], ...options }: JsonSchemaOptions,
  user: SerdeUser,
): Serde<T> {
  const types = ownSchemas(schema, schemas).map((text) => ({
    own: { schema: text, schemaType: 'JSON', references } as const,
    record: titleOf(text),
  }));
  const decoder = new TextDecoder('utf-8', { fatal: true });
  return schemaSerde<T>(
    {
      type: 'JSON',
      types: types.length > 0 ? types : [{ own: undefined, record: '' }],
      writers(whole) {
        const validate = validatorOf(whole, types.length > 0);
        const write: Writer<T> = (given, output, at) => {
          // Validate the serialized form, which is what consumers see: functions are dropped and dates are
          // strings.
          const json = jsonOf(given, options.strict);
          const violation = validate(json);
          if (violation) throw new TypeError(`${violation.location}: ${violation.reason}`);
          return output.utf8(at, json);
        };
        return [{ name: titleOf(whole.text), write, writeStrictly: write }];
      },
      async reader(written, source) {
        const title = titleOf(written.text);
        const [only] = types.length === 1 ? types : [];
        // A title is optional, and a later version of the same subject may change it.
        const type =
          types.find(({ record }) => record === title) ??
          (only && (!title || !only.record || (await source.isOfOwnSubject())) ? only : undefined);
        const wanted =
          type && new Subschemas(await source.resolve(type.own), true).withoutPatterns('invalid');
        return () => {
          const titles = types.map(({ record }) => record);
          if (types.length > 0 && !type)
            throw otherType(
              title || 'value without a title',
              titles,
              'to read several types, list them in schemas',
            );
          const convert = wanted && conversionOf(written, wanted);
          const mark = { name: type?.record || title, isBranch: types.length > 1 };
          return (input) => {
            const value = parsed(decoder.decode(input.rest()), options);
            convert?.(value);
            return (mark.name ? setMark(value, mark) : value) as T;
          };
        };
      },
    },
    schemas ? { ...options, subject: options.subject ?? byTopicAndRecord } : options,
    user,
  );
}

const titleOf = (schema: string): string => (parsedSchema(schema) as { title?: string } | null)?.title ?? '';

function parsed(json: string, options: SchemaOptions): unknown {
  const value: unknown = JSON.parse(json);
  const keepsFractions = options.strict || options.logicalTypes;
  if (keepsFractions ? !MAYBE_INEXACT.test(json) : isOrdinary(value)) return value;
  return toPlain(parseJson(json), (literal) => numberOf(literal, options));
}

/** Returns a function that converts a value in place and checks its types, or undefined if the schemas are the same. */
function conversionOf(written: ResolvedSchema, wanted: Subschemas): ((value: unknown) => void) | undefined {
  if (
    JSON.stringify(parsedSchema(written.text)) === JSON.stringify(wanted.root) &&
    written.referenced.length === 0
  )
    return undefined;
  const convert = converterOf(new Subschemas(written, true).withoutPatterns('all'), wanted);
  const from = titleOf(written.text) || 'the writer schema';
  const to = wanted.root.title ?? 'the schema of this serde';
  return (value) => {
    convert(value);
    const violation = wanted.violations(approximate(value)).find(isOfShape);
    if (violation)
      throw new TypeError(
        `a value of ${from} cannot be read as ${to}: ${violation.location}: ${violation.reason}`,
      );
  };
}

function jsonOf(given: unknown, isStrict?: boolean): string {
  if (given !== undefined && typeof given !== 'symbol' && isOrdinary(given)) return JSON.stringify(given);
  const value = fromPlain(given, isStrict);
  if (value === undefined) throw new TypeError(`a ${typeof given} has no JSON form`);
  return printJson(value, { numbers: 'bare' });
}

function numberOf(literal: NumberLiteral, { logicalTypes, strict }: SchemaOptions): unknown {
  const nearest = Number(literal.text);
  if (/^-?\d{16,10000}$/.test(literal.text))
    return String(nearest) === literal.text ? nearest : BigInt(literal.text);
  if (floatOf(literal, 64) !== undefined) return nearest;
  const decimal = logicalTypes ? decimalOf(literal) : undefined;
  if (decimal || !(strict || logicalTypes)) return decimal ?? nearest;
  throw new TypeError(
    `${excerpt(literal)} would be rounded to ${nearest}; logicalTypes reads it as a Decimal`,
  );
}
