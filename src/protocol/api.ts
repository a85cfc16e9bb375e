/** Declares an API of the message catalogue: its key, its versions, its request and its response. */

import type { Access, AccessTo, Path } from './access.ts';
import type { Complete, Schema } from './schema.ts';
import { type Compiled, compile } from './schema-compiler.ts';

/** A range of versions, both included. */
export type Versions = readonly [min: number, max: number];

/** The versions of an API in Kafka's protocol. */
interface KafkaVersions {
  /** The versions that the declaration describes. */
  readonly versions: Versions;
  /** The first version in the compact encoding, with tagged fields (KIP-482). */
  readonly flexible: number;
  /** The versions whose requests are carried out; by default, all that are declared. */
  readonly served: Versions;
  /** The versions that `ApiVersions` announces; by default, those that are served. */
  readonly advertised: Versions;
}

/** The error that refuses a whole request. */
export interface Rejection {
  /** Kafka's error code. */
  readonly code: number;
  /** A text for people. */
  readonly message: string;
}

interface Declaration<Request, Response> {
  /** Kafka's key of the API. The keys of APIs that Kafka lacks start at 10,000. */
  readonly key: number;
  readonly name: string;
  /** The first version of the catalogue with this API; left out if the API was always there. */
  readonly since?: number;
  /** The versions in msgpack. */
  readonly minVersion: number;
  readonly maxVersion: number;
  readonly request: Schema<Request>;
  readonly response: Schema<Response>;
}

/** The part of a declaration that is left out if only WebSockets carry the API. */
interface InKafka<Request, Response> {
  readonly kafka: Pick<KafkaVersions, 'versions' | 'flexible'> & Partial<KafkaVersions>;
  /**
   * Makes the response to a request that is refused as a whole. Kafka's responses have no form of refusal in
   * common, so the error goes wherever this one has room for it: in the response itself, or in each of the
   * parts that were asked for. `undefined` closes the connection instead.
   */
  refusal(request: Complete<Request>, refusal: Rejection): Response | undefined;
}

/** The lists in which each name counts once (`broker/repeated-names.ts`). A path leads to the innermost list. */
interface Distinct<RequestPath = string, ResponsePath = string> {
  /** The handler sees only the first mention. */
  readonly request?: readonly RequestPath[];
  /** The handler sees every mention, since it rejects repetitions or lets the last one win, as Kafka does. */
  readonly response?: readonly ResponsePath[];
}

/** An API as it was declared, with its compiled msgpack encoding. */
export interface Api<Request, Response>
  extends Declaration<Request, Response>,
    Partial<InKafka<Request, Response>> {
  readonly since: number;
  /** The rights that a caller needs. */
  readonly access: Access;
  readonly distinct?: Distinct;
  readonly kafka?: KafkaVersions;
  readonly msgpack: { readonly request: Compiled<Request>; readonly response: Compiled<Response> };
}

/** An API whose message types do not matter to the holder. */
export type AnyApi = Api<unknown, unknown>;

export function api<Request, Response>(
  declaration: Declaration<Request, Response> & {
    readonly access: AccessTo<NoInfer<Request>, NoInfer<Response>>;
    readonly distinct?: Distinct<Path<Complete<NoInfer<Request>>>, Path<Complete<NoInfer<Response>>>>;
  } & (InKafka<Request, NoInfer<Response>> | { readonly kafka?: never }),
): Api<Request, Response> {
  const { name, request, response, since = 0 } = declaration;
  const access = declaration.access as Access;
  const msgpack = {
    request: compile(request, `${name} request`),
    response: compile(response, `${name} response`),
  };
  if (!declaration.kafka) return { ...declaration, since, access, msgpack };
  const { kafka } = declaration;
  const served = kafka.served ?? kafka.versions;
  const advertised = kafka.advertised ?? served;
  return { ...declaration, since, access, msgpack, kafka: { ...kafka, served, advertised } };
}

export type RequestOf<A> = A extends Api<infer Request, infer _Response> ? Request : never;
export type ResponseOf<A> = A extends Api<infer _Request, infer Response> ? Response : never;
