import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import type { Clock, HttpRequest, HttpResponse } from '../../../platform/ports.ts';
import type { Operation, Resource } from '../../../protocol/access/access.ts';
import { hasSameCredentials } from '../../../security/credentials.ts';
import { ANONYMOUS, type Principal } from '../../../security/principal.ts';
import { BEARER, bearerMessage } from '../../../security/token-client.ts';
import { TokenUncheckedError } from '../../../security/tokens.ts';
import type { BrokerContext } from '../context.ts';
import type { Action } from '../logging/audit.ts';
import type { RequestContext } from '../request-context.ts';
import { MechanismUnavailableError } from './authenticator.ts';
import { SessionUncheckedError } from './console-sessions.ts';
import { TooManyFailuresError } from './failure-limiter.ts';
import { ISOLATED, type Session } from './sessions.ts';

interface HttpCaller extends Pick<HttpRequest, 'remote' | 'isEncrypted' | 'headers'> {
  /** The principal that applies without an Authorization header, such as that of a client certificate. */
  readonly principal?: Principal | undefined;
}

export interface HttpSession {
  readonly from: RequestContext;
  /** The time until the credentials expire, or infinity. */
  readonly lifetimeMs: number;
}

/** Stores the idempotency keys of the HTTP API. Nodes act on its records, so no client may write it. */
export const IDEMPOTENCY_TOPIC = '__idempotency_keys';

const API = 'HTTP';
/**
 * Verified credentials are cached per connection for this long, because password hashing is deliberately
 * slow.
 */
const CACHE_TTL_MS = 60_000;
const CACHE_ENTRIES_MAX = 1_000;

export const BASIC_CHALLENGE = 'Basic realm="odradek", charset="UTF-8"';
export const BEARER_CHALLENGE = 'Bearer realm="odradek"';

/** A page's script gets no Basic challenge, because its browser would show a password dialog. */
export const isFromPage = (headers: HttpCaller['headers']): boolean =>
  headers.origin !== undefined || headers['sec-fetch-dest'] === 'empty';

/** The body of a 401 response, unless the node's configuration is the cause. */
export const UNAUTHORIZED_BODY = 'authenticate with a username and password\n';

const unauthorized = (headers: HttpCaller['headers'], body = UNAUTHORIZED_BODY): HttpResponse => ({
  status: 401,
  body,
  headers: { 'www-authenticate': isFromPage(headers) ? BEARER_CHALLENGE : BASIC_CHALLENGE },
});

const UNAVAILABLE: HttpResponse = { status: 503, body: `${ISOLATED}\n` };
const STARTING: HttpResponse = { status: 503, body: 'this node is starting; retry, or use another node\n' };

interface CachedCredentials {
  readonly authorization: string;
  readonly session: Session;
  readonly untilMs: number;
}

type Context = Pick<BrokerContext, 'access' | 'audit' | 'authenticator' | 'image'>;

/**
 * Authenticates and authorizes HTTP requests, with Basic authentication (RFC 7617) or a bearer token (RFC
 * 6750).
 */
export class HttpAccess {
  readonly #context: Context;
  readonly #clock: Clock;
  readonly #isStarting: () => boolean;
  /**
   * Caches verified credentials per connection. If the cache were per IP address, other clients at that
   * address could test passwords against it and bypass the limit on failed authentications.
   */
  readonly #known = new Map<string, CachedCredentials>();
  /** The metadata at the latest request. Any change to its credentials empties the cache. */
  #image: MetadataImage | undefined;

  /** @param isStarting True until the node knows the security settings of the others. */
  constructor(context: Context, clock: Clock, isStarting = () => false) {
    this.#isStarting = isStarting;
    this.#context = context;
    this.#clock = clock;
  }

