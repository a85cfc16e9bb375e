import { Ajv } from 'ajv';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { InvalidSchema, type ReferencedText } from '../../../../src/schemas/registry/formats/format.ts';
import { jsonSchema } from '../../../../src/schemas/registry/formats/json-schema/index.ts';
import { jsonSchemaText } from './json-schema-notation.ts';

const parse = (notation: string, references: readonly ReferencedText[] = []) =>
  jsonSchema.parse(jsonSchemaText(notation), references);
const DRAFTS = {
  4: 'http://json-schema.org/draft-04/schema#',
  6: 'http://json-schema.org/draft-06/schema#',
  7: 'http://json-schema.org/draft-07/schema#',
  '2019-09': 'https://json-schema.org/draft/2019-09/schema',
  '2020-12': 'https://json-schema.org/draft/2020-12/schema',
};

describe('the text of a JSON schema', () => {
  const text = '{ "type" : "number", "minimum": 1.0, "b": { "2": "é", "1": [ ] } }';

  test('is as it was written, without white space', () => {
    expect(jsonSchema.canonical(jsonSchema.parse(text, []))).toBe(
      '{"type":"number","minimum":1.0,"b":{"2":"é","1":[]}}',
    );
  });

  test('has its members sorted, once normalized', () => {
    expect(jsonSchema.normalized(jsonSchema.parse(text, []))).toBe(
      '{"b":{"1":[],"2":"é"},"minimum":1.0,"type":"number"}',
    );
  });
});

describe('references', () => {
  const address = { name: 'address.json', schema: jsonSchemaText('@open{city:@string}') };

  test.each([
    ['by the name of the reference', '@open{home:{$ref:address.json}}'],
    ['by the name, from where the schema is', '@open{home:{$ref:"http://a.org/x/address.json"}}'],
    ['into it', '@open{home:@open{city:{$ref:"address.json#/properties/city"}}}'],
  ])('are found %s', (_, notation) => {
    const schema = JSON.stringify({
      $id: 'http://a.org/x/user.json',
      ...JSON.parse(jsonSchemaText(notation)),
    });
    const reader = jsonSchema.parse(schema, [address]);
    expect(jsonSchema.incompatibilities(reader, parse('@open{home:@open{city:@integer}}'))).toEqual([
      'schema.home.city: integer cannot be read as string',
    ]);
  });

  test('are resolved by $id', () => {
    const named = { name: 'a', schema: '{"$id":"http://b.org/city","type":"string"}' };
    const reader = parse('{$ref:"http://b.org/city"}', [named]);
    expect(jsonSchema.incompatibilities(reader, parse('@string'))).toEqual([]);
  });

  test('to meta-schemas allow anything', () => {
    expect(
      jsonSchema.incompatibilities(
        parse('{$ref:"http://json-schema.org/draft-07/schema#"}'),
        parse('@string'),
      ),
    ).toEqual([]);
  });

  test('that cannot be resolved are rejected, except in stored schemas', () => {
    const text = '{"properties":{"a":{"$ref":"http://a.org/b.json"}}}';
    expect(() => jsonSchema.parse(text, [])).toThrow(
      '"$ref": "http://a.org/b.json" refers to no schema here or among the references',
    );
    const stored = jsonSchema.parse(text, [], 'stored');
    expect(jsonSchema.incompatibilities(stored, parse('@open{a:@string}'))).toEqual([
      'schema.a: the referenced schema http://a.org/b.json is not known',
    ]);
  });
});

describe.each(Object.entries(DRAFTS))('an invalid schema of draft %s is rejected', (draft, $schema) => {
  const limit = draft === '4' ? '{"exclusiveMinimum":3}' : '{"exclusiveMinimum":true}';
  test.each([
    ['an unknown type', '{"properties":{"a":{"type":"strnig"}}}', '#/properties/a/type: must be '],
    ['a number for a list', '{"required":1}', '#/required: must be array'],
    ['a negative length', '{"maxLength":-1}', '#/maxLength: must be >= 0'],
    [
      'a limit of another draft',
      limit,
      /^#\/exclusiveMinimum: must be (boolean|number)|^#: must have property minimum/,
    ],
  ])('for %s', (_, text, message) => {
    const schema = JSON.stringify({ $schema, ...JSON.parse(text) });
    expect(() => jsonSchema.parse(schema, [])).toThrow(InvalidSchema);
    expect(() => jsonSchema.parse(schema, [])).toThrow(message);
  });
});

