/** Connects requests to the node's own schema registry, without a network connection. */

import { asError } from '../core/platform/as-error.ts';
import { LruMap } from '../core/platform/lru-map.ts';
import type { RequestContext } from '../core/server/apis/request-context.ts';
import { SchemaRegistry, SchemaRegistryError, type SchemaText } from '../schemas/serdes/registry-client.ts';
import type { SubjectEncoder, TypedSchemas } from '../schemas/serdes/typed.ts';
import type { SchemaId } from '../schemas/serdes/wire-format.ts';
import { HttpError } from './errors.ts';
import type { Call, HttpApiHost } from './host.ts';
import { denial } from './topics.ts';

export type Encoder = SubjectEncoder<SchemaId>;

export interface SchemaName {
  readonly id: SchemaId;
  /** The full name of a Protobuf message. */
  readonly message?: string | undefined;
  /** A subject in the schema's context. The default is the topic's subject. */
  readonly subject?: string | undefined;
}

const SCHEMAS_TOPIC = '_schemas';
const ENCODERS_MAX = 100;
/** The client requires a URL, but its requests never leave the process. */
const ORIGIN = 'http://registry.invalid';

/** Returns a registry client that has the permissions of a caller. */
export function registryFor(host: HttpApiHost, { caller }: RequestContext): SchemaRegistry {
  const { remote, isEncrypted, principal } = caller;
  return new SchemaRegistry({
    url: `${ORIGIN}/registry`,
    async fetch(url, { method = 'GET', headers, body = '' }) {
      const bytes = Buffer.from(body as string);
      const response = await host.registry({
        method,
        url: url.slice(ORIGIN.length),
        headers: headers as Record<string, string>,
        remote,
        isEncrypted,
        principal,
        readBody: (bytesMax) => Promise.resolve(bytes.length > bytesMax ? 413 : bytes),
      });
      return new Response(Buffer.from(response.body), { status: response.status });
    },
  });
}

/** Caches compiled schemas for all callers that may read the registry. */
export class Schemas {
  readonly #encoders = new LruMap<string, Encoder>(ENCODERS_MAX);
  #typed: Promise<TypedSchemas> | undefined;

  /** The codecs are loaded on demand, because they are large and most requests need none. */
  open(call: Call): Promise<TypedSchemas> {
    const { host, from } = call;
    if (!host.context.access.may(from, 'read', 'topic', SCHEMAS_TOPIC))
      throw denial(call, 'read', SCHEMAS_TOPIC);
    this.#typed ??= import('../schemas/serdes/typed.ts').then(
      (typed) => new typed.TypedSchemas(registryFor(host, host.self)),
    );
    return this.#typed;
  }

  async encoder(call: Call, { id, message, subject }: SchemaName, isKey: boolean): Promise<Encoder> {
    const typed = await this.open(call);
    // Schema ids are unique only within a context, which is a prefix of the subject.
    const topic = (/^:\.[^:]*:/.exec(subject ?? '')?.[0] ?? '') + call.name;
    const key = JSON.stringify([id, message, topic, isKey]);
    const encoder =
      this.#encoders.get(key) ??
      (await typed.encoderById(id, { topic, headers: [], isKey }, message).catch((error: unknown) => {
        throw error instanceof SchemaRegistryError
          ? error
          : new HttpError(422, 'INVALID_SCHEMA', asError(error).message);
      }));
    this.#encoders.set(key, encoder);
    return encoder;
  }

  /** Returns the encoder that the query selects for keys or values, if it selects one. */
  async ofQuery(call: Call, isKey: boolean): Promise<Encoder | undefined> {
    const { host, from, query } = call;
    const [name, messageName] = isKey ? ['keySchema', 'keyMessage'] : ['schema', 'message'];
    query.exclusive(name, `${name}Id`);
    const [subject, message] = [query.text(name), query.text(messageName)];
    const id =
      subject === undefined
        ? query.integer(`${name}Id`)
        : (await registryFor(host, from).version(subject)).id;
    if (id !== undefined) return this.encoder(call, { id, message, subject }, isKey);
    if (message === undefined) return undefined;
    throw new HttpError(400, 'INVALID_REQUEST', `the parameter ${messageName} requires ${name} or ${name}Id`);
  }
}

/** Registers a schema unless the subject has it, so that only a new schema requires the WRITE permission. */
export const idOfSchema = (registry: SchemaRegistry, subject: string, schema: SchemaText): Promise<number> =>
  registry.idOf(subject, schema).catch(() => registry.register(subject, schema));
