/** Resolves the many ways in which version 3 of the REST Proxy API names the format of a key or value. */

import type { SchemaRegistry, SchemaText } from '../../schemas/serdes/registry-client.ts';
import { excerpt } from '../../values/json.ts';
import { isFields } from '../../values/value.ts';
import { jsonOf } from '../body.ts';
import { badRequest } from '../errors.ts';
import type { Members } from '../fields.ts';
import type { Call } from '../host.ts';
import { type Encoder, idOfSchema, registryFor, type Schemas } from '../schemas.ts';
import { PLAIN_FORMATS, type PlainFormat, SCHEMA_TYPES } from './formats.ts';

export const SCHEMA_FIELDS = ['subject', 'subject_name_strategy', 'schema_id', 'schema_version', 'schema'];

export interface ResolvedFormat {
  readonly format: PlainFormat | Encoder;
  /** The members of the delivery report that describe the format. */
  readonly report: object;
}

export async function resolveFormat(
  call: Call,
  schemas: Schemas,
  data: Members,
  part: 'key' | 'value',
): Promise<ResolvedFormat> {
  const type = data.text('type');
  const given = SCHEMA_FIELDS.filter((name) => (data.get(name) ?? null) !== null);
  if (type !== undefined && Object.hasOwn(PLAIN_FORMATS, type)) {
    if (given.length > 0) throw badRequest(`${given[0]} cannot be used with the type ${type}`);
    return { format: type as PlainFormat, report: { type } };
  }
  if (type !== undefined && !SCHEMA_TYPES.has(type))
    throw badRequest(
      `the type ${excerpt(type)} is not one of ${[...Object.keys(PLAIN_FORMATS), ...SCHEMA_TYPES.keys()].join(', ')}`,
    );
  for (const prefix of ['subject', 'schema']) {
    const rivals = given.filter((name) => name.startsWith(prefix));
    if (rivals.length > 1) throw badRequest(`set only one of ${rivals.join(' and ')}`);
  }
  const registry = registryFor(call.host, call.from);
  const text = await schemaOf(registry, data);
  const subject =
    data.text('subject') ?? subjectOf(data.text('subject_name_strategy'), call.name, part, text);
  if (text && given.includes('schema')) await idOfSchema(registry, subject, text);
  const { id, version } = await (text
    ? registry.lookUp(subject, text)
    : registry.version(subject, data.integer('schema_version')));
  const format = await schemas.encoder(
    call,
    { id: data.integer('schema_id') ?? id, subject },
    part === 'key',
  );
  const actual = format.schemaType === 'JSON' ? 'JSONSCHEMA' : format.schemaType;
  if (type !== undefined && type !== actual)
    throw badRequest(`the schema ${id} has the type ${actual}, not ${type}`);
  return { format, report: { type: actual, subject, schema_id: format.schemaId, schema_version: version } };
}

async function schemaOf(registry: SchemaRegistry, data: Members): Promise<SchemaText | undefined> {
  const [id, schema] = [data.integer('schema_id'), data.text('schema')];
  if (id !== undefined) {
    const found = await registry.schema(id, undefined, data.text('subject'));
    return {
      schema: found.schema,
      schemaType: found.schemaType ?? 'AVRO',
      references: found.references ?? [],
    };
  }
  if (schema === undefined) return undefined;
  const schemaType = SCHEMA_TYPES.get(data.text('type') ?? '');
  if (!schemaType) throw badRequest('a schema requires a type');
  return { schema, schemaType };
}

function subjectOf(
  strategy: string | undefined,
  topic: string,
  part: string,
  text: SchemaText | undefined,
): string {
  if (strategy === undefined || strategy === 'TOPIC_NAME') return `${topic}-${part}`;
  if (strategy !== 'RECORD_NAME' && strategy !== 'TOPIC_RECORD_NAME')
    throw badRequest('subject_name_strategy must be one of TOPIC_NAME, RECORD_NAME, TOPIC_RECORD_NAME');
  const name = text && recordNameOf(text);
  if (!name) throw badRequest(`${strategy} requires the schema or schema_id of a named record`);
  return strategy === 'RECORD_NAME' ? name : `${topic}-${name}`;
}

/** Returns the full name of an Avro record or of the first Protobuf message, or the title of a JSON Schema. */
function recordNameOf({ schema, schemaType }: SchemaText): string | undefined {
  if (schemaType === 'PROTOBUF') return firstMessageOf(schema);
  const json = jsonOf(schema);
  if (!isFields(json)) return undefined;
  const [name, namespace] =
    schemaType === 'JSON' ? [json.get('title')] : [json.get('name'), json.get('namespace')];
  if (typeof name !== 'string') return undefined;
  return typeof namespace === 'string' && namespace !== '' && !name.includes('.')
    ? `${namespace}.${name}`
    : name;
}

/** Matches a comment, or captures a token. Unterminated comments and strings match too, so that nothing is scanned twice. */
const PROTO_TOKEN =
  /\/\/[^\n]*|\/\*[\s\S]*?(?:\*\/|$)|("[^"\\]*(?:\\.[^"\\]*)*"?|'[^'\\]*(?:\\.[^'\\]*)*'?|[\w.]+|\S)/g;

/** Only scans the text, because parsing it can take quadratic time. The registry parses it later, within its budget. */
function firstMessageOf(schema: string): string | undefined {
  const first = new Map<string, string>();
  let [depth, previous] = [0, ''];
  for (const [, token] of schema.matchAll(PROTO_TOKEN)) {
    if (token === undefined) continue;
    const isName = depth === 0 && (previous === 'package' || previous === 'message') && /^\w/.test(token);
    if (isName && !first.has(previous)) first.set(previous, token);
    if (token === '{') depth++;
    if (token === '}') depth--;
    previous = token;
  }
  const [scope, name] = [first.get('package'), first.get('message')];
  return scope && name ? `${scope}.${name}` : name;
}
