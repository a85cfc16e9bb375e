/** Puts the registry of a node on its HTTP port, and on one of its own where the config names one. */

import { asError } from '../platform/as-error.ts';
import type { HttpRequest, HttpResponse, Listener, Platform } from '../platform/ports.ts';
import { addressText } from '../platform/text/address.ts';
import { CLUSTER_SECRET } from '../security/principal.ts';
import type { HttpRouter } from '../transport/http-router.ts';
import type { HttpListenOptions } from '../transport/rpc-server.ts';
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
    readonly limits: { readonly regexSizeMax: number };
  };
  /** Where the node serves clients. */
  readonly port: number;
  readonly http: HttpRouter;
  hasTopic(name: string): Promise<boolean>;
  listenForHttp(options: HttpListenOptions): Promise<Listener>;
  /** Judges callers by what they may do with the topic of the schemas. */
  readonly httpAccess: {
    refusal(
      request: HttpRequest,
      operation: 'read',
      resource: 'topic',
      name: string,
    ): Promise<HttpResponse | undefined>;
    change(
      request: HttpRequest,
      action: typeof WRITE,
      carryOut: () => Promise<HttpResponse>,
      reword: (refusal: HttpResponse) => HttpResponse,
    ): Promise<HttpResponse>;
  };
  /** The broker validates the schema ids of produced records against this. */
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
/** Refuses as the registry does. */
const refused = (errorCode: number, message: string, headers = {}): HttpResponse => ({
  status: Number(String(errorCode).slice(0, 3)),
  contentType: 'application/json',
  headers,
  body: JSON.stringify({ error_code: errorCode, message }),
});

const reworded = ({ status, body, headers }: HttpResponse): HttpResponse =>
  refused(status * 100 + 1, String(body).trim(), headers);

const withoutSchemas = <Result>(check: (isRegistered: IsRegistered) => Result): Result => check(() => false);

/** Returns the port of its own; undefined if it has none. Everything ends with the platform of the node. */
export async function serveRegistry(node: RegistryHost): Promise<number | undefined> {
  const { acls, loginRequired, clusterSecret, tls } = node.config.security;
  if ((acls || loginRequired) && clusterSecret === undefined && tls.nodeSubject === undefined) {
    const message = 'The schema registry is closed: its nodes lack security.clusterSecret';
    node.http.mount('registry', () => Promise.resolve(refused(40301, message)));
    node.schemaValidator.directory = {
      inMemory: withoutSchemas,
      refresh: () => Promise.reject(new Error(message)),
    };
    return undefined;
  }
  let loading: Promise<Registry> | undefined;
  let created: Registry | undefined;
  // Most clusters have no schemas: their nodes start sooner without the parsers of three languages.
  const registry = () => {
    loading ??= create(node).then((instance) => {
      created = instance;
      return instance;
    });
    return loading;
  };
  const answer = async (sent: HttpRequest): Promise<HttpResponse> => {
    const request = { ...sent, url: withoutLastSlash(sent.url) };
    const carryOut = async () => (await registry()).answer(request);
    if (!isRead(request)) return node.httpAccess.change(request, WRITE, carryOut, reworded);
    const refusal = await node.httpAccess.refusal(request, 'read', 'topic', TOPIC);
    return refusal ? reworded(refusal) : carryOut();
  };
  node.http.mount('registry', answer);
  node.schemaValidator.directory = {
    inMemory: (check) => (created ? created.inMemory(check) : withoutSchemas(check)),
    async refresh() {
      if (await node.hasTopic(TOPIC)) await (await registry()).prepareValidation();
    },
  };
  node.store.subscribe((_, topics) => {
    if (!loading && topics.topicByName(TOPIC)) void registry().then((instance) => instance.load());
  });
  return listen(node, answer);
}

async function create({ config, port, platform }: RegistryHost): Promise<Registry> {
  const [{ OdradekClient }, { Registry }] = await Promise.all([
    import('../client/index.ts'),
    import('./registry.ts'),
  ]);
  const { network: dialer, ...ports } = platform;
  // The certificate of the node is for the name under which others know it.
  const address = addressText(config.advertisedHost ?? reachable(config.host), config.advertisedPort ?? port);
  const url = `${config.security.tls.certFile === undefined ? 'ws' : 'wss'}://${address}`;
  // The registry belongs to the node, which has asked who its callers are.
  const { clusterSecret: password } = config.security;
  const sasl =
    password === undefined
      ? {}
      : { sasl: { username: CLIENT_ID, password, mechanism: CLUSTER_SECRET } as const };
  const client = new OdradekClient({ bootstrap: url, clientId: CLIENT_ID, ...sasl }, { dialer, ...ports });
  return new Registry(client, platform, {
    workMax: config.registry.workMax,
    regexSizeMax: config.limits.regexSizeMax,
  });
}

/** Java's client ends some paths with a slash, which makes no difference to Confluent's registry. */
const withoutLastSlash = (url: string): string => url.replace(/(?<=.)\/(?=\?|$)/, '');

/** Looking for a schema in a subject, and checking one, are the only POSTs that change nothing. */
const QUESTIONS = /^(\/contexts\/[^/]+)?\/(subjects\/[^/]+|compatibility\/.+)$/;

const isRead = ({ method, url }: HttpRequest): boolean =>
  /^(GET|HEAD)$/.test(method) || (method === 'POST' && QUESTIONS.test(url.split('?', 1)[0] ?? ''));

/** Nobody connects to "all addresses". */
const reachable = (host: string) => ({ '0.0.0.0': '127.0.0.1', '::': '::1' })[host] ?? host;

/** The cluster does not need this port: where somebody else has it, the node warns and goes on. */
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
    logger.warn(fields, 'The schema registry has no port of its own, only /registry on the HTTP port');
    return undefined;
  }
}
