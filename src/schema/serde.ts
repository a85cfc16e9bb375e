/** The common part of the serializers of all languages: they register or find their schema, and remember it. */

import type { Serde } from '../client/index.ts';
import { reusing } from '../client/serde.ts';
import { asError } from '../platform/as-error.ts';
import type { RecordHeader } from '../protocol/record-batch-builder.ts';
import { Input, Output, type Writer } from './bytes.ts';
import { Cache, SchemaCache } from './cache.ts';
import { type RegistryOptions, SchemaRegistry, type SchemaText } from './registry-client.ts';
import { byTopic, type SubjectStrategy, subjectHints } from './subjects.ts';
import { headerName, idBytes, idIn, NO_TAG, tagIn, tagOf } from './wire-format.ts';

export interface SchemaOptions {
  /** Where the schema registry is: its URL, or what to ask it with. */
  readonly registry: string | RegistryOptions | SchemaRegistry;
  /** The serializer is for keys. */
  readonly isKey?: boolean;
  /** Names the subject; `byTopic` unless set. */
  readonly subject?: SubjectStrategy;
  /** Registers the schema of the producer; by default. Otherwise it has to be there. */
  readonly register?: boolean;
  /**
   * The place where a record names its schema: in front of the value, unless set, or in a header, by its guid. The value is then
   * as other readers know it. Consumers find both. Confluent's registry has guids since release 8.
   */
  readonly idIn?: 'value' | 'header';
  /**
   * Rejects a value with a field that the Avro or Protobuf schema does not have, or with a number that would be rounded.
   * By default such a field is left out, and a number is stored as the nearest float.
   */
  readonly strict?: boolean;
  /**
   * Avro's logical types are a `Decimal`, `Date`, `TimeValue` or `Interval` rather than the bytes or the number that is stored.
   * A JSON number with more digits than a double holds is a `Decimal`.
   */
  readonly logicalTypes?: boolean;
}

/** A schema with all that it refers to, each behind those that it needs itself. */
export interface WholeSchema {
  readonly text: string;
  readonly referenced: readonly { readonly name: string; readonly schema: string }[];
}

export const sizeOfSchema = ({ text, referenced }: WholeSchema): number =>
  referenced.reduce((sum, { schema }) => sum + schema.length, text.length);

/** Reads a value. `place` is where that of the message follows the id of its schema. */
type Read<T> = (value: Input, place: Input, headers: readonly RecordHeader[]) => T;

/** Reads a schema that is JSON. A type alone is a text within that: `'"string"'`. @throws TypeError if it is not */
export function parsedSchema(schema: string): unknown {
  try {
    return JSON.parse(schema);
  } catch (cause) {
    throw new TypeError(
      `schema: ${schema.slice(0, 80)} is no JSON, which ${JSON.stringify(schema.slice(0, 80))} would be`,
      { cause },
    );
  }
}

export interface Language<T> {
  /** The schema of the producer; without one, the latest of the subject is used. */
  readonly own: SchemaText | undefined;
  /** The name of what the schema describes, for subjects that are named by it. */
  readonly record: string;
  /** The form in which it wants schemas from the registry; as they were written unless set. */
  readonly form?: 'serialized';
  writer(schema: WholeSchema): Writer<T>;
  /** Follows the id of the schema: Protobuf has the place of the message in it there. */
  place?(schema: WholeSchema): Uint8Array;
  /** A header that every record of the schema needs. */
  marker?(schema: WholeSchema): RecordHeader | undefined;
  /** Reads what was written with one schema as the producer's own has it. */
  reader(schema: WholeSchema, own: WholeSchema | undefined): Read<T>;
}

interface Ready<T> {
  readonly tag: Uint8Array;
  readonly write: Writer<T>;
  /** They replace headers of the same name. */
  readonly headers: readonly RecordHeader[];
}

