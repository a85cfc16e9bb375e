/**
 * The HTTP API layer produces and reads records, and adds jobs, for callers without a Kafka or Odradek client.
 * This file routes, authenticates and accounts for requests; `operations.ts` lists what they can do. A node
 * loads the layer at its first such request.
 */

import { isFatal } from '../core/platform/isolation.ts';
import { boundedLogger } from '../core/platform/logging/bounded-logger.ts';
import type { HttpRequest, HttpResponse, Logger } from '../core/platform/ports.ts';
import { ANONYMOUS } from '../core/security/principal.ts';
import { loggable } from '../core/server/apis/logging/loggable.ts';
import { matchRoute } from '../core/transport/http/http-router.ts';
import {
  authenticate,
  checkSession,
  sessionError,
  TOKEN_PARAMETER,
  unauthenticated,
} from './authentication.ts';
import { Budgets } from './budget.ts';
import { Checkpoints } from './checkpoints.ts';
import { HttpError, httpErrorOf, unavailable } from './errors.ts';
import { failureResponse } from './events.ts';
import { type Call, type HttpApiHost, jsonResponse } from './host.ts';
import { Leaders } from './leaders.ts';
import { HTTP_API_METRICS } from './metrics.ts';
import { openApiDocument } from './openapi.ts';
import { isRestProxyPath, OPERATIONS, type Operation } from './operations.ts';
import type { Services } from './produce.ts';
import { Query } from './query.ts';
import { restProxyError } from './rest-proxy/formats.ts';
import { Schemas } from './schemas.ts';
import { authorize, openForReading } from './topics.ts';
import { RecordWriter } from './writer.ts';

const OPENAPI_PATH = '/v1/openapi.json';
const REJECTED = 'An HTTP request was rejected';
/** A missing key (404), an expired token (401) and a throttled request (429) are part of correct use. */
const VIOLATION_STATUSES = [400, 403, 408, 413, 415, 422];
const TIMER_MS_MAX = 2 ** 31 - 1;
/** A timer counts from the start of its event loop iteration, so it can fire early by the clock. */
const EXPIRY_TOLERANCE_MS = 1000;

const ROUTES = OPERATIONS.map((operation) => ({
  route: operation,
  pattern: operation.path.replace(/\{(\w+)\}/g, ':$1').split('/'),
}));

const isWebhook = ({ id }: Operation): boolean => id === 'produceWebhook';

export class HttpApi {
  readonly #host: HttpApiHost;
  readonly #services: Services;
  readonly #logger: Logger;
  readonly #budgets: Budgets;
  /** Until the node has applied its own registration, its users, ACLs and topics may be stale. */
  #isRegistered = false;
  #document: HttpResponse | undefined;