test.each([
  ['1', 'a schema must be an object, true or false'],
  ['{', /^not JSON: /],
  [`${'{"not":'.repeat(2_000)}{}${'}'.repeat(2_000)}`, 'nested deeper than 500 levels'],
])('%.20s is not a JSON schema', (text, message) => {
  expect(() => jsonSchema.parse(text, [])).toThrow(message);
});

describe('a comparison terminates', () => {
  test('for objects at the maximum nesting depth', () => {
    const deep = parse(`${'@open{a:'.repeat(249)}{}${'}'.repeat(249)}`);
    expect(jsonSchema.incompatibilities(deep, deep)).toEqual([]);
  });

  test('for definitions that all reference each other', () => {
    const names = Array.from({ length: 12 }, (_, at) => `T${at}`);
    const references = names.map((name) => ({ $ref: `#/definitions/${name}` }));
    const schema = (type: string) =>
      JSON.stringify({
        definitions: Object.fromEntries(
          names.map((name) => [
            name,
            { type: 'object', properties: { [name]: { type }, next: { oneOf: references } } },
          ]),
        ),
        oneOf: references,
      });
    const [strings, numbers] = ['string', 'number'].map((type) => jsonSchema.parse(schema(type), []));
    expect(jsonSchema.incompatibilities(strings as never, strings as never)).toEqual([]);
    expect(jsonSchema.incompatibilities(strings as never, numbers as never)).not.toEqual([]);
  });

  test('for hundreds of alternatives', () => {
    const schema = (letter: string) =>
      parse(`{oneOf:[${Array.from({ length: 500 }, (_, at) => `@string{pattern:${letter}${at}}`)}]}`);
    expect(jsonSchema.incompatibilities(schema('a'), schema('b'))).toEqual([
      'schema: too complex to be compared',
    ]);
  });

  test('for thousands of properties and patterns', () => {
    const members = (name: string) => Array.from({ length: 1_000 }, (_, at) => `${name}${at}:{}`);
    const schema = (name: string) =>
      parse(`@object{properties:{${members(name)}},patternProperties:{${members(`${name}x`)}}}`);
    expect(jsonSchema.incompatibilities(schema('a'), schema('b'))).toEqual([
      'schema: too many properties and patterns to be compared',
    ]);
  });

  test('for a schema that only references itself', () => {
    const schema = parse('{$ref:#}');
    expect(jsonSchema.incompatibilities(schema, schema)).toEqual([]);
  });
});

type Schema = Readonly<Record<string, unknown>>;
type Twins = readonly [first: Schema, second: Schema];

/**
 * Pairs of similar schemas. They use only keywords for which Confluent's rules agree with JSON Schema
 * semantics.
 */
