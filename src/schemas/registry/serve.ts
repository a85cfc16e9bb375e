/**
 * Serves the schema registry under `/registry` on the node's HTTP port, and on `registry.port` if that is
 * set.
 */

import { asError } from '../../core/platform/as-error.ts';
import type { Dialer, HttpRequest, HttpResponse, Listener, Platform } from '../../core/platform/ports.ts';
import { addressText } from '../../core/platform/text/address.ts';
import { registryActionOf } from '../../core/protocol/access/actions.ts';
import { CLUSTER_SECRET } from '../../core/security/principal.ts';
import type { HttpRouter } from '../../core/transport/http/http-router.ts';
import type { HttpListenOptions } from '../../core/transport/rpc/rpc-server.ts';
import type { ClientAuthenticator } from '../../core/transport/rpc/sasl-client.ts';
import { CLUSTER_HEADER, MISDIRECTED } from './cluster-header.ts';
import type { Registry } from './registry.ts';
import type { IsRegistered } from './topic-subjects.ts';

interface Topics {
  topicByName(name: string): object | undefined;
}

/** The part of a node that its registry uses. */
export interface RegistryHost {
  readonly config: {
    readonly host: string;
    readonly advertisedHost?: string | undefined;
    readonly advertisedPort?: number | undefined;
    readonly security: {
      readonly acls: boolean;
      readonly loginRequired: boolean;
      readonly clusterSecret?: string | undefined;
      readonly tls: { readonly certFile?: string | undefined; readonly nodeSubject?: string | undefined };
    };
    readonly registry: {
      readonly host?: string | undefined;
      readonly port?: number | undefined;
      readonly workMax: number;
    };
    readonly limits: { readonly regexSizeMax: number; readonly httpDecodedBytesMax: number };
  };
  /** The port on which the node serves clients. */
  readonly port: number;
  readonly clusterId: string | undefined;
  readonly http: HttpRouter;
  /** Set while other nodes may require the placeholder of the cluster secret. */
  readonly placeholderSecret?: { loginFor(url: string): ClientAuthenticator } | undefined;
  hasTopic(name: string): Promise<boolean>;
  listenForHttp(options: HttpListenOptions): Promise<Listener>;
  /** Authorizes callers by their ACLs on the `_schemas` topic. */
  readonly httpAccess: {
    rejection(
      request: HttpRequest,
      operation: 'read',
      resource: 'topic',
      name: string,
    ): Promise<HttpResponse | undefined>;
    change(
      request: HttpRequest,
      action: typeof WRITE,
      execute: (readBody: HttpRequest['readBody']) => Promise<HttpResponse>,
      reword: (rejection: HttpResponse) => HttpResponse,
    ): Promise<HttpResponse>;
  };
  /**
   * The broker's validator for the schema ids of produced records. The registry sets `directory`, through
   * which the validator looks up ids.
   */
  readonly schemaValidator: {
    directory: {
      inMemory<Result>(check: (isRegistered: IsRegistered) => Result): Result;
      refresh(): Promise<void>;
    };
  };
  readonly platform: Pick<Platform, 'network' | 'clock' | 'timers' | 'random' | 'logger' | 'meter'>;
  readonly store: { subscribe(listener: (before: Topics, after: Topics) => void): void };
}

const CLIENT_ID = 'schema-registry';
const TOPIC = '_schemas';
const WRITE = { operation: 'write', resourceType: 'topic', resource: TOPIC } as const;
/** Builds an error response in the registry's format. */
const errorResponse = (errorCode: number, message: string, headers = {}): HttpResponse => ({
  status: Number(String(errorCode).slice(0, 3)),
  contentType: 'application/json',
  headers,
  body: JSON.stringify({ error_code: errorCode, message }),
});

const asRegistryError = ({ status, body, headers }: HttpResponse): HttpResponse =>
  errorResponse(status * 100 + 1, String(body).trim(), headers);

const withoutSchemas = <Result>(check: (isRegistered: IsRegistered) => Result): Result => check(() => false);

/**
 * Starts the registry, which runs until the node's platform is closed. Returns its dedicated port, if it has
 * one.
 */
export async function serveRegistry(node: RegistryHost): Promise<number | undefined> {
  const { acls, loginRequired, clusterSecret, tls } = node.config.security;
  if ((acls || loginRequired) && clusterSecret === undefined && tls.nodeSubject === undefined) {
    const message = 'The schema registry is disabled: set security.clusterSecret on the nodes';
    node.http.mount('registry', () => Promise.resolve(errorResponse(40301, message)));
    node.schemaValidator.directory = {
      inMemory: withoutSchemas,
      refresh: () => Promise.reject(new Error(message)),
    };
    return undefined;
  }
  let loading: Promise<Registry> | undefined;
  let created: Registry | undefined;
  // Load the registry lazily. Most clusters have no schemas, and their nodes start faster without it.
  const registry = () => {
    loading ??= create(node).then((instance) => {
      created = instance;
      return instance;
    });
    return loading;
  };
  const handleRequest = inCluster(node, async (sent) => {
    const request = { ...sent, url: withoutLastSlash(sent.url) };
    const execute = async (readBody = request.readBody) =>
      (await registry()).handleRequest({ ...request, readBody });
    if (registryActionOf(request) !== 'view')
      return node.httpAccess.change(request, WRITE, execute, asRegistryError);
    const rejection = await node.httpAccess.rejection(request, 'read', 'topic', TOPIC);
    return rejection ? asRegistryError(rejection) : execute();
  });
  node.http.mount('registry', handleRequest);
  node.schemaValidator.directory = {
    inMemory: (check) => (created ? created.inMemory(check) : withoutSchemas(check)),
    async refresh() {
      if (await node.hasTopic(TOPIC)) await (await registry()).prepareValidation();
    },
  };
  node.store.subscribe((_, topics) => {
    if (!loading && topics.topicByName(TOPIC)) void registry().then((instance) => instance.load());
  });
  return listen(node, handleRequest);
}

