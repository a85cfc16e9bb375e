/** Asks a schema registry, ours or Confluent's, over HTTP. Works in Node.js and in browsers. */

import { bytesOf, toBase64 } from '../protocol/scram.ts';
import type { SchemaType } from '../registry/formats/format.ts';

export interface SchemaReference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

export interface SchemaText {
  readonly schema: string;
  /** The same for the same schema in every registry. Confluent's has guids since release 8. */
  readonly guid?: string;
  /** AVRO unless set. */
  readonly schemaType?: SchemaType;
  readonly references?: readonly SchemaReference[];
  /** A new version without these inherits those of the latest version. */
  readonly metadata?: { readonly properties?: Readonly<Record<string, string>> };
  readonly ruleSet?: object;
  /** In the response to a lookup by id with a subject: the subject that has the schema, with its context. */
  readonly subject?: string;
}

export interface SchemaVersion extends SchemaText {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
}

/** The registry refused a request, or cannot be reached. `errorCode` is its own, such as 40401; 0 without an answer. */
export class SchemaRegistryError extends Error {
  override readonly name = 'SchemaRegistryError';
  readonly errorCode: number;
  /** False for a schema id that does not exist (40403). A consumer may skip a record with such an id. */
  readonly retriable: boolean;

  constructor(errorCode: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.retriable = errorCode !== 40403;
    this.errorCode = errorCode;
  }
}

export interface RegistryOptions {
  /**
   * `http://127.0.0.1:8081`, or several separated by commas: the next one is asked when one does not answer. The first may
   * hold the name and the password of a user: `http://alice:secret@127.0.0.1:8081`.
   */
  readonly url: string;
  /** Sent with every request, such as `authorization`. */
  readonly headers?: Readonly<Record<string, string>>;
}

const CONTENT_TYPE = 'application/vnd.schemaregistry.v1+json';
/** Only who skips fields that it does not know is told the guid of a schema. */
const HEADERS = {
  'content-type': CONTENT_TYPE,
  accept: CONTENT_TYPE,
  'confluent-accept-unknown-properties': 'true',
};
const TIMEOUT_MS = 15_000;

export class SchemaRegistry {
  readonly #urls: readonly string[];
  readonly #headers: Readonly<Record<string, string>>;

