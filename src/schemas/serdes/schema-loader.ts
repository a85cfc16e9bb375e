/** Registers and fetches the schemas of a serde, and lets its format build the writers and readers. */

import { asError } from '../../core/platform/as-error.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { SchemaType } from '../registry/formats/format.ts';
import type { Input } from './bytes.ts';
import { reportProblems, type SerdeUser, warn } from './edition.ts';
import type { SchemaOptions } from './options.ts';
import { type TypeWriter, typeChooser } from './record-types.ts';
import { SchemaRegistry, SchemaRegistryError, type SchemaText } from './registry-client.ts';
import { RegistrySession } from './registry-session.ts';
import { byTopic } from './subjects.ts';
import { headerName, type SchemaId, tagOf } from './wire-format.ts';

/** A schema with its transitive references, each listed after its dependencies. */
export interface ResolvedSchema {
  readonly text: string;
  readonly referenced: readonly { readonly name: string; readonly schema: string }[];
}

export const sizeOfSchema = ({ text, referenced }: ResolvedSchema): number =>
  referenced.reduce((sum, { schema }) => sum + schema.length, text.length);

/** Decodes a value. `indexes` is positioned at the Protobuf message indexes, after the schema id. */
export type Read<T> = (value: Input, indexes: Input, headers: readonly RecordHeader[]) => T;

/** A record type that the application has named or supplied. */
export interface OwnType {
  /** The application's schema. If undefined, the latest schema of the subject is used. */
  readonly own: SchemaText | undefined;
  /** The record name, for the record name strategies. Empty if it is not known. */
  readonly record: string;
}

/** What a format may ask of the registry while it builds a reader. */
export interface ReaderSource {
  /** Fetches the references of one of the application's schemas, in the format's `form` unless `asText` is set. */
  resolve(own: SchemaText, asText?: boolean): Promise<ResolvedSchema>;
  /** True if the writer schema is a version of the subject that this serde would write to. */
  isOfOwnSubject(): Promise<boolean>;
}

export interface SerdeFormat<T> {
  readonly type: SchemaType;
  /** At least one type. */
  readonly types: readonly OwnType[];
  /** Set to fetch schemas from the registry in binary form instead of as source text. */
  readonly form?: 'serialized';
  /** Returns the writer of a type, followed by those of any other types that a value may select by its name. */
  writers(schema: ResolvedSchema, record: string): readonly TypeWriter<T>[];
  /**
   * Loads what is needed to read the writer schema `written`, and returns a function that builds the decoder. That
   * function throws if the schemas are incompatible.
   */
  reader(written: ResolvedSchema, source: ReaderSource): Promise<() => Read<T>>;
}

interface PreparedWriter<T> extends TypeWriter<T> {
  readonly tag: Uint8Array;
  /** Headers to add to every record. They replace existing headers of the same name. */
  readonly headers: readonly RecordHeader[];
}

const FORMAT_NAMES: Readonly<Record<SchemaType, string>> = {
  AVRO: 'Avro',
  JSON: 'JSON Schema',
  PROTOBUF: 'Protobuf',
};

export function registryOf(given: SchemaOptions['registry']): SchemaRegistry {
  if (given instanceof SchemaRegistry) return given;
  return new SchemaRegistry(typeof given === 'object' ? given : { url: String(given) });
}

/** The writers of one topic. */
interface TopicWriters<T> {
  choose(value: T): PreparedWriter<T>;
  /** The writer of the last value. Its headers are requested right after that value is serialized. */
  latest: PreparedWriter<T>;
}

/** The registry has no such subject (40401) or no such schema in it (40403). */
export const isMissing = (error: unknown): boolean =>
  error instanceof SchemaRegistryError && [40401, 40403].includes(error.errorCode);

/** Names can come from records, so their warnings are limited. */
const RENAMED_WARNINGS_MAX = 16;

export class SchemaLoader<T> {
  readonly session: RegistrySession;
  readonly isKey: boolean;
  readonly #format: SerdeFormat<T>;
  readonly #options: SchemaOptions;
  readonly #user: SerdeUser;
  readonly #registry: SchemaRegistry;
  readonly #call: { readonly session: RegistrySession };
  readonly #renamed = new Set<string>();

  constructor(format: SerdeFormat<T>, options: SchemaOptions, user: SerdeUser) {
    this.session = options.session ?? new RegistrySession();
    this.isKey = options.isKey ?? options.place !== undefined;
    this.#format = format;
    this.#options = options;
    this.#user = user;
    this.#registry = registryOf(options.registry);
    this.#call = { session: this.session };
  }

