/**
 * A schema registry with the REST API of Confluent Schema Registry.
 *
 * - `registry.ts` handles HTTP requests, using the route table in `routes.ts`.
 * - `schemas-topic.ts` reads and writes `_schemas`, the topic that stores all state.
 * - `records.ts` defines the records of that topic, and `state.ts` the in-memory view of them.
 * - `queries.ts` and `matching.ts` look up schemas.
 * - `registering.ts`, `deleting.ts`, `settings.ts` and `compatibility.ts` validate and plan changes.
 * - `formats/` implements Avro, JSON Schema and Protobuf.
 * - `topic-subjects.ts` implements broker-side schema id validation, which `serve.ts` connects.
 *
 * The registry is a client of its own cluster. It may import `client/`, `transport/`, `protocol/` and
 * `platform/`.
 */

import type { OdradekClient } from '../../client/index.ts';
import { LogRateLimiter } from '../../core/platform/logging/log-rate-limiter.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { HttpRequest, HttpResponse, Platform } from '../../core/platform/ports.ts';
import { HttpRouter } from '../../core/transport/http/http-router.ts';
import { RegistryError, registryErrors, TOO_LARGE } from './errors.ts';
import { InvalidSchema } from './formats/format.ts';
import { loadFormat } from './formats/index.ts';
import { abridged, type SchemaLimits, TooExpensive } from './formats/work-budget.ts';
import { REGISTRY_METRICS } from './metrics.ts';
import { memoryOfBody } from './requests.ts';
import { RawText, type RegistryRoute, registryRoutes } from './routes.ts';
import { DEFAULT_CONTEXT } from './schema.ts';
import { SchemasTopic } from './schemas-topic.ts';
import { type IsRegistered, isRegistered } from './topic-subjects.ts';

const CONTENT_TYPE = 'application/vnd.schemaregistry.v1+json';
const BODY_BYTES_MAX = 4 * 2 ** 20;
/** Error messages are truncated to this length, because they quote the input and list incompatibilities. */
const MESSAGE_LENGTH_MAX = 20_000;
/** Requests that need more memory than this leave half of the limit to smaller ones. */
const SMALL_REQUEST_BYTES = 2 ** 20;
const TOO_MANY_REQUESTS = 42901;

type Ports = Pick<Platform, 'clock' | 'timers' | 'logger' | 'meter'>;
type Call = Parameters<RegistryRoute['handler']>[0];

export class Registry {
  readonly #topic: SchemasTopic;
  readonly #admin: ReturnType<OdradekClient['admin']>;
  readonly #ports: Ports;
  readonly #defaultRouter: HttpRouter;
  readonly #lines = new LogRateLimiter();
  readonly #decodedBytesMax: number;
  /** The memory of the parsed bodies whose requests are in progress, most of which wait for earlier writes. */
  #decodedBytes = 0;

  constructor(client: OdradekClient, ports: Ports, limits: SchemaLimits, decodedBytesMax: number) {
    this.#decodedBytesMax = decodedBytesMax;
    this.#topic = new SchemasTopic(client, ports, limits);
    this.#admin = client.admin();
    this.#ports = ports;
    this.#defaultRouter = this.#routerFor(DEFAULT_CONTEXT);
  }

  /** Preloads `_schemas`, so that the first request does not wait for it. */
  async load(): Promise<void> {
    await this.#topic.refresh().catch(() => {}); // the first request retries and reports the error
  }

