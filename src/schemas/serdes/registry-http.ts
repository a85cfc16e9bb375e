/** Sends the requests of `SchemaRegistry`: credentials, time limits and failover. */

import { bounded, type CallOptions } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { parseUrl, quotedUrl } from '../../core/platform/text/passwords.ts';
import { backoffMs } from '../../core/platform/time/retry.ts';
import { bytesOf, toBase64 } from '../../core/protocol/access/scram.ts';
import { CLUSTER_HEADER, MISDIRECTED } from '../registry/cluster-header.ts';
import { PORTABLE_TIME, type RegistrySession } from './registry-session.ts';
import { registryTokens } from './registry-tokens.ts';

/** Thrown when the schema registry rejects a request or cannot be reached. */
export class SchemaRegistryError extends Error {
  /** The error name, which is always `SchemaRegistryError`. */
  override readonly name = 'SchemaRegistryError';
  /**
   * The registry's error code, such as 40401 for an unknown subject. It is the HTTP status if the response
   * has no error code, and 0 if no registry responded.
   */
  readonly errorCode: number;
  /**
   * Whether a retry may succeed. It is false only if the schema does not exist (error 40403), in which case a
   * consumer may skip the record.
   */
  readonly retriable: boolean;
  /** @internal True if the same request can succeed once the registry or the credentials are repaired. */
  declare readonly isTemporary?: boolean;
  /** @internal True if a serializer repeats the request by itself. */
  declare readonly isOutage?: boolean;

  /** Creates an error with the given registry error code. */
  constructor(errorCode: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.retriable = errorCode !== 40403;
    this.errorCode = errorCode;
  }
}
registerTwin('SchemaRegistryError', SchemaRegistryError);

/** Connection options for a schema registry. */
export interface RegistryOptions {
  /**
   * The registry's URL, such as `http://127.0.0.1:8081`, or a comma-separated list that is tried in order
   * until one responds. The first URL may contain credentials for HTTP Basic authentication:
   * `http://alice:secret@127.0.0.1:8081`.
   */
  readonly url: string;
  /** The user name for HTTP Basic authentication. Defaults to the one in `url`. */
  readonly username?: string;
  /** The password, or a function that is called for each request. Defaults to the one in `url`. */
  readonly password?: string | (() => string | Promise<string>);
  /** HTTP headers to send with every request, such as `authorization`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Sends the HTTP requests. The default is the global `fetch`. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** The limits of one call of `SchemaRegistry`. */
export interface RegistryCallOptions extends CallOptions {
  /** @internal Set by a serde. */
  readonly session?: RegistrySession | undefined;
}

const CONTENT_TYPE = 'application/vnd.schemaregistry.v1+json';
/** The registry returns GUIDs only to clients that send `confluent-accept-unknown-properties`. */
const HEADERS = {
  'content-type': CONTENT_TYPE,
  accept: CONTENT_TYPE,
  'confluent-accept-unknown-properties': 'true',
};
const TIMEOUT_MS = 15_000;
/** The first timeout if another node can serve the request. It doubles whenever all of them fail. */
const FAILOVER_MS = 2_000;

export class RegistryHttp {
  readonly #options: RegistryOptions;
  readonly #urls: readonly string[];
  readonly #username: string;
  readonly #password: NonNullable<RegistryOptions['password']>;

  constructor(options: RegistryOptions) {
    this.#options = options;
    const urls = options.url.split(',').map((each) => urlOf(each.trim(), options.url));
    const { username, password } = urls[0] as URL;
    this.#urls = urls.map(
      ({ protocol, host, pathname }) => `${protocol}//${host}${pathname.replace(/\/$/, '')}`,
    );
    this.#username = options.username ?? decodeURIComponent(username);
    this.#password = options.password ?? decodeURIComponent(password);
    if (options.password !== undefined && this.#username === '')
      throw new TypeError('registry: password requires username');
  }

