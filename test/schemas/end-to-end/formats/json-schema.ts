/**
 * JSON Schemas and values, judged by Ajv. The first schema forbids additional properties, so that its successor may
 * add some. An object of the successor allows them if it has lost a property.
 */

import { Ajv, type ValidateFunction } from 'ajv';
import { expect } from 'vitest';
import type { Scalar, ScalarValue } from '../cases.ts';
import {
  declaredDefault,
  fieldsIn,
  fullName,
  hasChanged,
  type RecordType,
  type Shape,
  SYMBOLS,
  shaped,
  type Type,
  type Version,
} from '../model.ts';
import type { Template } from '../objects.ts';
import type { Format, Schema } from './format.ts';

const SCALARS: Readonly<Record<Scalar, object>> = {
  int: { type: 'integer' },
  boolean: { type: 'boolean' },
  long: { type: 'integer' },
  float: { type: 'number' },
  double: { type: 'number' },
  string: { type: 'string' },
  bytes: { type: 'string' },
  timestamp: { type: 'string' },
  enum: { type: 'string', enum: SYMBOLS },
};

function schemaOf(type: Type, version: Version): object {
  const inner = (of: Type) => schemaOf(of, version);
  switch (type.kind) {
    case 'scalar':
      return SCALARS[type.types[version]];
    case 'list':
      return { type: 'array', items: inner(type.of) };
    case 'map':
      return { type: 'object', additionalProperties: inner(type.of) };
    case 'optional':
      return { oneOf: [{ type: 'null' }, inner(type.of)] };
    case 'union':
      return { oneOf: type.branches.map(inner) };
    case 'record': {
      const fields = fieldsIn(type, version);
      const properties = fields.map((field) => {
        const value = shaped(field.type, declaredDefault(field.type, version), version, DECODED);
        return [field.names[version], { ...inner(field.type), ...(hasChanged(field) && { default: value }) }];
      });
      return {
        title: fullName(type),
        type: 'object',
        properties: Object.fromEntries(properties),
        required: fields.filter((field) => !hasChanged(field)).map(({ names }) => names[version]),
        additionalProperties: version === 1 && fields.length < type.fields.length,
      };
    }
  }
}

const DECODED: Shape = {
  scalar(type, value) {
    if (type === 'enum') return SYMBOLS[value as number];
    if (type === 'bytes') return Buffer.from(value as Uint8Array).toString('base64');
    if (type === 'timestamp') return (value as Date).toISOString();
    return type === 'long' && String(Number(value)) === String(value) ? Number(value) : value;
  },
};

/** `JSON.parse` rounds large integers, so their digits are compared in the text. */
const parsedShape = (json: string, where: string): Shape => ({
  scalar(type, value) {
    if (type !== 'long') return DECODED.scalar(type, value);
    expect(json, where).toContain(String(value));
    return Number(value);
  },
});

const ajv = new Ajv();
const validators = new WeakMap<Schema, Map<RecordType, ValidateFunction>>();

function validatorOf(schema: Schema, type: RecordType): ValidateFunction {
  const known = validators.get(schema) ?? new Map<RecordType, ValidateFunction>();
  const validate = known.get(type) ?? ajv.compile(schemaOf(type, schema.version));
  ajv.removeSchema(validate.schema);
  validators.set(schema, known.set(type, validate));
  return validate;
}

/** JSON has no NaN, infinity or negative zero. */
const finite = (value: ScalarValue) =>
  typeof value === 'number' && (value === 0 || !Number.isFinite(value)) ? 0 : value;

export const jsonSchema: Format = {
  title: /json/i,
  hasSubjectPerType: true,
  rules: {
    scalar: (draft) => ({ ...draft, samples: [draft.samples[0].map(finite), draft.samples[1].map(finite)] }),
    promotions: ['int double'],
    followsRenames: [],
    keepsUnknown: [1],
    needsDistinctBranches: true,
    canNest: (outer, inner) => outer !== 'optional' || inner !== 'optional',
    absent: declaredDefault,
    canNarrow: Number.isInteger,
  },
  options({ events, layout, version }) {
    const schemas = events.branches.map((branch) => schemaOf(branch, version));
    return layout === 'single' ? { schema: schemas[0] } : { schemas };
  },
  registered: ({ version }, type) => ({
    schema: JSON.stringify(schemaOf(type, version)),
    schemaType: 'JSON',
  }),
  given({ events, layout, version }, value, { naming }) {
    const record = shaped(value.type, value, version, {
      scalar: (type, scalar) => (type === 'timestamp' ? scalar : DECODED.scalar(type, scalar)),
      map: ($map): Template => ({ $map }),
      record: (_, $record): Template => ({ $record, isJson: true }),
    }) as Template;
    if (layout === 'single' || naming === 'unnamed')
      return { template: record, isAmbiguous: events.isAmbiguous };
    return { template: { ...record, mark: fullName(value.type) }, isAmbiguous: false };
  },
  expectDecoded({ version }, value, decoded, where) {
    expect(decoded, where).toStrictEqual(shaped(value.type, value, version, DECODED));
  },
  expectEncoded(schema, value, payload, where) {
    const json = payload.toString();
    const parsed: unknown = JSON.parse(json);
    expect(parsed, where).toStrictEqual(shaped(value.type, value, schema.version, parsedShape(json, where)));
    const validate = validatorOf(schema, value.type);
    expect(validate(parsed) || validate.errors, where).toBe(true);
  },
};
