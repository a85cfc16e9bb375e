import type { Serde } from '../client/index.ts';
import { avro } from './avro.ts';
import { Cache } from './cache.ts';
import { jsonSchema } from './json-schema.ts';
import { protobuf } from './protobuf.ts';
import { registryOf, type SchemaOptions } from './serde.ts';
import { byTopic } from './subjects.ts';
import { idIn, NO_TAG, type SchemaId, tagIn } from './wire-format.ts';

/**
 * Reads values in whichever language their schema is, and writes with the latest schema of the subject: for tools that know
 * neither.
 */
export function anySchema(options: Omit<SchemaOptions, 'register'>): Serde<unknown> {
  const registry = registryOf(options.registry);
  const shared = { ...options, registry };
  const languages = {
    AVRO: avro(shared),
    JSON: jsonSchema(shared),
    PROTOBUF: protobuf<object>(shared) as Serde<unknown>,
  };
  const { subject = byTopic, isKey = false } = options;
  const ofTopic = new Cache(async (topic: string) => {
    const { schemaType = 'AVRO' } = await registry.version(subject({ topic, record: '', isKey }));
    return languages[schemaType];
  });
  const ofId = new Cache(async (id: SchemaId) => {
    const { schemaType = 'AVRO' } = await registry.schema(id);
    return languages[schemaType];
  });
  return {
    prepare: (topic) => ofTopic.load(topic) ?? ofTopic.get(topic).prepare?.(topic),
    serialize: (value, topic) => ofTopic.get(topic).serialize(value, topic),
    headersFor: (topic, headers) => ofTopic.get(topic).headersFor?.(topic, headers) ?? headers,
    prepareFor(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      if (!tag) return undefined;
      const id = idIn(tag);
      return ofId.load(id) ?? ofId.get(id).prepareFor?.(bytes, topic, headers);
    },
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      if (!tag) throw new TypeError(NO_TAG);
      return ofId.get(idIn(tag)).deserialize(bytes, topic, headers);
    },
  };
}
