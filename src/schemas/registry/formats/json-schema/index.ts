/**
 * The JSON Schema format (drafts 4, 6, 7, 2019-09 and 2020-12), with the canonical form and compatibility
 * rules of Confluent's registry.
 */
import { InvalidSchema, type SchemaFormat } from '../format.ts';
import { isObject, type Json, readJson, sortedJson, writeJson } from '../json.ts';
import { jsonSchemaIncompatibilities } from './compatibility.ts';
import { checkJsonSchema } from './meta-schema.ts';
import { References } from './references.ts';
import { readShape, type Shape } from './shapes.ts';

interface JsonSchema {
  readonly json: Json;
  readonly shape: Shape;
}

export const jsonSchema: SchemaFormat<JsonSchema> = {
  type: 'JSON',
  parse(text, references, origin = 'new') {
    const json = readJson(text);
    if (!isObject(json) && typeof json !== 'boolean')
      throw new InvalidSchema('a schema must be an object, true or false');
    const draft = isObject(json) ? String(json.get('$schema') ?? '') : '';
    if (origin === 'new') checkJsonSchema(JSON.parse(text), draft);
    const isModern = /draft\/20/.test(draft);
    return { json, shape: readShape(json, new References(json, references), isModern, origin === 'stored') };
  },
  canonical: ({ json }) => writeJson(json),
  normalized: ({ json }) => sortedJson(json),
  fieldNames({ json }) {
    const properties = isObject(json) ? json.get('properties') : undefined;
    return isObject(properties) ? [...properties.keys()] : [];
  },
  recordNames({ json }) {
    const title = isObject(json) ? json.get('title') : undefined;
    return typeof title === 'string' ? [title] : [];
  },
  incompatibilities: (reader, writer) => jsonSchemaIncompatibilities(reader.shape, writer.shape),
};
