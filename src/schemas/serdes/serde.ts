/** The part of the serdes that all formats share: registering, looking up and caching schemas. */

import type { Serde } from '../../client/index.ts';
import { bufferReusingVariants } from '../../client/serde.ts';
import { asError } from '../../platform/as-error.ts';
import type { EditionOption } from '../../platform/editions.ts';
import type { RecordHeader } from '../../protocol/records/record-batch-builder.ts';
import { Input, Output, type Writer } from './bytes.ts';
import { Cache, SchemaCache } from './cache.ts';
import { type RegistryOptions, SchemaRegistry, type SchemaText } from './registry-client.ts';
import { RegistrySession } from './registry-session.ts';
import { byTopic, type SubjectStrategy, subjectHints } from './subjects.ts';
import { headerName, idBytes, idIn, NO_TAG, tagIn, tagOf } from './wire-format.ts';

/** Options common to the Avro, JSON Schema and Protobuf serdes. `edition` defaults to that of the client that uses the serde. */
export interface SchemaOptions extends EditionOption {
  /** The schema registry: a URL, connection options, or an existing client. */
  readonly registry: string | RegistryOptions | SchemaRegistry;
  /**
   * Set to true if the serde is used for record keys. This selects the key's subject and header. Defaults to
   * false.
   */
  readonly isKey?: boolean;
  /** The subject name strategy. Defaults to `byTopic`. */
  readonly subject?: SubjectStrategy;
  /**
   * Whether the serializer registers its schema on first use. If false, the schema must already be
   * registered. Defaults to true.
   */
  readonly register?: boolean;
  /**
   * The location of the schema identifier. `value` (the default) prefixes the payload with the schema id.
   * `header` puts the schema's GUID in a record header and leaves the payload without a prefix; with
   * Confluent's registry this requires release 8. Deserializers accept both.
   */
  readonly idIn?: 'value' | 'header';
  /**
   * Rejects a value with a field that the Avro or Protobuf schema does not have, or with a number that would be rounded.
   * If false, such a field is left out, and a number is stored as the nearest float. Default false, or true with an edition.
   */
  readonly strict?: boolean;
  /**
   * If true, Avro logical types map to `Decimal`, `Date`, `TimeValue` or `Interval` instead of their
   * underlying bytes or number, and a JSON fraction with more digits than a double holds is read as a
   * `Decimal`. Default false, or true with an edition.
   */
  readonly logicalTypes?: boolean;
  /** @internal Set by `editionSerde`. */
  readonly session?: RegistrySession;
}

/** A schema with its transitive references, each listed after its dependencies. */
export interface ResolvedSchema {
  readonly text: string;
  readonly referenced: readonly { readonly name: string; readonly schema: string }[];
}

export const sizeOfSchema = ({ text, referenced }: ResolvedSchema): number =>
  referenced.reduce((sum, { schema }) => sum + schema.length, text.length);

/** Decodes a value. `indexes` is positioned at the Protobuf message indexes, after the schema id. */
type Read<T> = (value: Input, indexes: Input, headers: readonly RecordHeader[]) => T;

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

export interface SerdeFormat<T> {
  /** The schema that the application supplied. If undefined, the latest schema of the subject is used. */
  readonly own: SchemaText | undefined;
  /** The record name, for the record name strategies. */
  readonly record: string;
  /** Set to fetch schemas from the registry in binary form instead of as source text. */
  readonly form?: 'serialized';
  writer(schema: ResolvedSchema): Writer<T>;
  /** Returns the encoded Protobuf message indexes that follow the schema id. */
  indexes?(schema: ResolvedSchema): Uint8Array;
  /**
   * Returns a header to add to every record written with this schema, if one is needed. Avro uses it to mark
   * a top-level `bytes` value as having no length prefix.
   */
  marker?(schema: ResolvedSchema): RecordHeader | undefined;
  /**
   * Builds a decoder for the writer schema `schema`. `own` is the reader schema, if the application supplied
   * one.
   */
  reader(schema: ResolvedSchema, own: ResolvedSchema | undefined): Read<T>;
}