  constructor(host: HttpApiHost) {
    const leaders = new Leaders(host);
    this.#host = host;
    this.#services = {
      leaders,
      writer: new RecordWriter(host, leaders),
      schemas: new Schemas(),
      checkpoints: new Checkpoints(host, leaders),
    };
    this.#logger = boundedLogger(host.context.logger, host.context.clock);
    this.#budgets = new Budgets(host);
  }

  async handle(request: HttpRequest, listener: string): Promise<HttpResponse> {
    const [path = ''] = request.url.split('?', 1);
    if (path === OPENAPI_PATH && /^(GET|HEAD)$/.test(request.method)) {
      this.#document ??= jsonResponse(openApiDocument());
      return this.#document;
    }
    let operationId = 'unknown';
    let call: Call | undefined;
    let response: HttpResponse;
    try {
      const { operation, params } = routeOf(request.method, path);
      operationId = operation.id;
      const known = [...(operation.query ?? []), TOKEN_PARAMETER];
      const query = new Query(request.url.slice(path.length), known, isWebhook(operation));
      call = await this.#begin(operation, request, listener, params, query);
      response = await this.#run(operation, call);
    } catch (thrown) {
      const error = this.#report(request, thrown, call?.budget.endUser);
      const body = isRestProxyPath(path) ? restProxyError(error) : { error };
      const status = isRestProxyPath(path) && error.code === 'INVALID_RECORD' ? 400 : error.status;
      const asEvent =
        operationId === 'followEvents' ? failureResponse(this.#host, request, error) : undefined;
      response = { ...(asEvent ?? jsonResponse(body, status)), headers: error.headers };
    }
    this.#host.meter.counter(HTTP_API_METRICS.requests, operationId, `${response.status}`).add();
    return { ...response, headers: { ...commonHeaders(request), ...response.headers } };
  }

  async #begin(
    operation: Operation,
    request: HttpRequest,
    listener: string,
    params: Call['params'],
    query: Query,
  ): Promise<Call> {
    const host = this.#host;
    const { image, nodeId, brokerEpoch, timers, clock, endUsers } = host.context;
    this.#isRegistered ||= image().brokers.get(nodeId)?.epoch === brokerEpoch();
    if (!this.#isRegistered) throw unavailable('the node is starting');
    const { from, lifetimeMs } = await authenticate(host, request, listener, query, isWebhook(operation));
    const expiresAtMs = clock.monotonicMs() + lifetimeMs;
    const { caller } = from;
    checkSession({ host, request, from });
    request.onClose?.(() => caller.close('the request has ended'));
    if (request.onClose) host.context.authenticator.sessions.watch(caller);
    if (lifetimeMs < TIMER_MS_MAX) {
      const expiry = timers.set(lifetimeMs, () => caller.close('the credentials have expired'));
      caller.onClose(() => timers.clear(expiry));
    }
    const budget = this.#budgets.open(from, operation.method === 'POST');
    const { endUser: user } = budget;
    request.restrict?.(
      user === undefined
        ? undefined
        : { user, onEvicted: () => endUsers.report(user, 'endUsersBufferBytesMax') },
    );
    const name = params.topic ?? params.queue ?? '';
    return {
      host,
      request,
      from,
      name,
      params,
      query,
      budget,
      addsJobs: operation.id === 'addJobs',
      closingError: () =>
        clock.monotonicMs() >= expiresAtMs - EXPIRY_TOLERANCE_MS
          ? unauthenticated(request, 'the credentials have expired; continue with new ones')
          : (sessionError({ host, request, from }) ??
            unavailable('the node has closed the stream to make room for other end users')),
      report: (error) => this.#report(request, error, user),
    };
  }

  async #run(operation: Operation, call: Call): Promise<HttpResponse> {
    try {
      await call.budget.begin();
      checkSession(call);
      if (operation.access !== 'authenticated') authorize(call, operation.access, call.name);
      if (operation.access === 'read') await openForReading(call);
      const response = await operation.handle(call, this.#services);
      const { stream } = response;
      return stream
        ? { ...response, stream: (write) => stream(write).finally(() => call.budget.release()) }
        : response;
    } catch (error) {
      // Some clients send their credentials only after a challenge.
      const known = httpErrorOf(error);
      throw known?.status === 403 && call.from.caller.principal === ANONYMOUS
        ? unauthenticated(call.request, known.message)
        : error;
    } finally {
      call.budget.release();
    }
  }

  /** The log gets no query, which may hold a token, and no message that may quote a record. */
  #report({ method, url, remote }: HttpRequest, thrown: unknown, endUser: string | undefined): HttpError {
    // Readers use the feeds of subscriptions directly, which cannot be reloaded.
    if (isFatal(thrown)) this.#host.context.crash(thrown);
    const known = httpErrorOf(thrown);
    const error = known ?? new HttpError(500, 'UNKNOWN_SERVER_ERROR', "internal error; see the node's log");
    const { status, code, message } = error;
    const { meter, context } = this.#host;
    meter.counter(HTTP_API_METRICS.errors, code).add();
    if (endUser !== undefined && VIOLATION_STATUSES.includes(status))
      context.endUsers.charge(endUser, { violations: 1 });
    // End users have their own allowance, so that they cannot crowd out the lines of services.
    const hasAllowance = known && endUser !== undefined;
    if (hasAllowance && !context.endUsers.lines.admit(endUser, REJECTED)) return error;
    const fields = loggable({
      ...(endUser !== undefined && { principal: endUser }),
      method,
      path: url.split(/[?&]/, 1)[0],
      remote,
      status,
      code,
      ...(status !== 400 && status !== 422 && { reason: message }),
    });
    if (known) (hasAllowance ? context.logger : this.#logger).info(fields, REJECTED);
    else this.#logger.error({ ...fields, err: thrown }, 'An HTTP request handler failed');
    return error;
  }
}

function routeOf(method: string, given: string): { operation: Operation; params: Call['params'] } {
  // Confluent Server and Confluent Cloud serve version 3 under `/kafka`.
  const path = given.replace(/^\/kafka(?=\/v3\/)|\/$/g, '');
  const match = matchRoute(ROUTES, method, path) ?? { allowed: [] };
  if ('route' in match) return { operation: match.route, params: match.params };
  const { allowed } = match;
  if (allowed.length === 0)
    throw new HttpError(404, 'NOT_FOUND', `there is no such path; see ${OPENAPI_PATH}`);
  throw new HttpError(405, 'METHOD_NOT_ALLOWED', `only ${allowed.join(' or ')} is allowed`, {
    allow: allowed.join(', '),
  });
}

function commonHeaders({ headers, originTrust }: HttpRequest): Record<string, string> {
  const isPage = headers.origin !== undefined;
  return {
    'cache-control': 'no-store, no-transform',
    'x-content-type-options': 'nosniff',
    ...(isPage && { 'access-control-expose-headers': 'idempotent-replayed, retry-after' }),
    ...(isPage && originTrust === 'listed' && { 'access-control-allow-credentials': 'true' }),
  };
}
