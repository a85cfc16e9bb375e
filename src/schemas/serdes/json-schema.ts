import type { Serde } from '../../client/index.ts';
import { excerpt, parseJson, printJson } from '../../values/json.ts';
import { decimalOf, floatOf, type NumberLiteral } from '../../values/numbers.ts';
import { fromPlain, isOrdinary, toPlain } from '../../values/plain.ts';
import { editionSerde } from './edition.ts';
import { validatorOf } from './json-schema/validator.ts';
import type { SchemaReference } from './registry-client.ts';
import { parsedSchema, type SchemaOptions, schemaSerde } from './serde.ts';

/** Options for the `jsonSchema` serde. */
export interface JsonSchemaOptions extends SchemaOptions {
  /** The JSON Schema, as text or an object. Defaults to the latest schema of the subject. */
  readonly schema?: string | object;
  /** The registered schemas that `schema` references. Each `name` is the URI of a `$ref`. */
  readonly references?: readonly SchemaReference[];
}

/** Matches JSON that may contain a number that a double cannot hold exactly. */
const MAYBE_INEXACT = /[\d.]{16}|\d[eE][+-]?\d{3}/;

/**
 * Creates a serde for JSON keys or values. Values are validated against the JSON Schema when they are
 * serialized, but not when they are deserialized. An integer that a `number` would round is read as a bigint.
 */
export function jsonSchema<T = unknown>(options: JsonSchemaOptions): Serde<T> {
  return editionSerde(options, jsonSchemaSerde<T>);
}

function jsonSchemaSerde<T>({ schema, references = [], ...options }: JsonSchemaOptions): Serde<T> {
  const own = schema === undefined || typeof schema === 'string' ? schema : JSON.stringify(schema);
  const decoder = new TextDecoder('utf-8', { fatal: true });
  return schemaSerde<T>(
    {
      own: own === undefined ? undefined : { schema: own, schemaType: 'JSON', references },
      record: own === undefined ? '' : ((parsedSchema(own) as { title?: string }).title ?? ''),
      writer: (whole) => {
        const validate = validatorOf(whole, own !== undefined);
        return (given, output, at) => {
          // Validate the serialized form, which is what consumers see: functions are dropped and dates are
          // strings.
          const json = jsonOf(given);
          const violation = validate(json);
          if (violation) throw new TypeError(`${violation.location}: ${violation.reason}`);
          return output.utf8(at, json);
        };
      },
      reader: () => (value) => {
        const json = decoder.decode(value.rest());
        const parsed: unknown = JSON.parse(json);
        const keepsFractions = options.strict || options.logicalTypes;
        if (keepsFractions ? !MAYBE_INEXACT.test(json) : isOrdinary(parsed)) return parsed as T;
        return toPlain(parseJson(json), (literal) => numberOf(literal, options)) as T;
      },
    },
    options,
  );
}

function jsonOf(given: unknown): string {
  if (given !== undefined && typeof given !== 'symbol' && isOrdinary(given)) return JSON.stringify(given);
  const value = fromPlain(given);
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
