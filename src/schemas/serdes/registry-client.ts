/** An HTTP client for the Confluent Schema Registry API. Works in Node.js and in browsers. */

import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import type { SchemaType } from '../registry/formats/format.ts';
import { limited, type RegistryCallOptions, RegistryHttp, type RegistryOptions } from './registry-http.ts';

/** A reference from one schema to another schema in the registry. */
export interface SchemaReference {
  /** The name that the referencing schema uses: an Avro full name, a `$ref` URI or a Protobuf import path. */
  readonly name: string;
  /** The subject under which the referenced schema is registered. */
  readonly subject: string;
  /** The version of the referenced schema within its subject. */
  readonly version: number;
}

/** A schema as it is sent to and returned by the registry. */
export interface SchemaText {
  /** The schema definition: JSON for Avro and JSON Schema, or the source of a .proto file. */
  readonly schema: string;
  /**
   * A hash of the schema that is equal in every registry. Set in responses; Confluent's registry provides it
   * since release 8.
   */
  readonly guid?: string;
  /** The schema format. Defaults to `AVRO`. */
  readonly schemaType?: SchemaType;
  /** The registered schemas that this schema references. */
  readonly references?: readonly SchemaReference[];
  /**
   * The metadata of the schema's data contract. If omitted, a new version inherits it from the latest
   * version.
   */
  readonly metadata?: {
    /** Arbitrary key-value pairs that are stored with the schema. */
    readonly properties?: Readonly<Record<string, string>>;
  };
  /**
   * The rules of the schema's data contract. If omitted, a new version inherits them from the latest version.
   */
  readonly ruleSet?: object;
  /**
   * The subject that contains the schema, including its context. Set in the response to a lookup by id with a
   * subject.
   */
  readonly subject?: string;
}

/** One registered version of a subject. */
export interface SchemaVersion extends SchemaText {
  /** The name of the subject. */
  readonly subject: string;
  /** The version number within the subject, starting at 1. */
  readonly version: number;
  /** The schema id that serialized records carry. */
  readonly id: number;
}

export { type RegistryCallOptions, type RegistryOptions, SchemaRegistryError } from './registry-http.ts';

/**
 * A client for Odradek's schema registry, or any other with the Confluent REST API. It does not cache
 * responses. Requests time out after 15 seconds per URL, and fail with a `SchemaRegistryError`. The last
 * argument of every method accepts `timeoutMs` and `signal`.
 */
export class SchemaRegistry {
  readonly #http: RegistryHttp;

  /** Creates a client without connecting. Throws a `TypeError` if a URL is not a valid HTTP or HTTPS URL. */
  constructor(options: RegistryOptions) {
    this.#http = new RegistryHttp(options);
  }

  /**
   * Fetches a schema by id or GUID.
   * @param form `serialized` returns a Protobuf schema as a base64 `FileDescriptorProto`
   * @param subject selects the context in which a numeric id is looked up
   */
  schema(
    id: number | string,
    form?: 'serialized',
    subject?: string,
    options?: RegistryCallOptions,
  ): Promise<SchemaText> {
    if (typeof id !== 'number')
      return this.#http.request(options, 'GET', `/schemas/guids/${id}${formatQuery(form)}`);
    const hint = subject ? `${form ? '&' : '?'}subject=${encodeURIComponent(subject)}` : '';
    return this.#http.request(options, 'GET', `/schemas/ids/${id}${formatQuery(form)}${hint}`);
  }

  /** Lists all subjects, excluding deleted ones. */
  subjects(options?: RegistryCallOptions): Promise<string[]> {
    return this.#http.request(options, 'GET', '/subjects');
  }

  /** Lists the version numbers of a subject, excluding deleted ones. */
  versions(subject: string, options?: RegistryCallOptions): Promise<number[]> {
    return this.#http.request(options, 'GET', `${path(subject)}/versions`);
  }

  /**
   * Fetches a version of a subject, by default the latest. With `form` set to `serialized`, a Protobuf schema
   * is returned as a base64 `FileDescriptorProto`.
   */
  version(
    subject: string,
    version: number | 'latest' = 'latest',
    form?: 'serialized',
    options?: RegistryCallOptions,
  ): Promise<SchemaVersion> {
    return this.#http.request(options, 'GET', `${path(subject)}/versions/${version}${formatQuery(form)}`);
  }