  constructor({ url, headers = {} }: RegistryOptions) {
    const urls = url.split(',').map((each) => urlOf(each.trim()));
    const { username, password } = urls[0] as URL;
    this.#urls = urls.map(
      ({ protocol, host, pathname }) => `${protocol}//${host}${pathname.replace(/\/$/, '')}`,
    );
    const login =
      username === ''
        ? {}
        : { authorization: basic(decodeURIComponent(username), decodeURIComponent(password)) };
    this.#headers = { ...HEADERS, ...login, ...headers };
  }

  /**
   * The schema that has this id or guid.
   * @param subject selects the context: ids are unique only within one
   */
  schema(id: number | string, form?: 'serialized', subject?: string): Promise<SchemaText> {
    if (typeof id !== 'number') return this.#ask('GET', `/schemas/guids/${id}${inForm(form)}`);
    const hint = subject ? `${form ? '&' : '?'}subject=${encodeURIComponent(subject)}` : '';
    return this.#ask('GET', `/schemas/ids/${id}${inForm(form)}${hint}`);
  }

  subjects(): Promise<string[]> {
    return this.#ask('GET', '/subjects');
  }

  versions(subject: string): Promise<number[]> {
    return this.#ask('GET', `${path(subject)}/versions`);
  }

  version(
    subject: string,
    version: number | 'latest' = 'latest',
    form?: 'serialized',
  ): Promise<SchemaVersion> {
    return this.#ask('GET', `${path(subject)}/versions/${version}${inForm(form)}`);
  }

  /** Registers a schema unless the subject has it, and returns its id. @throws SchemaRegistryError 409 if it is incompatible */
  async register(subject: string, schema: SchemaText): Promise<number> {
    const { id } = await this.#ask<{ id: number }>('POST', `${path(subject)}/versions`, schema);
    return id;
  }

  /** The id that a subject has a schema under. @throws SchemaRegistryError 40403 if it has not */
  async idOf(subject: string, schema: SchemaText): Promise<number> {
    const { id } = await this.#ask<{ id: number }>('POST', path(subject), schema);
    return id;
  }

  /**
   * The schemas that one refers to, each behind those that it needs itself.
   * @param referrer the schema's subject. References that name no context are in its context.
   */
  async referenced(
    { references = [] }: SchemaText,
    form?: 'serialized',
    referrer = '',
  ): Promise<{ name: string; schema: string }[]> {
    // Each name is fetched once: references that form diamonds have exponentially many paths.
    const visited = new Set<string>();
    const found: { name: string; schema: string }[] = [];
    const visit = async (each: readonly SchemaReference[], from: string): Promise<void> => {
      for (const { name, subject, version } of each) {
        if (visited.has(name)) continue;
        visited.add(name);
        const qualified = contextPrefix(subject) ? subject : contextPrefix(from) + subject;
        const { schema, references: nested = [] } = await this.version(qualified, version, form);
        await visit(nested, qualified);
        found.push({ name, schema });
      }
    };
    await visit(references, referrer);
    return found;
  }

  /** The reasons why the subject would refuse a schema; none if it would take it. */
  async check(subject: string, schema: SchemaText): Promise<string[]> {
    const asked = `/compatibility${path(subject)}/versions?verbose=true`;
    const { messages = [] } = await this.#ask<{ messages?: string[] }>('POST', asked, schema);
    return messages;
  }

  /** The level of a subject, or of all. */
  async compatibility(subject?: string): Promise<string> {
    return (await this.config(subject)).compatibilityLevel;
  }

  setCompatibility(level: string, subject?: string): Promise<void> {
    return this.setConfig({ compatibility: level }, subject);
  }

  /** The config in effect for a subject, a context, or the whole registry. */
  config(
    subject?: string,
  ): Promise<{ readonly compatibilityLevel: string; readonly [field: string]: unknown }> {
    return this.#ask('GET', `/config${scope(subject)}?defaultToGlobal=true`);
  }

  /** Changes the given fields of a config. `null` removes one. */
  async setConfig(fields: Readonly<Record<string, unknown>>, subject?: string): Promise<void> {
    await this.#ask('PUT', `/config${scope(subject)}`, fields);
  }

  /** The mode in effect, such as READWRITE. */
  async mode(subject?: string): Promise<string> {
    const { mode } = await this.#ask<{ mode: string }>('GET', `/mode${scope(subject)}?defaultToGlobal=true`);
    return mode;
  }

  /** @param options `force` enters IMPORT although there are schemas */
  async setMode(mode: string, subject?: string, { force = false }: { force?: boolean } = {}): Promise<void> {
    await this.#ask('PUT', `/mode${scope(subject)}?force=${force}`, { mode });
  }

  /** Deletes a subject or one of its versions: softly, and for good when that was done before. Returns the versions. */
  async delete(
    subject: string,
    { version, permanent = false }: { version?: number; permanent?: boolean } = {},
  ): Promise<number[]> {
    const of = version === undefined ? '' : `/versions/${version}`;
    const deleted = await this.#ask<number | number[]>(
      'DELETE',
      `${path(subject)}${of}?permanent=${permanent}`,
    );
    return [deleted].flat();
  }

  async #ask<T>(method: string, route: string, body?: object): Promise<T> {
    let failure: unknown;
    for (const url of this.#urls) {
      let response: Response;
      try {
        response = await fetch(`${url}${route}`, {
          method,
          headers: this.#headers,
          signal: AbortSignal.timeout(TIMEOUT_MS),
          ...(body && { body: JSON.stringify(body) }),
        });
      } catch (error) {
        failure = error;
        continue;
      }
      const answer = (await response.json().catch(() => ({}))) as T & {
        error_code?: number;
        message?: string;
      };
      if (response.ok) return answer;
      const { error_code: errorCode = response.status, message = noRegistry(url, response) } = answer;
      throw new SchemaRegistryError(errorCode, message);
    }
    const reason = failure instanceof Error ? ` (${failure.message})` : '';
    throw new SchemaRegistryError(0, `no schema registry answers at ${this.#urls.join(', ')}${reason}`, {
      cause: failure,
    });
  }
}

function urlOf(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url && /^https?:$/.test(url.protocol)) return url;
  throw new TypeError(`registry: "${text}" is no URL of a schema registry, such as http://127.0.0.1:8081`);
}

/** Confluent's registry and ours say why they refuse. A node has other pages beside its registry. */
const noRegistry = (url: string, { status }: Response): string =>
  `${url} answers ${status}, and not as a schema registry does. That of a node is at /registry, or on a port of its own`;

/** RFC 7617, in UTF-8. */
const basic = (user: string, password: string): string => `Basic ${toBase64(bytesOf(`${user}:${password}`))}`;

/** Protobuf has a binary form besides its source. */
const inForm = (form: 'serialized' | undefined) => (form ? `?format=${form}` : '');

/** `:.team:` for the subject `:.team:orders-value`; empty for a subject that names no context. */
const contextPrefix = (subject: string): string => /^:\.[^:]*:/.exec(subject)?.[0] ?? '';

/** The end of the path to the settings of a subject or a context; empty for those of the registry. */
const scope = (subject: string | undefined): string =>
  subject === undefined ? '' : `/${encodeURIComponent(subject)}`;

const path = (subject: string) => `/subjects/${encodeURIComponent(subject)}`;