type Handler = (request: HttpRequest) => Promise<HttpResponse>;

/** Implements `CLUSTER_HEADER`. With a HEAD request, a client checks the cluster before it sends credentials. */
function inCluster(node: RegistryHost, handle: Handler): Handler {
  const respond: Handler = async (request) => {
    const expected = request.headers[CLUSTER_HEADER];
    if (expected === undefined) return handle(request);
    if (expected !== node.clusterId)
      return errorResponse(MISDIRECTED, "This registry is not in the client's cluster; check its URL");
    return request.method === 'HEAD' ? { status: 200, body: '' } : handle(request);
  };
  return async (request) => {
    const response = await respond(request);
    if (node.clusterId === undefined) return response;
    const named = { [CLUSTER_HEADER]: node.clusterId, 'access-control-expose-headers': CLUSTER_HEADER };
    return { ...response, headers: { ...response.headers, ...named } };
  };
}

async function create({ config, port, platform, placeholderSecret }: RegistryHost): Promise<Registry> {
  const [{ OdradekClient }, { Registry }] = await Promise.all([
    import('../../client/index.ts'),
    import('./registry.ts'),
  ]);
  const { network, ...ports } = platform;
  const certifiedHost = config.advertisedHost ?? reachable(config.host);
  const address = addressText(certifiedHost, config.advertisedPort ?? port);
  const dialer = selfDialer(network, address, addressText(reachable(config.host), port), certifiedHost);
  const url = `${config.security.tls.certFile === undefined ? 'ws' : 'wss'}://${address}`;
  // The registry authenticates with the cluster secret. The node has already authorized each HTTP caller.
  const { clusterSecret: password } = config.security;
  const sasl =
    password === undefined
      ? {}
      : { sasl: { username: CLIENT_ID, password, mechanism: CLUSTER_SECRET } as const };
  const loginFor = placeholderSecret?.loginFor.bind(placeholderSecret);
  const client = new OdradekClient(
    { bootstrap: url, clientId: CLIENT_ID, ...sasl },
    { dialer, loginFor, ...ports },
  );
  const { regexSizeMax, httpDecodedBytesMax } = config.limits;
  return new Registry(
    client,
    platform,
    { workMax: config.registry.workMax, regexSizeMax },
    httpDecodedBytesMax,
  );
}

/**
 * Returns a dialer that reaches this node at the address on which it listens. The advertised address may exist only
 * outside a container, but its host is the name in the node's TLS certificate.
 */
function selfDialer(network: Dialer, advertised: string, bound: string, certifiedHost: string): Dialer {
  const isOwn = (url: string) => url.split(/[/?]/)[2] === advertised;
  return {
    prefetch: (url) => (isOwn(url) ? undefined : network.prefetch?.(url)),
    expire: (url) => network.expire?.(url),
    connect: (url, options, handlers) =>
      isOwn(url)
        ? network.connect(url.replace(advertised, bound), { ...options, certifiedHost }, handlers)
        : network.connect(url, options, handlers),
  };
}

/**
 * Removes a trailing slash from the path of a URL. Confluent's Java client sends one on some paths, and
 * Confluent's registry ignores it.
 */
const withoutLastSlash = (url: string): string => url.replace(/(?<=.)\/(?=\?|$)/, '');

/** Replaces a wildcard listen address with the loopback address. */
const reachable = (host: string) => ({ '0.0.0.0': '127.0.0.1', '::': '::1' })[host] ?? host;

/** Listens on `registry.port`. The port is optional, so a failure to bind it only logs a warning. */
async function listen(
  node: RegistryHost,
  onHttp: (request: HttpRequest) => Promise<HttpResponse>,
): Promise<number | undefined> {
  const { config } = node;
  const { logger } = node.platform;
  const { port, host = config.host } = config.registry;
  if (port === undefined) return undefined;
  try {
    const listener = await node.listenForHttp({ name: 'registry', host, port, onHttp });
    logger.info({ host, port: listener.port }, 'Serving schemas');
    return listener.port;
  } catch (error) {
    const fields = { host, port, reason: asError(error).message };
    logger.warn(
      fields,
      'Cannot listen on registry.port; the schema registry is served only at /registry on the HTTP port',
    );
    return undefined;
  }
}
