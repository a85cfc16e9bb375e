/** Declares an API: its key, versions, request and response. */

import type { Access, AccessTo, Path } from './access/access.ts';
import type { ApiAction, CallAction } from './access/action.ts';
import { type Compiled, compile } from './encoding/schema-compiler.ts';
import type { Complete, Schema } from './schema.ts';

/** An inclusive version range. */
export type Versions = readonly [min: number, max: number];

/** The versions of an API in Kafka's protocol. */
interface KafkaVersions {
  /** The Kafka API versions that the request and response schemas cover. */
  readonly versions: Versions;
  /** The first version in the compact encoding, with tagged fields (KIP-482). */
  readonly flexible: number;
  /** The versions that the broker handles. Defaults to `versions`. */
  readonly served: Versions;
  /** The versions that `ApiVersions` advertises. Defaults to `served`. */
  readonly advertised: Versions;
}

/** The error with which a whole request is rejected. */
export interface Rejection {
  /** Kafka's error code. */
  readonly code: number;
  /** A human-readable explanation. */
  readonly message: string;
}

interface Declaration<Request, Response> {
  /** Kafka's key of the API. The keys of APIs that Kafka lacks start at 10,000. */
  readonly key: number;
  readonly name: string;
  /** What a call can do. It is required unless `API_ACTIONS` lists the API. */
  readonly action?: CallAction | ApiAction;
  /** The protocol version that introduced this API. Omitted for APIs in the first version. */
  readonly since?: number;
  /** The API versions supported in the msgpack encoding. Both default to 0. */
  readonly minVersion?: number;
  readonly maxVersion?: number;
  readonly request: Schema<Request>;
  readonly response: Schema<Response>;
}

/** The Kafka-specific part of a declaration. WebSocket-only APIs omit it. */
interface InKafka<Request, Response> {
  readonly kafka: Pick<KafkaVersions, 'versions' | 'flexible'> & Partial<KafkaVersions>;
  /**
   * Builds the error response for a rejected request. Kafka has no common error format, so each API sets its
   * top-level error code or the code of each requested item. Returning `undefined` closes the connection
   * instead.
   */
  errorResponse(request: Complete<Request>, rejection: Rejection): Response | undefined;
}

/**
 * The paths of the message arrays from which the broker removes duplicate names. If arrays are nested, only
 * the innermost array on the path is deduplicated.
 */
interface Distinct<RequestPath = string, ResponsePath = string> {
  /**
   * The paths of the request arrays from which duplicate names are removed. The handler sees only the first
   * occurrence of each name.
   */
  readonly request?: readonly RequestPath[];
  /**
   * The paths of the response arrays from which duplicate names are removed. The request keeps its
   * duplicates, so the handler can reject them or let the last one win, as Kafka does.
   */
  readonly response?: readonly ResponsePath[];
}

/** An API as it was declared, with its compiled msgpack encoding. */
export interface Api<Request, Response>
  extends Declaration<Request, Response>,
    Partial<InKafka<Request, Response>> {
  readonly since: number;
  readonly minVersion: number;
  readonly maxVersion: number;
  /** The permissions that the caller needs. */
  readonly access: Access;
  readonly distinct?: Distinct;
  readonly kafka?: KafkaVersions;
  readonly msgpack: { readonly request: Compiled<Request>; readonly response: Compiled<Response> };
}

/** An API with its message types erased. */
export type AnyApi = Api<unknown, unknown>;

export function api<Request, Response>(
  declaration: Declaration<Request, Response> & {
    readonly access: AccessTo<NoInfer<Request>, NoInfer<Response>>;
    readonly distinct?: Distinct<Path<Complete<NoInfer<Request>>>, Path<Complete<NoInfer<Response>>>>;
  } & (InKafka<Request, NoInfer<Response>> | { readonly kafka?: never }),
): Api<Request, Response> {
  const { name, request, response, since = 0, minVersion = 0, maxVersion = 0 } = declaration;
  const access = declaration.access as Access;
  const msgpack = {
    request: compile(request, `${name} request`),
    response: compile(response, `${name} response`),
  };
  const declared = { ...declaration, since, minVersion, maxVersion, access, msgpack };
  if (!declaration.kafka) return declared as Api<Request, Response>;
  const { kafka } = declaration;
  const served = kafka.served ?? kafka.versions;
  const advertised = kafka.advertised ?? served;
  return { ...declared, kafka: { ...kafka, served, advertised } };
}

export type RequestOf<A> = A extends Api<infer Request, infer _Response> ? Request : never;
export type ResponseOf<A> = A extends Api<infer _Request, infer Response> ? Response : never;
