/** Decodes and encodes records of any schema language as typed values, for the command line, the sinks and the console. */

import type { RecordHeader } from '../protocol/record-batch-builder.ts';
import type { SchemaType } from '../registry/formats/format.ts';
import type { ConformOptions } from '../values/conform.ts';
import type { Type, Typed } from '../values/type.ts';
import type { Value } from '../values/value.ts';
import { avroCodec } from './avro/codec.ts';
import { Input } from './bytes.ts';
import { SchemaCache } from './cache.ts';
import type { Codec } from './codec.ts';
import { jsonSchemaCodec } from './json-schema/codec.ts';
import { protobufCodec } from './protobuf/codec.ts';
import type { SchemaRegistry } from './registry-client.ts';
import { type ResolvedSchema, registryOf, type SchemaOptions, sizeOfSchema } from './serde.ts';
import { idBytes, idIn, NO_TAG, type Origin, type SchemaId, tagIn, tagOf } from './wire-format.ts';

export interface Decoded extends Typed {
  readonly schemaId: SchemaId;
  readonly schemaType: SchemaType;
}

/** Encodes with one version of a subject. */
export interface SubjectEncoder<Id extends SchemaId = number> {
  readonly type: Type;
  readonly schemaId: Id;
  readonly schemaType: SchemaType;
  /** The schema id prefix that `encode` writes before the payload. */
  readonly tag: Uint8Array;
  /** Add these to every record. */
  readonly headers: readonly RecordHeader[];
  /** Returns the schema id and the payload. @throws ValueError unless the schema holds the value exactly */
  encode(value: Value, options?: ConformOptions): Uint8Array;
}

export interface EncoderOptions {
  readonly isKey?: boolean;
  /** The full name of a Protobuf message; the first in the file by default. */
  readonly message?: string | undefined;
}

const CODECS: Readonly<Record<SchemaType, (schema: ResolvedSchema) => Codec>> = {
  AVRO: avroCodec,
  JSON: jsonSchemaCodec,
  PROTOBUF: protobufCodec,
};

interface Loaded {
  readonly schemaType: SchemaType;
  readonly size: number;
  /** An error if the schema cannot be used. It is cached, because loading the schema again would not help. */
  readonly codec: Codec | Error;
}

export class TypedSchemas {
  readonly #registry: SchemaRegistry;
  readonly #prefix: string;
  readonly #schemas: SchemaCache<Loaded>;

  /** @param context the context in which the ids of records are looked up, such as `.team` */
  constructor(registry: SchemaOptions['registry'], context?: string) {
    this.#registry = registryOf(registry);
    this.#prefix = context ? `:${context.startsWith('.') ? '' : '.'}${context}:` : '';
    this.#schemas = new SchemaCache(
      (id, subject) => this.#load(id, subject),
      ({ size }) => size,
    );
  }

  /**
   * Loads the schema that a key or value names. Returns undefined if it is loaded, or if the bytes name none.
   * The promise rejects with a `SchemaRegistryError`: 40403 for an unknown id.
   */
  prepareFor(bytes: Uint8Array, origin: Origin): Promise<void> | undefined {
    const tag = tagIn(bytes, origin.headers, origin.isKey);
    return tag && this.#schemas.load(idIn(tag), this.#subjectOf(origin));
  }

  /** Requires `prepareFor`. @throws Error if the bytes name no schema, or are not a value of it */
  decode(bytes: Uint8Array, origin: Origin): Decoded {
    const tag = tagIn(bytes, origin.headers, origin.isKey);
    if (!tag) throw new TypeError(NO_TAG);
    const schemaId = idIn(tag);
    const { codec, schemaType } = this.#schemas.get(schemaId, this.#subjectOf(origin));
    if (codec instanceof Error) throw codec;
    const indexes = new Input(tag, idBytes(tag));
    const { value, type } = codec.decode(tag === bytes ? indexes : new Input(bytes, 0), indexes, origin);
    return { value, type, schemaId, schemaType };
  }

  /** Encodes with the latest version of a subject. */
  async encoder(subject: string, { isKey = false, message }: EncoderOptions = {}): Promise<SubjectEncoder> {
    const { id } = await this.#registry.version(subject);
    return encoderOf(id, await this.#load(id, subject), isKey, message);
  }

  /** Encodes with the schema that a decoded record named. */
  async encoderById(id: SchemaId, origin: Origin, message?: string): Promise<SubjectEncoder<SchemaId>> {
    return encoderOf(id, await this.#load(id, this.#subjectOf(origin)), origin.isKey, message);
  }

  #subjectOf({ topic, isKey }: Origin): string {
    return `${this.#prefix}${topic}-${isKey ? 'key' : 'value'}`;
  }

  async #load(id: SchemaId, subject: string): Promise<Loaded> {
    let found = await this.#registry.schema(id, undefined, subject);
    const { schemaType = 'AVRO' } = found;
    const form = schemaType === 'PROTOBUF' ? 'serialized' : undefined;
    if (form) found = await this.#registry.schema(id, form, subject);
    const referenced = await this.#registry.referenced(found, form, found.subject ?? subject);
    const schema = { text: found.schema, referenced };
    const size = sizeOfSchema(schema);
    try {
      return { schemaType, size, codec: CODECS[schemaType](schema) };
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      return { schemaType, size, codec: new TypeError(`schema ${id} cannot be used: ${reason}`, { cause }) };
    }
  }
}

function encoderOf<Id extends SchemaId>(
  schemaId: Id,
  { codec, schemaType }: Loaded,
  isKey: boolean,
  message: string | undefined,
): SubjectEncoder<Id> {
  if (codec instanceof Error) throw codec;
  const encoder = codec.encoder(message);
  const tag = tagOf(schemaId, encoder.indexes);
  return {
    type: encoder.type,
    schemaId,
    schemaType,
    tag,
    headers: encoder.headers?.(isKey) ?? [],
    encode(value, options = {}) {
      const payload = encoder.encode(value, options);
      const bytes = new Uint8Array(tag.length + payload.length);
      bytes.set(tag);
      bytes.set(payload, tag.length);
      return bytes;
    },
  };
}
