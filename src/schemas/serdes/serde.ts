/** The part of the serdes that all formats share: the caches of writers and readers, and the wire format. */

import type { Serde } from '../../client/index.ts';
import { bufferReusingVariants } from '../../core/client/serde.ts';
import { Input, Output } from './bytes.ts';
import { Cache, SchemaCache } from './cache.ts';
import type { SerdeUser } from './edition.ts';
import type { SchemaOptions } from './options.ts';
import { SchemaLoader, type SerdeFormat } from './schema-loader.ts';
import { byTopic, subjectHints } from './subjects.ts';
import { headerName, idBytes, idIn, NO_TAG, tagFinder } from './wire-format.ts';

/**
 * Parses the JSON text of a schema. A primitive Avro type needs its own quotes: `'"string"'`.
 * @throws TypeError for invalid JSON
 */
export function parsedSchema(schema: string): unknown {
  try {
    return JSON.parse(schema);
  } catch (cause) {
    throw new TypeError(
      `schema: ${schema.slice(0, 80)} is not valid JSON; a type name needs quotes, as in ${JSON.stringify(schema.slice(0, 80))}`,
      { cause },
    );
  }
}

/** Returns the text of each schema that the option `schema` or `schemas` holds. */
export function ownSchemas(
  schema: string | object | undefined,
  schemas?: readonly (string | object)[],
): string[] {
  if (schemas !== undefined && (schema !== undefined || !Array.isArray(schemas) || schemas.length === 0))
    throw new TypeError('schemas must be a list of at least one schema, and replaces the option schema');
  const given = schemas ?? (schema === undefined ? [] : [schema]);
  return given.map((each) => (typeof each === 'string' ? each : JSON.stringify(each)));
}

export function schemaSerde<T>(format: SerdeFormat<T>, options: SchemaOptions, user: SerdeUser): Serde<T> {
  const { types } = format;
  const names = new Set(types.map(({ record }) => record));
  if (types.length > 1 && (names.has('') || names.size < types.length))
    throw new TypeError('each of several types needs a name of its own; in JSON Schema, that is its title');
  const loader = new SchemaLoader(format, options, user);
  const { session, isKey } = loader;
  const writers = new Cache(
    (topic: string) => session.retrying(() => loader.writers(topic)),
    undefined,
    session.generation,
  );
  const readers = new SchemaCache(
    (id, subject) => loader.reader(id, subject),
    ({ size }) => size,
    session.generation,
  );
  const isInHeader = options.idIn === 'header';
  const hintFor = subjectHints(options.subject ?? byTopic, types[0]?.record ?? '', isKey);
  const tagIn = tagFinder(options);
  const intoBuffer = () => {
    let output = new Output();
    let written: Uint8Array | undefined;
    return (value: T, topic: string) => {
      const ofTopic = writers.current(topic);
      ofTopic.latest = ofTopic.choose(value);
      const { tag, write } = ofTopic.latest;
      if (output.length > BUFFER_BYTES_KEPT_MAX) {
        output = new Output();
        written = undefined;
      }
      if (isInHeader) return output.upTo(write(value, output, 0));
      // The output buffer is reused, and still starts with the previous value's schema id prefix. Write the
      // prefix only if it has changed.
      if (written !== tag) output.raw(0, tag);
      written = tag;
      return output.upTo(write(value, output, tag.length));
    };
  };
  const write = intoBuffer();
  const serialize = (value: T, topic: string) => new Uint8Array(write(value, topic));
  bufferReusingVariants.set(serialize, intoBuffer);
  return {
    prepare: (topic) => writers.load(topic),
    serialize,
    idGeneration: session.generation,
    readsProperty: propertyFilter(format),
    headersFor(topic, headers) {
      const needed = isInHeader || writers.has(topic) ? writers.get(topic).latest.headers : [];
      if (headers.length === 0) return needed;
      // Headers copied from another record may still identify that record's schema, so remove those.
      const key = headerName(isKey);
      const isReplaced = (name: string) => name === key || needed.some((each) => each.key === name);
      return [...headers.filter((each) => !isReplaced(each.key)), ...needed];
    },
    // A value without a schema id needs no loading. `deserialize` rejects it.
    prepareFor(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers);
      return tag && readers.load(idIn(tag), hintFor(topic));
    },
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers);
      if (!tag) throw new TypeError(NO_TAG);
      const indexes = new Input(tag, idBytes(tag));
      return readers
        .get(idIn(tag), hintFor(topic))
        .read(tag === bytes ? indexes : new Input(bytes, 0), indexes, headers);
    },
  };
}

/** A getter may have effects, such as a query. So only those whose name occurs in the schema are read, if it is known. */
function propertyFilter({
  type,
  types,
}: Pick<SerdeFormat<never>, 'type' | 'types'>): (name: string) => boolean | undefined {
  if (types.some(({ own }) => !own || own.references?.length)) return () => true;
  const folded = (text: string): string => text.replaceAll('_', '').toLowerCase();
  const words = new Set(types.flatMap(({ own }) => folded(`${own?.schema}`).split(/\W+/)));
  return (name) => words.has(folded(name)) || (type === 'JSON' ? undefined : false);
}

const BUFFER_BYTES_KEPT_MAX = 4 * 1024 * 1024;