  async writers(topic: string): Promise<TopicWriters<T>> {
    reportProblems(this.#user);
    const { types } = this.#format;
    const writers: PreparedWriter<T>[] = [];
    // One at a time, so that the versions of a shared subject have the same order each time.
    for (const type of types) writers.push(...(await this.#writersOf(type, topic)));
    const choose = typeChooser<T, PreparedWriter<T>>(writers, types.length === 1, (from, to) => {
      if (this.#renamed.has(from) || this.#renamed.size >= RENAMED_WARNINGS_MAX) return;
      this.#renamed.add(from);
      warn(
        this.#user,
        `A value of the type ${from} is written to ${topic} as ${to}. If that is intended, mark it with withRecordName`,
      );
    });
    return { choose, latest: writers[0] as PreparedWriter<T> };
  }

  async reader(id: SchemaId, subject: string): Promise<{ read: Read<T>; size: number }> {
    reportProblems(this.#user);
    const { type, form } = this.#format;
    const found = await this.#registry.schema(id, form, subject, this.#call);
    const written = await this.#resolve(found, subject, form);
    const build =
      (found.schemaType ?? 'AVRO') === type
        ? await this.#format.reader(written, {
            resolve: (own, asText) => this.#resolve(own, subject, asText ? undefined : form),
            isOfOwnSubject: () => this.#isVersionOf(subject, found),
          })
        : () => this.#throwOtherFormat('the record', found);
    try {
      return { read: build(), size: sizeOfSchema(written) };
    } catch (error) {
      // The reader and writer schemas are incompatible, so a retry cannot help. A consumer may skip the record.
      throw Object.assign(asError(error), { retriable: false });
    }
  }

  async #writersOf(type: OwnType, topic: string): Promise<PreparedWriter<T>[]> {
    const { form } = this.#format;
    const { id, subject } = await this.#identify(type, topic);
    const found = await this.#registry.schema(id, form, subject, this.#call);
    if ((found.schemaType ?? 'AVRO') !== this.#format.type)
      this.#throwOtherFormat(`the latest schema of ${subject}`, found);
    const isInHeader = this.#options.idIn === 'header';
    const named = isInHeader ? found.guid : id;
    if (named === undefined)
      throw new TypeError('this registry does not support schema GUIDs: omit the idIn option');
    return this.#format.writers(await this.#resolve(found, subject, form), type.record).map((writer) => {
      const tag = tagOf(named, writer.indexes ?? new Uint8Array(0));
      const headers = [isInHeader ? { key: headerName(this.isKey), value: tag } : [], writer.marker ?? []];
      return { ...writer, tag, headers: headers.flat() };
    });
  }

  /** Release 1.0 used the subject of the values for a key serde without `isKey`. A schema that is only there is still found. */
  async #identify({ own, record }: OwnType, topic: string): Promise<{ id: number; subject: string }> {
    const { subject: subjectOf = byTopic, place } = this.#options;
    const subject = subjectOf({ topic, record, isKey: this.isKey });
    try {
      return { id: await this.#idOf(own, subject), subject };
    } catch (error) {
      const former = place ? subjectOf({ topic, record, isKey: false }) : subject;
      // If the values have a schema too, the latest version of their subject is not the key's.
      if (former === subject || !isMissing(error) || (!own && place === 'key')) throw error;
      const id = await this.#idOf(own, former).catch((cause) =>
        Promise.reject(isMissing(cause) ? error : cause),
      );
      warn(this.#user, `The keys use a schema of the subject ${former}; register it under ${subject}`);
      return { id, subject: former };
    }
  }

  async #idOf(own: SchemaText | undefined, subject: string): Promise<number> {
    const registry = this.#registry;
    if (!own) return (await registry.version(subject, 'latest', undefined, this.#call)).id;
    const { register = true } = this.#options;
    return register ? registry.register(subject, own, this.#call) : registry.idOf(subject, own, this.#call);
  }

  async #isVersionOf(subject: string, { schema, schemaType, references }: SchemaText): Promise<boolean> {
    const text = { schema, ...(schemaType && { schemaType }), ...(references && { references }) };
    try {
      return subject !== '' && Boolean(await this.#registry.lookUp(subject, text, this.#call));
    } catch (error) {
      if (isMissing(error)) return false;
      throw error;
    }
  }

  async #resolve(
    schema: SchemaText,
    subject: string,
    form: 'serialized' | undefined,
  ): Promise<ResolvedSchema> {
    const referenced = await this.#registry.referenced(schema, form, schema.subject ?? subject, this.#call);
    return { text: schema.schema, referenced };
  }

  #throwOtherFormat(what: string, { schemaType = 'AVRO' }: SchemaText): never {
    throw new TypeError(
      `${what} is ${FORMAT_NAMES[schemaType] ?? schemaType}, but this serde is for ${FORMAT_NAMES[this.#format.type]}; use the serde of that format, or anySchema`,
    );
  }
}