  request<T>(
    options: RegistryCallOptions | undefined,
    method: string,
    route: string,
    body?: object,
  ): Promise<T> {
    const session = options?.session;
    if (!session) return this.#request(options, method, route, body);
    // A serde sets no limits of its own.
    return session.whileOpen((signal) =>
      this.#request<T>({ session, signal }, method, route, body).catch((error: unknown) => {
        throw signal.aborted ? outage('the client is closed', error) : error;
      }),
    );
  }

  #request<T>(
    options: RegistryCallOptions | undefined,
    method: string,
    route: string,
    body?: object,
  ): Promise<T> {
    const session = options?.session;
    return limited(options, async (signal) => {
      const credentials = await this.#credentials(signal);
      const { urls = this.#urls, clusterId } = session?.route(this.#urls) ?? {};
      const expected = clusterId ? { [CLUSTER_HEADER]: clusterId } : {};
      const headers = { ...HEADERS, ...credentials, ...this.#options.headers, ...expected };
      const init = { method, headers, ...(body && { body: JSON.stringify(body) }) };
      const canFailOver = session && clusterId && urls.length > 1;
      const timeoutMs = canFailOver ? backoffMs(session.failures + 1, FAILOVER_MS, TIMEOUT_MS) : TIMEOUT_MS;
      let rejection: SchemaRegistryError | undefined;
      let cause: unknown;
      for (const url of urls) {
        const startMs = session?.time.clock.monotonicMs() ?? 0;
        try {
          return await limited(
            { signal, timeoutMs: url === urls.at(-1) ? TIMEOUT_MS : timeoutMs, session },
            async (signal) => {
              if (clusterId && !this.#urls.includes(url)) await this.#checkCluster(url, clusterId, signal);
              const response = await this.#fetch(`${url}${route}`, init, signal);
              const result = await this.#resultOf<T>(url, method, response);
              session?.onResponse(url, response.headers.get(CLUSTER_HEADER) ?? undefined);
              // A load has several requests, and a slow registry needs the longer timeout for all of them.
              if (session && session.time.clock.monotonicMs() - startMs < FAILOVER_MS / 2)
                session.failures = 0;
              return result;
            },
          );
        } catch (error) {
          if (!(error instanceof SchemaRegistryError)) cause = error;
          else if (clusterId && error.isOutage) rejection = error;
          else throw error;
        }
      }
      session?.onFailure();
      throw rejection ?? outage(`no schema registry responds at ${urls.join(', ')}`, cause);
    });
  }

  #fetch(url: string, init: RequestInit, signal: AbortSignal | null = null): Promise<Response> {
    return (this.#options.fetch ?? fetch)(url, { ...init, signal });
  }

  async #credentials(signal: AbortSignal | undefined): Promise<{ authorization?: string }> {
    const token = registryTokens.get(this.#options.url);
    if (this.#username === '' && !token) return {};
    const given = token ?? this.#password;
    if (typeof given !== 'function') return { authorization: basic(this.#username, given) };
    try {
      const password = await limited({ signal, timeoutMs: TIMEOUT_MS }, async () => given());
      if (typeof password !== 'string') throw new TypeError('it must return a string');
      return { authorization: token ? `Bearer ${password}` : basic(this.#username, password) };
    } catch (cause) {
      throw outage('the password function of the schema registry failed', cause);
    }
  }

  /** A learned address may lead to another cluster, which must receive neither the credentials nor a schema. */
  async #checkCluster(url: string, clusterId: string, signal: AbortSignal | undefined): Promise<void> {
    const init = { method: 'HEAD', headers: { [CLUSTER_HEADER]: clusterId } };
    const { headers } = await this.#fetch(url, init, signal);
    if (headers.get(CLUSTER_HEADER) !== clusterId) throw new Error(`${url} is not in cluster ${clusterId}`);
  }

  async #resultOf<T>(url: string, method: string, response: Response): Promise<T> {
    // A truncated body must not pass for an empty result, which a serde would cache.
    if (response.ok && (method === 'GET' || method === 'POST')) return (await response.json()) as T;
    const result = Object(await response.json().catch(() => ({})));
    if (response.ok) return result;
    const { status } = response;
    const { error_code: errorCode = status, message = noRegistry(url, response) } = result;
    // A function may return another password next time. Repeating a fixed one would only delay the error.
    const mayRotate = status === 401 && typeof this.#password === 'function';
    const isOutage =
      status >= 500 || status === 408 || status === 429 || errorCode === MISDIRECTED || mayRotate;
    const isTemporary = isOutage || status === 401 || status === 403;
    throw Object.assign(new SchemaRegistryError(errorCode, message), { isOutage, isTemporary });
  }
}

const outage = (message: string, cause: unknown): SchemaRegistryError =>
  Object.assign(new SchemaRegistryError(0, `${message} (${asError(cause).message})`, { cause }), {
    isOutage: true,
    isTemporary: true,
  });

/** Runs `call` within the limits of `options`. The signal that it receives fires once nobody waits for it. */
export const limited = <T>(
  options: RegistryCallOptions | undefined,
  call: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> =>
  bounded({ runtime: options?.session?.time ?? PORTABLE_TIME }, options, ({ signal }) => call(signal));

function urlOf(text: string, list: string): URL {
  const url = parseUrl(text);
  if (url && /^https?:$/.test(url.protocol)) return url;
  throw new TypeError(
    `registry: ${quotedUrl(text, list)} is not a schema registry URL, such as http://127.0.0.1:8081`,
  );
}

/**
 * Describes an error response that has no `message` field. A schema registry always includes that field, so
 * the URL probably points to another service.
 */
const noRegistry = (url: string, { status }: Response): string =>
  `${url} returned HTTP ${status} and does not appear to be a schema registry. A node serves its registry at /registry, or on registry.port`;

/** Builds an HTTP Basic authorization header (RFC 7617) in UTF-8. */
const basic = (user: string, password: string): string => `Basic ${toBase64(bytesOf(`${user}:${password}`))}`;