export function registryOf(given: SchemaOptions['registry']): SchemaRegistry {
  if (given instanceof SchemaRegistry) return given;
  return new SchemaRegistry(typeof given === 'object' ? given : { url: String(given) });
}

export function schemaSerde<T>(language: Language<T>, options: SchemaOptions): Serde<T> {
  const { isKey = false, subject: subjectOf = byTopic, register = true } = options;
  const registry = registryOf(options.registry);
  const isInHeader = options.idIn === 'header';
  const { own, record, form } = language;
  const whole = async (schema: SchemaText, subject: string): Promise<WholeSchema> => ({
    text: schema.schema,
    referenced: await registry.referenced(schema, form, schema.subject ?? subject),
  });
  const idFor = async (subject: string): Promise<number> => {
    if (!own) return (await registry.version(subject)).id;
    return register ? registry.register(subject, own) : registry.idOf(subject, own);
  };
  const writers = new Cache<string, Ready<T>>(async (topic) => {
    const subject = subjectOf({ topic, record, isKey });
    const id = await idFor(subject);
    const found = await registry.schema(id, form, subject);
    const schema = await whole(found, subject);
    const named = isInHeader ? found.guid : id;
    if (named === undefined) throw new TypeError('this registry has no guids: leave out idIn');
    const tag = tagOf(named, language.place?.(schema) ?? NOTHING);
    const headers = [
      isInHeader ? { key: headerName(isKey), value: tag } : [],
      language.marker?.(schema) ?? [],
    ];
    return { tag, write: language.writer(schema), headers: headers.flat() };
  });
  const readers = new SchemaCache(
    async (id, subject) => {
      const written = await whole(await registry.schema(id, form, subject), subject);
      const size = sizeOfSchema(written);
      const wanted = own && (await whole(own, subject));
      try {
        return { read: language.reader(written, wanted), size };
      } catch (error) {
        // The schemas do not fit, however often they are loaded. A consumer may skip such a record.
        throw Object.assign(asError(error), { retriable: false });
      }
    },
    ({ size }) => size,
  );
  const hintFor = subjectHints(subjectOf, record, isKey);
  const intoBuffer = () => {
    let output = new Output();
    let written: Uint8Array | undefined;
    return (value: T, topic: string) => {
      const { tag, write } = writers.get(topic);
      if (output.length > BUFFER_BYTES_KEPT_MAX) {
        output = new Output();
        written = undefined;
      }
      if (isInHeader) return output.upTo(write(value, output, 0));
      // Values in a row have the same tag, and leave it where it is.
      if (written !== tag) output.raw(0, tag);
      written = tag;
      return output.upTo(write(value, output, tag.length));
    };
  };
  const write = intoBuffer();
  const serialize = (value: T, topic: string) => new Uint8Array(write(value, topic));
  reusing.set(serialize, intoBuffer);
  return {
    prepare: (topic) => writers.load(topic),
    serialize,
    headersFor(topic, headers) {
      const needed = isInHeader || writers.has(topic) ? writers.get(topic).headers : [];
      if (headers.length === 0) return needed;
      // Headers that were taken over from another record may still name the schema of that one.
      const key = headerName(isKey);
      const isReplaced = (name: string) => name === key || needed.some((each) => each.key === name);
      return [...headers.filter((each) => !isReplaced(each.key)), ...needed];
    },
    // A value without a schema is refused when it is read.
    prepareFor(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      return tag && readers.load(idIn(tag), hintFor(topic));
    },
    deserialize(bytes, topic, headers = []) {
      const tag = tagIn(bytes, headers, isKey);
      if (!tag) throw new TypeError(NO_TAG);
      const place = new Input(tag, idBytes(tag));
      return readers
        .get(idIn(tag), hintFor(topic))
        .read(tag === bytes ? place : new Input(bytes, 0), place, headers);
    },
  };
}

const NOTHING = new Uint8Array(0);
const BUFFER_BYTES_KEPT_MAX = 4 * 1024 * 1024;