interface PreparedWriter<T> {
  readonly tag: Uint8Array;
  readonly write: Writer<T>;
  /** Headers to add to every record. They replace existing headers of the same name. */
  readonly headers: readonly RecordHeader[];
}

export function registryOf(given: SchemaOptions['registry']): SchemaRegistry {
  if (given instanceof SchemaRegistry) return given;
  return new SchemaRegistry(typeof given === 'object' ? given : { url: String(given) });
}

export function schemaSerde<T>(format: SerdeFormat<T>, options: SchemaOptions): Serde<T> {
  const {
    isKey = false,
    subject: subjectOf = byTopic,
    register = true,
    session = new RegistrySession(),
  } = options;
  const call = { session };
  const registry = registryOf(options.registry);
  const isInHeader = options.idIn === 'header';
  const { own, record, form } = format;
  const whole = async (schema: SchemaText, subject: string): Promise<ResolvedSchema> => ({
    text: schema.schema,
    referenced: await registry.referenced(schema, form, schema.subject ?? subject, call),
  });
  const idFor = async (subject: string): Promise<number> => {
    if (!own) return (await registry.version(subject, 'latest', undefined, call)).id;
    return register ? registry.register(subject, own, call) : registry.idOf(subject, own, call);
  };
  const loadWriter = async (topic: string): Promise<PreparedWriter<T>> => {
    const subject = subjectOf({ topic, record, isKey });
    const id = await idFor(subject);
    const found = await registry.schema(id, form, subject, call);
    const schema = await whole(found, subject);
    const named = isInHeader ? found.guid : id;
    if (named === undefined)
      throw new TypeError('this registry does not support schema GUIDs: omit the idIn option');
    const tag = tagOf(named, format.indexes?.(schema) ?? NOTHING);
    const headers = [isInHeader ? { key: headerName(isKey), value: tag } : [], format.marker?.(schema) ?? []];
    return { tag, write: format.writer(schema), headers: headers.flat() };
  };
  const writers = new Cache(
    (topic: string) => session.retrying(() => loadWriter(topic)),
    undefined,
    session.generation,
  );
  const readers = new SchemaCache(
    async (id, subject) => {
      const written = await whole(await registry.schema(id, form, subject, call), subject);
      const size = sizeOfSchema(written);
      const wanted = own && (await whole(own, subject));
      try {
        return { read: format.reader(written, wanted), size };
      } catch (error) {
        // The reader and writer schemas are incompatible, so a retry cannot help. A consumer may skip the
        // record.
        throw Object.assign(asError(error), { retriable: false });
      }
    },
    ({ size }) => size,
    session.generation,
  );
  const hintFor = subjectHints(subjectOf, record, isKey);
  const intoBuffer = () => {
    let output = new Output();
    let written: Uint8Array | undefined;
    return (value: T, topic: string) => {
      const { tag, write } = writers.current(topic);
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
    headersFor(topic, headers) {
      const needed = isInHeader || writers.has(topic) ? writers.get(topic).headers : [];
      if (headers.length === 0) return needed;
      // Headers copied from another record may still identify that record's schema, so remove those.
      const key = headerName(isKey);
      const isReplaced = (name: string) => name === key || needed.some((each) => each.key === name);
      return [...headers.filter((each) => !isReplaced(each.key)), ...needed];
    },
    // A value without a schema id needs no loading. `deserialize` rejects it.
    prepareFor(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      return tag && readers.load(idIn(tag), hintFor(topic));
    },
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      if (!tag) throw new TypeError(NO_TAG);
      const indexes = new Input(tag, idBytes(tag));
      return readers
        .get(idIn(tag), hintFor(topic))
        .read(tag === bytes ? indexes : new Input(bytes, 0), indexes, headers);
    },
  };
}

const NOTHING = new Uint8Array(0);
const BUFFER_BYTES_KEPT_MAX = 4 * 1024 * 1024;