  /**
   * Registers a schema under a subject and returns its id. If the subject already has the schema, returns the
   * existing id.
   * @throws SchemaRegistryError with code 409 if the schema is incompatible
   */
  async register(subject: string, schema: SchemaText, options?: RegistryCallOptions): Promise<number> {
    const { id } = await this.#http.request<{ id: number }>(
      options,
      'POST',
      `${path(subject)}/versions`,
      schema,
    );
    return id;
  }

  /**
   * Looks up the id of a schema under a subject, without registering it.
   * @throws SchemaRegistryError with code 40401 if the subject does not exist, or 40403 if it lacks the
   * schema
   */
  async idOf(subject: string, schema: SchemaText, options?: RegistryCallOptions): Promise<number> {
    return (await this.lookUp(subject, schema, options)).id;
  }

  /** Returns the version of a subject that has this schema. */
  lookUp(subject: string, schema: SchemaText, options?: RegistryCallOptions): Promise<SchemaVersion> {
    return this.#http.request(options, 'POST', path(subject), schema);
  }

  /**
   * Fetches the direct and transitive references of a schema. Each is listed after its dependencies.
   * @param form `serialized` returns Protobuf schemas as base64 descriptors
   * @param referrer the schema's subject, whose context applies to unqualified references
   */
  async referenced(
    { references = [] }: SchemaText,
    form?: 'serialized',
    referrer = '',
    options?: RegistryCallOptions,
  ): Promise<
    {
      /** The name under which the schema is referenced. */
      name: string;
      /** The definition of the referenced schema. */
      schema: string;
    }[]
  > {
    // Fetch each referenced schema only once. With shared dependencies, the number of paths to a schema can
    // grow exponentially.
    const visited = new Set<string>();
    const found: { name: string; schema: string }[] = [];
    const visit = async (
      each: readonly SchemaReference[],
      from: string,
      call: RegistryCallOptions,
    ): Promise<void> => {
      for (const { name, subject, version } of each) {
        if (visited.has(name)) continue;
        visited.add(name);
        const qualified = contextPrefix(subject) ? subject : contextPrefix(from) + subject;
        const { schema, references: nested = [] } = await this.version(qualified, version, form, call);
        await visit(nested, qualified, call);
        found.push({ name, schema });
      }
    };
    await limited(options, (signal) => visit(references, referrer, { signal, session: options?.session }));
    return found;
  }

  /**
   * Tests a schema against the subject's compatibility level without registering it. Returns the
   * incompatibilities, or an empty array.
   */
  async check(subject: string, schema: SchemaText, options?: RegistryCallOptions): Promise<string[]> {
    const route = `/compatibility${path(subject)}/versions?verbose=true`;
    const { messages = [] } = await this.#http.request<{ messages?: string[] }>(
      options,
      'POST',
      route,
      schema,
    );
    return messages;
  }

  /** Returns the effective compatibility level of a subject, or the global level if `subject` is omitted. */
  async compatibility(subject?: string, options?: RegistryCallOptions): Promise<string> {
    return (await this.config(subject, options)).compatibilityLevel;
  }

  /**
   * Sets the compatibility level of a subject, or the global level if `subject` is omitted. The levels are
   * `NONE`, `BACKWARD`, `FORWARD` and `FULL`, and the last three with the suffix `_TRANSITIVE`.
   */
  setCompatibility(level: string, subject?: string, options?: RegistryCallOptions): Promise<void> {
    return this.setConfig({ compatibility: level }, subject, options);
  }

  /** Returns the effective config of a subject or context, or the global config if `subject` is omitted. */
  config(
    subject?: string,
    options?: RegistryCallOptions,
  ): Promise<{
    /** The effective compatibility level, such as `BACKWARD`. */
    readonly compatibilityLevel: string;
    /** Other config fields, such as `normalize` and `alias`. */
    readonly [field: string]: unknown;
  }> {
    return this.#http.request(options, 'GET', `/config${scope(subject)}?defaultToGlobal=true`);
  }

  /**
   * Updates the given config fields of a subject or context, or of the registry if `subject` is omitted.
   * `null` removes a field.
   */
  async setConfig(
    fields: Readonly<Record<string, unknown>>,
    subject?: string,
    options?: RegistryCallOptions,
  ): Promise<void> {
    await this.#http.request(options, 'PUT', `/config${scope(subject)}`, fields);
  }

  /**
   * Returns the effective mode, such as `READWRITE`, of a subject, or the global mode if `subject` is
   * omitted.
   */
  async mode(subject?: string, options?: RegistryCallOptions): Promise<string> {
    const { mode } = await this.#http.request<{ mode: string }>(
      options,
      'GET',
      `/mode${scope(subject)}?defaultToGlobal=true`,
    );
    return mode;
  }

  /**
   * Sets the mode, such as `READWRITE`, `READONLY` or `IMPORT`, of a subject, or the global mode if `subject`
   * is omitted.
   */
  async setMode(
    mode: string,
    subject?: string,
    {
      force = false,
      ...options
    }: RegistryCallOptions & {
      /** Allows switching to `IMPORT` mode even if schemas exist. Defaults to false. */
      force?: boolean;
    } = {},
  ): Promise<void> {
    await this.#http.request(options, 'PUT', `/mode${scope(subject)}?force=${force}`, { mode });
  }

  /**
   * Deletes a subject or one of its versions, and returns the deleted version numbers. The default is a soft
   * delete, after which the schema ids still resolve.
   */
  async delete(
    subject: string,
    {
      version,
      permanent = false,
      ...options
    }: RegistryCallOptions & {
      /** The version to delete. Defaults to all versions. */
      version?: number;
      /** Deletes permanently, which requires an earlier soft delete. Defaults to false. */
      permanent?: boolean;
    } = {},
  ): Promise<number[]> {
    const of = version === undefined ? '' : `/versions/${version}`;
    const deleted = await this.#http.request<number | number[]>(
      options,
      'DELETE',
      `${path(subject)}${of}?permanent=${permanent}`,
    );
    return [deleted].flat();
  }
}
registerTwin('SchemaRegistry', SchemaRegistry);

/** Returns the query string that requests the binary form of a Protobuf schema. */
const formatQuery = (form: 'serialized' | undefined) => (form ? `?format=${form}` : '');

/**
 * Returns the context prefix of a subject, such as `:.team:` for `:.team:orders-value`, or an empty string if
 * it has none.
 */
const contextPrefix = (subject: string): string => /^:\.[^:]*:/.exec(subject)?.[0] ?? '';

/** Returns the suffix of a `/config` or `/mode` path. Empty for the global settings. */
const scope = (subject: string | undefined): string =>
  subject === undefined ? '' : `/${encodeURIComponent(subject)}`;

const path = (subject: string) => `/subjects/${encodeURIComponent(subject)}`;