  /** Authenticates a request of the HTTP API, or returns an error response. Its client id for quotas is `http`. */
  async open(request: HttpCaller, listener: string): Promise<HttpSession | HttpResponse> {
    if (this.#isStarting()) return STARTING;
    const from = { ...senderOf(request, listener), clientId: 'http' };
    const result = await this.#authenticate(from, request.headers);
    if (typeof result === 'number') return { from, lifetimeMs: result - this.#clock.monotonicMs() };
    return result;
  }

  /** Returns an error response if the caller is unauthenticated or unauthorized, and undefined otherwise. */
  async rejection(
    request: HttpCaller,
    operation: Operation,
    resourceType: Resource,
    resource: string,
  ): Promise<HttpResponse | undefined> {
    if (operation !== 'describe' && this.#isStarting()) return STARTING;
    const from = senderOf(request);
    const rejection = await this.#authorize(from, request, { operation, resourceType, resource });
    // An operator needs the metrics of an isolated node.
    if (rejection || operation === 'describe') return rejection;
    return this.#context.authenticator.sessions.endReasonOf(from.caller) === ISOLATED
      ? UNAVAILABLE
      : undefined;
  }

  /**
   * Authorizes and executes a mutating request, and adds the change to the audit log. `reword` converts a
   * rejection to the route's own error format.
   */
  async change(
    request: HttpCaller & Pick<HttpRequest, 'method' | 'url' | 'readBody'>,
    action: Action,
    execute: (readBody: HttpRequest['readBody']) => Promise<HttpResponse>,
    reword: (rejection: HttpResponse) => HttpResponse,
  ): Promise<HttpResponse> {
    if (this.#isStarting()) return reword(STARTING);
    const from = senderOf(request);
    const rejection = await this.#authorize(from, request, action, request.method === 'DELETE');
    if (rejection) return reword(rejection);
    await this.#context.audit.backlogOf(from);
    const endReason = () => this.#context.authenticator.sessions.endReasonOf(from.caller);
    if (endReason() === ISOLATED) return reword(UNAVAILABLE);
    const response = await execute(async (...limits) => {
      const body = await request.readBody(...limits);
      // A body that outlasts its session is too late.
      return endReason() === undefined ? body : 408;
    });
    const { status, body } = response;
    // Log 5xx responses as well as successes. After a server error, such as a timeout, the change may still
    // have been made.
    if (status < 300 || status >= 500) {
      const detail = { method: request.method, path: request.url, status, response: body };
      this.#context.audit.changed(API, from, {
        ...action,
        detail,
        outcome: status < 300 ? 'done' : 'unknown',
      });
    }
    return response;
  }

  async #authorize(
    from: RequestContext,
    { headers }: HttpCaller,
    action: Action,
    isDestructive = false,
  ): Promise<HttpResponse | undefined> {
    const { audit } = this.#context;
    const access = isDestructive ? this.#context.access.strictest : this.#context.access;
    const { operation, resourceType, resource } = action;
    const result = await this.#authenticate(from, headers);
    const failure = typeof result === 'number' ? undefined : result;
    if (!failure && access.may(from, operation, resourceType, resource)) return undefined;
    audit.denied(API, from, [action]);
    if (failure) return { ...failure, headers: { ...failure.headers, connection: 'close' } };
    if (from.caller.principal === ANONYMOUS) return unauthorized(headers);
    return {
      status: 403,
      body: `${access.explain(from, operation, resourceType, resource)}\n`,
    };
  }

  /** Authenticates the caller. Returns the time at which its credentials expire, or an error response. */
  async #authenticate(from: RequestContext, headers: HttpCaller['headers']): Promise<HttpResponse | number> {
    const { authorization } = headers;
    const { caller, clientId } = from;
    const { authenticator } = this.#context;
    if (authorization === undefined) {
      if (caller.principal.credential?.kind === 'certificate') authenticator.certified(caller);
      return Number.POSITIVE_INFINITY;
    }
    const image = this.#context.image();
    if (this.#image && !hasSameCredentials(this.#image, image)) this.#known.clear();
    this.#image = image;
    const nowMs = this.#clock.monotonicMs();
    const known = this.#known.get(caller.remote);
    if (known?.authorization === authorization && nowMs < known.untilMs) {
      authenticator.sessions.begin(caller, { ...known.session, clientId });
      caller.identify(known.session.principal);
      return known.session.expiresAtMs;
    }
    let lifetimeMs: number;
    try {
      const isToken = /^Bearer /i.test(authorization);
      authenticator.begin(from, isToken ? BEARER : 'PLAIN');
      const message = isToken ? bearerMessage(authorization) : plainMessage(authorization);
      lifetimeMs = (await authenticator.next(from, message)).sessionLifetimeMs || Number.POSITIVE_INFINITY;
    } catch (error) {
      if (error instanceof MechanismUnavailableError) return unauthorized(headers, `${error.message}\n`);
      const isUnchecked = error instanceof TokenUncheckedError || error instanceof SessionUncheckedError;
      if (!isUnchecked && !(error instanceof TooManyFailuresError)) return unauthorized(headers);
      return { status: isUnchecked ? 503 : 429, body: `${error.message}\n`, headers: { 'retry-after': '1' } };
    }
    if (this.#known.size >= CACHE_ENTRIES_MAX) this.#known.clear();
    const untilMs = nowMs + Math.min(lifetimeMs, CACHE_TTL_MS);
    const session = authenticator.sessions.of(caller);
    if (session && hasSameCredentials(image, this.#image))
      this.#known.set(caller.remote, { authorization, session, untilMs });
    return nowMs + lifetimeMs;
  }
}

/** Converts a Basic `Authorization` header to a SASL PLAIN message. @throws Error if the header is malformed */
function plainMessage(authorization: string): Uint8Array {
  const [, encoded = ''] = /^Basic +(\S+)$/i.exec(authorization) ?? [];
  const [name, password] = split(atob(encoded));
  return new TextEncoder().encode(`\0${name}\0${password}`);
}

/** Decodes the output of `atob` (one character per UTF-8 byte) and splits it into username and password. */
function split(bytes: string): readonly [name: string, password: string] {
  const credentials = new TextDecoder().decode(Uint8Array.from(bytes, (each) => each.charCodeAt(0)));
  const at = credentials.indexOf(':');
  return at < 0 ? [credentials, ''] : [credentials.slice(0, at), credentials.slice(at + 1)];
}

/**
 * Adapts an HTTP request to the `RequestContext` that authentication and authorization expect. The registry and the
 * metrics follow the keys under `security`, or those of a listener named `http`, on which deployments may rely.
 */
export function senderOf(request: HttpCaller, listener = 'http'): RequestContext {
  const { remote, isEncrypted } = request;
  let { principal = ANONYMOUS } = request;
  let isClosed = false;
  const closeListeners: (() => void)[] = [];
  return {
    clientId: null,
    apiVersion: 0,
    reserveResponse: (bytesMax) => bytesMax,
    caller: {
      connectionId: 0,
      remote,
      isEncrypted,
      listener,
      encoding: 'websocket',
      isClient: true,
      get closed() {
        return isClosed;
      },
      get principal() {
        return principal;
      },
      identify: (verified) => {
        principal = verified;
      },
      handOver: () => {},
      onClose: (fn) => (isClosed ? fn() : void closeListeners.push(fn)),
      close: () => {
        isClosed = true;
        for (const fn of closeListeners.splice(0)) fn();
      },
    },
  };
}
