import type { Serde } from '../../client/index.ts';
import { avro } from './avro.ts';
import { Cache, SchemaCache } from './cache.ts';
import { editionSerde } from './edition.ts';
import { jsonSchema } from './json-schema.ts';
import { protobuf } from './protobuf.ts';
import { RegistrySession } from './registry-session.ts';
import { registryOf, type SchemaOptions } from './serde.ts';
import { byTopic, subjectHints } from './subjects.ts';
import { idIn, NO_TAG, tagIn } from './wire-format.ts';

/**
 * Creates a serde for any schema format. It reads each value with the schema that the record names, and
 * writes with the latest schema of the subject. Use it in tools that do not know the format in advance.
 */
export function anySchema(options: Omit<SchemaOptions, 'register'>): Serde<unknown> {
  return editionSerde(options, anySerde);
}

function anySerde(options: SchemaOptions): Serde<unknown> {
  const registry = registryOf(options.registry);
  const shared = { ...options, registry };
  const serdes = {
    AVRO: avro(shared),
    JSON: jsonSchema(shared),
    PROTOBUF: protobuf<object>(shared) as Serde<unknown>,
  };
  const { subject = byTopic, isKey = false, session = new RegistrySession() } = options;
  const ofTopic = new Cache(
    async (topic: string) => {
      const { schemaType = 'AVRO' } = await session.retrying(() =>
        registry.version(subject({ topic, record: '', isKey }), 'latest', undefined, { session }),
      );
      return serdes[schemaType];
    },
    undefined,
    session.generation,
  );
  const hintFor = subjectHints(subject, '', isKey);
  const ofId = new SchemaCache(
    async (id, hint) => {
      const { schemaType = 'AVRO' } = await registry.schema(id, undefined, hint, { session });
      return serdes[schemaType];
    },
    undefined,
    session.generation,
  );
  const prepare = (topic: string): Promise<void> | undefined => {
    const loading = ofTopic.load(topic);
    return loading ? loading.then(() => prepare(topic)) : ofTopic.get(topic).prepare?.(topic);
  };
  const prepareFor: NonNullable<Serde<unknown>['prepareFor']> = (bytes, topic, headers = []) => {
    const tag = tagIn(bytes, headers, isKey);
    if (!tag) return undefined;
    const loading = ofId.load(idIn(tag), hintFor(topic));
    if (loading) return loading.then(() => prepareFor(bytes, topic, headers));
    return ofId.get(idIn(tag), hintFor(topic)).prepareFor?.(bytes, topic, headers);
  };
  return {
    prepare,
    prepareFor,
    idGeneration: session.generation,
    serialize: (value, topic) => ofTopic.get(topic).serialize(value, topic),
    headersFor: (topic, headers) => ofTopic.get(topic).headersFor?.(topic, headers) ?? headers,
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      if (!tag) throw new TypeError(NO_TAG);
      return ofId.get(idIn(tag), hintFor(topic)).deserialize(bytes, topic, headers);
    },
  };
}