const { twins } = fc.letrec<{ twins: Twins; object: Twins }>((tie) => ({
  twins: fc.oneof(
    { maxDepth: 3 },
    limited('string', 'minLength', 'maxLength'),
    limited('integer', 'minimum', 'maximum'),
    fc
      .tuple(fc.subarray(['a', 'b', 'c'], { minLength: 1 }), fc.subarray(['a', 'b', 'c'], { minLength: 1 }))
      .map(([one, two]): Twins => [{ enum: one }, { enum: two }]),
    fc
      .tuple(fc.subarray(['string', 'integer', 'null']), fc.subarray(['string', 'integer', 'null']))
      .map(([one, two]): Twins => [{ type: ['boolean', ...one] }, { type: ['boolean', ...two] }]),
    tie('twins').map(
      ([one, two]): Twins => [
        { type: 'array', items: one },
        { type: 'array', items: two },
      ],
    ),
    fc
      .array(tie('twins'), { minLength: 1, maxLength: 3 })
      .map((all): Twins => [{ anyOf: all.map(([one]) => one) }, { anyOf: all.map(([, two]) => two) }]),
    tie('object'),
  ),
  object: fc
    .tuple(
      fc.array(
        fc.tuple(tie('twins'), fc.constantFrom('both', 'both', 'both', 'first', 'second'), fc.boolean()),
        { maxLength: 3 },
      ),
      fc.constantFrom(undefined, false, false, { type: 'string' }),
      fc.boolean(),
    )
    .map(([fields, additionalProperties, opens]) => {
      const side = (index: 0 | 1, without: string): Schema => {
        const kept = fields.flatMap(([twin, on, required], at) =>
          on === without
            ? []
            : [
                {
                  name: 'abc'.charAt(at),
                  schema: twin[index],
                  required: required && (index === 1 || on === 'both'),
                },
              ],
        );
        return {
          type: 'object',
          properties: Object.fromEntries(kept.map(({ name, schema }) => [name, schema])),
          required: kept.filter(({ required }) => required).map(({ name }) => name),
          ...(additionalProperties !== undefined && !(opens && index === 0) && { additionalProperties }),
        };
      };
      return [side(0, 'second'), side(1, 'first')];
    }),
}));

function limited(type: string, least: string, most: string): fc.Arbitrary<Twins> {
  const limit = fc.option(fc.nat({ max: 3 }), { nil: undefined });
  const side = fc.tuple(limit, limit).map(([min, max]) => ({
    type,
    ...(min !== undefined && { [least]: min }),
    ...(max !== undefined && { [most]: max }),
  }));
  return fc.oneof(
    side.map((same): Twins => [same, same]),
    fc.tuple(side, side),
  );
}

/** A value that has the types of the schema, though it may break its limits. */
function value(schema: Schema, draw: fc.GeneratorValue): unknown {
  const { type, items, properties, anyOf } = schema as {
    type?: string;
    items: Schema;
    properties: Record<string, Schema>;
    anyOf?: Schema[];
  };
  if (anyOf) return value(anyOf[draw(fc.nat, { max: anyOf.length - 1 })] as Schema, draw);
  if (type === 'array') return Array.from({ length: draw(fc.nat, { max: 2 }) }, () => value(items, draw));
  if (type === 'object') {
    const members = Object.entries(properties).map(([name, of]) => [name, value(of, draw)] as const);
    const others = ['a', 'b', 'c', 'd'].map((name) => [name, draw(fc.constantFrom, 'x', 7)] as const);
    return Object.fromEntries([...others, ...members].filter(() => draw(fc.nat, { max: 4 }) > 0));
  }
  if (type === 'string') return 'x'.repeat(draw(fc.nat, { max: 4 }));
  if (type === 'integer') return draw(fc.nat, { max: 4 });
  return draw(fc.constantFrom, 'a', 'b', 'c', 1, null, true);
}

test('Ajv accepts the data of schemas reported as compatible', async () => {
  const ajv = new Ajv({ strict: false });
  let [readable, checked] = [0, 0];
  await fc.assert(
    fc.property(twins, fc.gen(), ([first, second], draw) => {
      const [reader, writer] = [first, second].map((schema) => jsonSchema.parse(JSON.stringify(schema), []));
      if (jsonSchema.incompatibilities(reader as never, writer as never).length > 0) return;
      readable++;
      const [accepts, wrote] = [ajv.compile(first), ajv.compile(second)];
      for (let each = 0; each < 10; each++) {
        const written = value(second, draw);
        if (!wrote(written)) continue;
        checked++;
        expect({ written, accepted: accepts(written) }).toEqual({ written, accepted: true });
      }
    }),
    { numRuns: 200 },
  );
  expect(readable).toBeGreaterThan(50);
  expect(checked).toBeGreaterThan(200);
});

test.each([
  ['499 nested subschemas', `${'{"not":'.repeat(499)}{}${'}'.repeat(499)}`],
  ['a lone surrogate in a property name', '{"properties":{"\\ud800":{}}}'],
])('a new schema with %s passes meta-schema validation', (_, text) => {
  expect(jsonSchema.canonical(jsonSchema.parse(text, [], 'new'))).toBe(text);
});