  /**
   * Prepares for broker-side schema id validation by loading every schema that was registered before the
   * call. The `_schemas` topic must exist.
   */
  async prepareValidation(): Promise<void> {
    // The caller knows that `_schemas` exists, but `refresh` may list the topics on another node whose
    // metadata lags. Fail in that case instead of treating the registry as empty.
    if (!(await this.#topic.refresh())) throw new Error('the topic _schemas is not known to every node yet');
    for (const type of this.#topic.state.types()) await loadFormat(type);
  }

  /** Runs a check of schema ids within the work limit of one request. @throws TooExpensive */
  inMemory<Result>(check: (isRegistered: IsRegistered) => Result): Result {
    return this.#topic.peek((state) => check((rule, id) => isRegistered(state, rule, id)));
  }

  /** Handles an HTTP request. The path may begin with `/contexts/{context}`. */
  async handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const [, name, rest] = /^\/contexts\/([\w.:%~-]+)(\/.*)$/.exec(request.url) ?? [];
    const context = name === undefined ? DEFAULT_CONTEXT : contextNamed(name);
    // Only the router of the default context is cached. Clients can send any context name, so a cache of the
    // others would be unbounded.
    const router = context === DEFAULT_CONTEXT ? this.#defaultRouter : this.#routerFor(context);
    try {
      const response = await router.handle({ ...request, url: rest ?? request.url });
      if (response.contentType !== undefined) return response;
      throw new RegistryError(response.status, `HTTP ${response.status} ${String(response.body).trim()}`);
    } catch (error) {
      const isAboutSchema = error instanceof InvalidSchema || error instanceof TooExpensive;
      const rejection = isAboutSchema ? registryErrors.invalidSchema(error.message) : error;
      if (!(rejection instanceof RegistryError)) throw error;
      const { errorCode, status, message } = rejection;
      if (error instanceof TooExpensive) this.#report('work', request, message);
      else if (status === 413 || errorCode === TOO_LARGE) this.#report('size', request, message);
      else if (status === 429) this.#report('memory', request, message);
      else if (status === 400 || status === 422) this.#report('invalid', request, message);
      return errorResponse(errorCode, abridged(message, MESSAGE_LENGTH_MAX), status);
    }
  }

  #routerFor(context: string): HttpRouter {
    const router = new HttpRouter();
    const clusterId = async () => (await this.#admin.describeCluster()).clusterId;
    for (const route of registryRoutes(this.#topic, context, clusterId)) {
      const hasBody = route.method === 'POST' || route.method === 'PUT';
      const limit = hasBody ? { bodyBytesMax: BODY_BYTES_MAX } : {};
      router.add({ ...route, ...limit, handle: (call) => this.#run(route, call) });
    }
    return router;
  }

  async #run(route: RegistryRoute, call: Call): Promise<HttpResponse> {
    const bytes = memoryOfBody(call.body.length);
    const bytesMax = this.#decodedBytesMax;
    if (bytes > 0 && this.#decodedBytes >= (bytes > SMALL_REQUEST_BYTES ? bytesMax / 2 : bytesMax))
      throw new RegistryError(
        TOO_MANY_REQUESTS,
        `The requests in progress use limits.httpDecodedBytesMax (${bytesMax}); retry later`,
      );
    this.#decodedBytes += bytes;
    try {
      const value = await route.handler(call);
      const body = value instanceof RawText ? value.text : JSON.stringify(value);
      return { status: 200, contentType: CONTENT_TYPE, body };
    } finally {
      this.#decodedBytes -= bytes;
    }
  }

  #report(
    reason: 'invalid' | 'memory' | 'size' | 'work',
    { method, url, remote }: HttpRequest,
    message: string,
  ): void {
    const { clock, logger, meter = silentMeter } = this.#ports;
    meter.counter(REGISTRY_METRICS.rejections, reason).add();
    const suppressed = this.#lines.admit(reason, clock.monotonicMs());
    if (suppressed === undefined) return;
    logger.info(
      { reason, method, url: abridged(url, 200), remote, error: abridged(message, 400), suppressed },
      'The schema registry rejected a request',
    );
  }
}

const errorResponse = (errorCode: number, message: string, status: number): HttpResponse => ({
  status,
  contentType: CONTENT_TYPE,
  body: JSON.stringify({ error_code: errorCode, message }),
});

/** Normalizes a context name to `.name`. Clients also send `name` and `:.name:`. */
function contextNamed(written: string): string {
  const name = written.replaceAll(/%3A/gi, ':').replace(/^:(.*):$/s, '$1');
  return name.startsWith('.') ? name : `.${name}`;
}
