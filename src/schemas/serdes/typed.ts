/** Decodes and encodes records of any schema language as typed values, for the command line, the sinks and the console. */

import type { JsonContext } from '../../core/client/json-options.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { ConformOptions } from '../../values/conform.ts';
import type { Type, Typed } from '../../values/type.ts';
import type { Value } from '../../values/value.ts';
import type { SchemaType } from '../registry/formats/format.ts';
import { avroCodec } from './avro/codec.ts';
import { Input } from './bytes.ts';
import { SchemaCache } from './cache.ts';
import type { Codec } from './codec.ts';
import { jsonSchemaCodec } from './json-schema/codec.ts';
import type { SchemaOptions } from './options.ts';
import { protobufCodec } from './protobuf/codec.ts';
import type { SchemaRegistry } from './registry-client.ts';
import { RegistrySession } from './registry-session.ts';
import { type ResolvedSchema, registryOf, sizeOfSchema } from './schema-loader.ts';
import { idBytes, idIn, NO_TAG, type Origin, type SchemaId, tagIn, tagOf } from './wire-format.ts';

export interface Decoded extends Typed {
  readonly schemaId: SchemaId;
  readonly schemaType: SchemaType;
}

/** Encodes keys or values with one registered schema version. */
export interface SubjectEncoder<Id extends SchemaId = number> {
  readonly type: Type;
  readonly schemaId: Id;
  readonly schemaType: SchemaType;
  /** The schema id prefix that `encode` writes before the payload. */
  readonly tag: Uint8Array;
  /** The headers that the caller must add to every record written with this encoder. */
  readonly headers: readonly RecordHeader[];
  /**
   * Encodes a value, including the schema id prefix.
   * @throws ValueError if the schema cannot represent the value exactly
   */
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
  /**
   * The schema's codec, or an error if the schema cannot be used. The error is cached too, because loading
   * the schema again would not help.
   */
  readonly codec: Codec | Error;
}

export class TypedSchemas {
  readonly #registry: SchemaRegistry;
  readonly #call: { readonly session: RegistrySession };
  readonly #prefix: string;
  readonly #schemas: SchemaCache<Loaded>;

  /**
   * @param context the schema context, such as `.team`, in which schema ids are looked up
   * @param client the runtime of the client that reads the records, if it may outlive its cluster
   */
  constructor(registry: SchemaOptions['registry'], context?: string, client?: JsonContext) {
    this.#call = { session: new RegistrySession(client) };
    this.#registry = registryOf(registry);
    this.#prefix = context ? `:${context.startsWith('.') ? '' : '.'}${context}:` : '';
    this.#schemas = new SchemaCache(
      (id, subject) => this.#load(id, subject),
      ({ size }) => size,
      this.#call.session.generation,
    );
  }

  /**
   * Loads the schema whose id a key or value carries. Returns undefined if the schema is already cached, or
   * if there is no schema id. The promise rejects with a `SchemaRegistryError`, which has code 40403 for an
   * unknown id.
   */
  prepareFor(bytes: Uint8Array, origin: Origin): Promise<void> | undefined {
    const tag = tagIn(bytes, origin.headers, origin.isKey);
    return tag && this.#schemas.load(idIn(tag), this.#subjectOf(origin));
  }

  /**
   * Decodes a key or value. `prepareFor` must have loaded its schema first.
   * @param valuesMax limits the values that Avro or Protobuf bytes decode to, at any depth
   * @throws Error if there is no schema id, or if the bytes do not match the schema
   */
  decode(bytes: Uint8Array, origin: Origin, valuesMax?: number): Decoded {
    const tag = tagIn(bytes, origin.headers, origin.isKey);
    if (!tag) throw new TypeError(NO_TAG);
    const schemaId = idIn(tag);
    const { codec, schemaType } = this.#schemas.get(schemaId, this.#subjectOf(origin));
    if (codec instanceof Error) throw codec;
    const indexes = new Input(tag, idBytes(tag), valuesMax);
    const { value, type } = codec.decode(
      tag === bytes ? indexes : new Input(bytes, 0, valuesMax),
      indexes,
      origin,
    );
    return { value, type, schemaId, schemaType };
  }

  /** Returns an encoder for the latest schema version of a subject. */
  async encoder(subject: string, { isKey = false, message }: EncoderOptions = {}): Promise<SubjectEncoder> {
    const { id } = await this.#registry.version(subject);
    return encoderOf(id, await this.#load(id, subject), isKey, message);
  }

  /**
   * Returns an encoder for the schema with the given id or GUID, such as the id of a previously decoded
   * record.
   */
  async encoderById(id: SchemaId, origin: Origin, message?: string): Promise<SubjectEncoder<SchemaId>> {
    // The cache lets the encoders of all messages in a Protobuf file share one compilation.
    const subject = this.#subjectOf(origin);
    await this.#schemas.load(id, subject);
    return encoderOf(id, this.#schemas.get(id, subject), origin.isKey, message);
  }

  #subjectOf({ topic, isKey }: Origin): string {
    return `${this.#prefix}${topic}-${isKey ? 'key' : 'value'}`;
  }

  async #load(id: SchemaId, subject: string): Promise<Loaded> {
    let found = await this.#registry.schema(id, undefined, subject, this.#call);
    const { schemaType = 'AVRO' } = found;
    const form = schemaType === 'PROTOBUF' ? 'serialized' : undefined;
    if (form) found = await this.#registry.schema(id, form, subject, this.#call);
    const referenced = await this.#registry.referenced(found, form, found.subject ?? subject, this.#call);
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
