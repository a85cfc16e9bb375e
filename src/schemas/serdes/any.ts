import type { Serde } from '../../client/index.ts';
import { avro } from './avro.ts';
import { Cache, SchemaCache } from './cache.ts';
import { editionSerde, reportProblems, type SerdeUser } from './edition.ts';
import { jsonSchema } from './json-schema.ts';
import type { SchemaOptions } from './options.ts';
import { protobuf } from './protobuf.ts';
import { RegistrySession } from './registry-session.ts';
import { isMissing, registryOf } from './schema-loader.ts';
import { byTopic, subjectHints } from './subjects.ts';
import { idIn, NO_TAG, tagFinder } from './wire-format.ts';

/**
 * Creates a serde for any schema format. It reads each value with the schema that the record names, and
 * writes with the latest schema of the subject. Use it in tools that do not know the format in advance.
 */
export function anySchema(options: Omit<SchemaOptions, 'register'>): Serde<unknown> {
  return editionSerde({ name: 'anySchema', options: [] }, options, anySerde);
}

function anySerde(options: SchemaOptions, user: SerdeUser): Serde<unknown> {
  const registry = registryOf(options.registry);
  const shared = { ...options, registry };
  const serdes = {
    AVRO: avro(shared),
    JSON: jsonSchema(shared),
    PROTOBUF: protobuf<object>(shared) as Serde<unknown>,
  };
  const { subject = byTopic, place, isKey = place !== undefined, session = new RegistrySession() } = options;
  const tagIn = tagFinder(options);
  const ofTopic = new Cache(
    async (topic: string) => {
      reportProblems(user);
      const latest = (ofKey: boolean) =>
        session.retrying(() =>
          registry.version(subject({ topic, record: '', isKey: ofKey }), 'latest', undefined, { session }),
        );
      // The serde of the format warns if only the subject of the values exists.
      const { schemaType = 'AVRO' } = await latest(isKey).catch((error: unknown) =>
        place === 'keyOnly' && isMissing(error)
          ? latest(false).catch(() => Promise.reject(error))
          : Promise.reject(error),
      );
      return serdes[schemaType];
    },
    undefined,
    session.generation,
  );
  const hintFor = subjectHints(subject, '', isKey);
  const ofId = new SchemaCache(
    async (id, hint) => {
      reportProblems(user);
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
    const tag = tagIn(bytes, headers);
    if (!tag) return undefined;
    const loading = ofId.load(idIn(tag), hintFor(topic));
    if (loading) return loading.then(() => prepareFor(bytes, topic, headers));
    return ofId.get(idIn(tag), hintFor(topic)).prepareFor?.(bytes, topic, headers);
  };
  return {
    prepare,
    prepareFor,
    idGeneration: session.generation,
    readsProperty: () => true,
    serialize: (value, topic) => ofTopic.get(topic).serialize(value, topic),
    headersFor: (topic, headers) => ofTopic.get(topic).headersFor?.(topic, headers) ?? headers,
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers);
      if (!tag) throw new TypeError(NO_TAG);
      return ofId.get(idIn(tag), hintFor(topic)).deserialize(bytes, topic, headers);
    },
  };
}
