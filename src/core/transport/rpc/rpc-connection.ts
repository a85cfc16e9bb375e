import { isPromise } from '../../platform/maybe-promise.ts';
import type {
  Connection,
  ConnectionHandlers,
  Logger,
  PushChannel,
  SharedMessage,
} from '../../platform/ports.ts';
import type { AnyApi } from '../../protocol/api.ts';
import type { Encoding } from '../../protocol/encoding/encoding.ts';
import {
  EntryBudget,
  MessageLimitError,
  type MessageLimits,
} from '../../protocol/encoding/message-limits.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import { ApiVersions } from '../../protocol/messages/api-versions.ts';
import { Produce } from '../../protocol/messages/produce.ts';
import type { OriginalCaller } from '../../protocol/messages/proxy-connection.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../protocol/messages/sasl-handshake.ts';
import { negotiatedVersion } from '../../protocol/protocol-version.ts';
import { BlamelessError } from '../../security/end-user-limiter.ts';
import { ANONYMOUS, NODE, type Principal } from '../../security/principal.ts';
import { type ClientLoad, LARGE_BYTES } from '../limits/client-load.ts';
import type { Slot } from '../limits/connection-gate.ts';
import type { ConnectionLimit } from '../limits/connection-limiter.ts';
import type { EndUserGuard } from '../limits/end-user-guard.ts';
import type { FairScheduler } from '../limits/fair-scheduler.ts';
import type { RequestSizes } from '../limits/request-sizes.ts';
import { totalBytes } from '../websocket/ws-fragments.ts';
import type { ApiMetrics, RpcMetrics } from './rpc-metrics.ts';
import type { Caller, Route } from './rpc-route.ts';
import type { Wire, WireRequest } from './wire.ts';

/** Error messages in responses are truncated to this length. */
const ERROR_MESSAGE_CHARS_MAX = 1000;

/** The estimated memory of a request in progress, and of each of its decoded entries with their responses. */
const REQUEST_MEMORY_BYTES = 2048;
const ENTRY_MEMORY_BYTES = 256;

export const HANDSHAKE_APIS: ReadonlySet<number> = new Set([
  ApiVersions.key,
  SaslHandshake.key,
  SaslAuthenticate.key,
]);

/** The rules by which a listener recognizes other nodes. */
export interface PeerRules {
  readonly isPeerId: (clientId: string | null) => boolean;
  /** Whether a peer must authenticate as a node, in addition to using a node's client id. */
  readonly mustAuthenticate: boolean;
  /** Whether a client id is that of a node in the cluster. No other is exempt from limits on its word alone. */
  readonly isMember: (clientId: string | null) => boolean;
}

/** Per-connection limits. While a connection is at any of them, the server stops reading from it. */
export interface RpcLimits extends MessageLimits {
  /** The maximum number of requests being processed. */
  readonly inFlightRequestsMax: number;
  /** The maximum total size of the requests being processed. */
  readonly inFlightBytesMax: number;
  /** The maximum number of response bytes that the client has not read. */
  readonly bufferedBytesMax: number;
}

export interface RpcConnectionOptions {
  readonly id: number;
  readonly connection: Connection;
  /** The name of the listener that accepted the connection. */
  readonly listener: string;
  readonly wire: Wire;
  /** The APIs and handlers available in this connection's encoding, keyed by API key. */
  readonly routes: ReadonlyMap<number, Route>;
  /** The server's protocol version. */
  readonly catalogueVersion: number;
  /** The rules for recognizing other nodes, or undefined on a client-only listener. */
  readonly peers: PeerRules | undefined;
  /**
   * Tracks how this connection counts against the connection limits. If it exceeds one, it is refused unless
   * it comes from another node.
   */
  readonly slot: Slot;
  readonly sizes: RequestSizes;
  /** Creates the connection's limits for end users, if the server has any. */
  readonly guard: (onChange: () => void) => EndUserGuard | undefined;
  /** Called when the connection is refused. */
  readonly onRefused: (limit: ConnectionLimit) => void;
  /** Called after authentication. Returns the per-principal limit that the connection exceeds, if any. */
  readonly onIdentified: (principal: Principal, before: Principal) => ConnectionLimit | undefined;
  readonly limits: RpcLimits;
  readonly metrics: RpcMetrics;
  readonly logger: Logger;
  readonly scheduler: FairScheduler;
  readonly load: ClientLoad;
  /**
   * Called after a ProxyConnection request. Serves all later messages as coming from the proxied client, and
   * returns the handlers for them.
   */
  readonly takeOver: (original: OriginalCaller) => ConnectionHandlers;
  readonly onClose: () => void;
}

/** The encoded response, `nothing` if there is none (`acks=0`), or `close` if the connection must be closed. */
type Outcome = Uint8Array[] | 'nothing' | 'close';

/** The state of a request from its arrival until its response is sent. */
interface Exchange {
  readonly request: WireRequest;
  readonly route: Route | undefined;
  /** Set when the request starts, since an earlier request may change what the caller counts as. */
  isPeer: boolean;
  readonly bytes: number;
  /** The time at which the request arrived, in seconds from `Meter.now`. */
  readonly receivedAt: number;
  /** The error to respond with, instead of calling the handler. */
  readonly rejection: KafkaError | undefined;
  /** Set if the caller is restricted. */
  readonly guard: EndUserGuard | undefined;
  /** The memory that the request counts as with its guard. */
  retainedBytes: number;
  /** Set if the encoding requires ordered responses. */
  turn: Turn | undefined;
  /** The metrics of the request's API, or undefined if the API is not supported. */
  metrics: ApiMetrics | undefined;
  /** The time at which the handler started, in seconds from `Meter.now`. */
  startedAt: number;
  /** The time at which the handler finished, in seconds from `Meter.now`. */
  handledAt: number;
  reservedBytes: number;
  isComplete: boolean;
  onSent: (() => void) | undefined;
}

/** What sending a response requires. A response that waits for its turn must not keep its request in memory. */
type Finished = Pick<Exchange, 'metrics' | 'handledAt' | 'onSent' | 'isPeer'>;

/** A place in the order of responses. */
interface Turn {
  ready: (Finished & { readonly outcome: Outcome }) | undefined;
}

/** The server side of a connection. It decodes requests, calls their handlers and sends the responses. */
export class RpcConnection implements Caller, PushChannel {
  readonly connectionId: number;
  readonly remote: string;
  readonly listener: string;
  readonly encoding: Encoding;
  readonly isEncrypted: boolean;
  readonly handlers: ConnectionHandlers;
  timedOut = false;
  drained: Promise<void> | undefined;
  isAborted = false;
  /** The number of requests that have finished without a response (`acks=0`). */
  oneWayRequests = 0;
  readonly #options: RpcConnectionOptions;
  readonly #connection: Connection;
  readonly #logger: Logger;
  readonly #guard: EndUserGuard | undefined;
  readonly #closeListeners: (() => void)[] = [];
  /**
   * Requests that were received but must wait to start, for example because the connection has too many
   * requests in flight or too many unsent response bytes.
   */
  readonly #waiting: Exchange[] = [];
  /**
   * Started requests whose responses are not yet sent, in request order. Used only if the encoding requires
   * ordered responses.
   */
  readonly #unsent: Turn[] = [];
  /**
   * The total size of responses that are ready but held back, because responses must be sent in request order
   * and an earlier request has not finished.
   */
  #unsentBytes = 0;
  /** The bytes that in-flight handlers have reserved for their responses. */
  #reservedBytes = 0;
  /** Whether the in-flight request must finish before another starts. */
  #isExclusive = false;
  #inFlightRequests = 0;
  #inFlightProduces = 0;
  #inFlightBytes = 0;
  /** This connection's parts of the node's `ClientLoad`. Its reservations are counted with each request. */
  #writeBytes = 0;
  #unsentLargeResponses = 0;
  #reading = true;
  namesSoftware = false;
  #isDeclaredClient = false;
  #isConnector = false;
  /** True once nothing more can be sent. Requests still run until `#isEnded`. */
  #closed = false;
  #isEnded = false;
  #onDrained: (() => void) | undefined;
  /**
   * Set once another node has declared, with a ProxyConnection request, that it forwards a client's traffic
   * on this connection. All later events go to these handlers, which serve that client.
   */
  #successor: ConnectionHandlers | undefined;
  #protocolVersion: number;
  #principal = ANONYMOUS;
  #onDrain: (() => void) | undefined;

  constructor(options: RpcConnectionOptions) {
    this.#options = options;
    this.#connection = options.connection;
    this.connectionId = options.id;
    this.remote = options.connection.remote;
    this.listener = options.listener;
    this.encoding = options.wire.encoding;
    this.isEncrypted = options.connection.tls !== undefined;
    this.#logger = options.logger;
    this.#protocolVersion = options.catalogueVersion;
    this.#guard = options.guard(this.#pump);
    this.handlers = {
      onMessage: (parts) => (this.#successor ? this.#successor.onMessage(parts) : this.#receive(parts)),
      onOversized: (parts, reason) => this.#receive(parts, new KafkaError('MESSAGE_TOO_LARGE', reason)),
      onDrain: () => (this.#successor ? this.#successor.onDrain?.() : this.#drained()),
      onHangUp: () => (this.#successor ? this.#successor.onHangUp?.() : this.#hungUp()),
      onClose: (reason) => {
        this.timedOut = !this.#closed && reason.code === 'timeout';
        this.#ended();
        this.#successor?.onClose(reason);
      },
    };
  }

  get closed(): boolean {
    return this.#closed;
  }

  get catalogueVersion(): number {
    return this.#protocolVersion;
  }

  get principal(): Principal {
    return this.#principal;
  }

  get isClient(): boolean {
    const { peers } = this.#options;
    if (peers === undefined || this.#isDeclaredClient) return true;
    return peers.mustAuthenticate && this.#principal.type !== NODE;
  }

  get isConnector(): boolean {
    return this.#isConnector;
  }

  declareClient(isConnector: boolean): void {
    this.#isConnector = isConnector;
    this.#isDeclaredClient = true;
  }

  identify(principal: Principal): void {
    this.#options.sizes.authenticated();
    const exceeded = this.#options.onIdentified(principal, this.#principal);
    this.#principal = principal;
    if (exceeded) this.#refuse(exceeded);
    else this.#guard?.identify(principal);
  }

  handOver(to: OriginalCaller): void {
    this.#options.slot.release();
    this.#guard?.end();
    this.#successor = this.#options.takeOver(to);
    if (this.#closed) this.close('the proxy closed the connection during the handover');
  }

  negotiateVersion(catalogueVersion: number): void {
    this.#protocolVersion = negotiatedVersion(this.#options.catalogueVersion, catalogueVersion);
  }

  /** The number of requests that were received but whose handlers have not started yet. */
  get waitingRequests(): number {
    return this.#waiting.length;
  }

  get inFlightRequests(): number {
    return this.#inFlightRequests;
  }

  /** Response bytes that the client has not read. */
  get bufferedBytes(): number {
    return this.#connection.bufferedBytes + this.#unsentBytes;
  }

  get pushChannel(): PushChannel {
    return this;
  }

  push(message: SharedMessage, onSent?: () => void): void {
    if (this.#closed) return;
    if (onSent || !this.#connection.sendShared) this.#connection.send(message.parts, onSent);
    else this.#connection.sendShared(message);
    this.#options.metrics.bytesSent.add(message.bytes);
  }

  onDrain(fn: () => void): void {
    this.#onDrain = fn;
  }

  onClose(fn: () => void): void {
    if (this.#closed) fn();
    else this.#closeListeners.push(fn);
  }

  close(reason: string): void {
    this.isAborted = true;
    this.#connection.close(reason);
  }

  /** Closes the connection if the client has not authenticated. Called when `loginTimeoutMs` expires. */
  closeIfUnauthenticated(): void {
    if (!this.#isEnded && this.#principal === ANONYMOUS) this.#refuse('loginTimeoutMs');
  }

  #drained(): void {
    if (!this.#reading) this.#pump();
    this.#onDrain?.();
  }

  #refuse(limit: ConnectionLimit): void {
    this.#options.onRefused(limit);
    this.close(`exceeded the server's ${limit}`);
  }

  #isPeer({ clientId }: WireRequest): boolean {
    return !this.isClient && this.#options.peers?.isPeerId(clientId) === true;
  }

  /**
   * Returns whether a request may be served. An over-limit connection may only perform the handshake that
   * identifies it as a node.
   */
  #admit(request: WireRequest, isPeer: boolean): boolean {
    const { slot, peers } = this.#options;
    const isHandshake = HANDSHAKE_APIS.has(request.apiKey);
    const isBelieved = isPeer && (this.#principal.type === NODE || peers?.isMember(request.clientId));
    if (!isHandshake && isBelieved) slot.admitAsPeer();
    if (slot.exceeded === undefined || (isHandshake && peers?.isPeerId(request.clientId)))
      return this.#guard?.received(isPeer ? 'peer' : isHandshake ? 'handshake' : 'other') ?? true;
    slot.reportRefusal();
    this.close(`exceeded the server's ${slot.exceeded}`);
    return false;
  }

  #receive(parts: Uint8Array[], rejection?: KafkaError): void {
    try {
      const bytes = totalBytes(parts);
      const { metrics, wire, sizes, routes } = this.#options;
      metrics.bytesReceived.add(bytes);
      if (!sizes.admit(bytes)) return;
      const request = wire.open(parts);
      if (!this.#admit(request, this.#isPeer(request))) return;
      const receivedAt = metrics.meter.now();
      const exchange: Exchange = {
        request,
        route: routes.get(request.apiKey),
        isPeer: false,
        bytes,
        receivedAt,
        rejection,
        guard: this.#guard?.isRestricted ? this.#guard : undefined,
        retainedBytes: 0,
        turn: undefined,
        metrics: undefined,
        startedAt: receivedAt,
        handledAt: receivedAt,
        reservedBytes: 0,
        isComplete: false,
        onSent: undefined,
      };
      this.#waiting.push(exchange);
      retain(exchange, bytes + REQUEST_MEMORY_BYTES);
    } catch (error) {
      this.#reject(error as Error);
      return;
    }
    this.#pump();
  }

  /** Starts waiting requests as far as the limits allow, then stops or resumes reading accordingly. */
  readonly #pump = (): void => {
    while (this.#waiting.length > 0 && !this.isAborted && this.#belowLimits()) {
      const next = this.#waiting[0] as Exchange;
      if (!this.#mayStart(next.request)) break;
      if (next.request.apiKey === Produce.key && !this.#options.load.admitWrite(this.#writeBytes, this.#pump))
        break;
      const admission = next.guard?.admit() ?? 'free';
      if (admission === 'wait') break;
      next.isPeer = this.#isPeer(next.request);
      if (
        admission === 'free' &&
        !next.isPeer &&
        !this.#options.scheduler.admit(this.#pump, next.guard?.isCharged)
      )
        break;
      this.#waiting.shift();
      this.#start(next);
    }
    if (this.#isEnded || this.isAborted) return;
    // Reading on would end a closed connection. Records that wait for a quota must count against its limits first.
    const isBusy = this.#waiting.length > 0 || (this.#closed && this.#inFlightProduces > 0);
    const reading = !isBusy && this.#belowLimits() && (this.#guard?.mayRead() ?? true);
    if (reading === this.#reading) return;
    this.#reading = reading;
    (this.#guard ?? this.#connection).setReading(reading);
    if (!reading && !this.#closed) this.#options.metrics.throttles.add();
  };

  #mayStart(request: WireRequest): boolean {
    return this.#inFlightRequests === 0 || (!this.#isExclusive && request.mayOverlap());
  }

  /** Runs a request's handler. If that returns no promise, the response is sent before this method returns. */
  #start(exchange: Exchange): void {
    const { request, bytes, guard } = exchange;
    this.#inFlightRequests += 1;
    if (request.apiKey === Produce.key) this.#countProduce(exchange, 1);
    this.#inFlightBytes += bytes;
    this.#isExclusive = !request.mayOverlap();
    if (this.#options.wire.isOrdered) {
      exchange.turn = { ready: undefined };
      this.#unsent.push(exchange.turn);
    }
    guard?.charge({ requests: 1, bytes });
    let response: unknown;
    try {
      response = guard ? guard.metered(() => this.#handle(exchange)) : this.#handle(exchange);
    } catch (error) {
      this.#complete(exchange, this.#failed(exchange, error));
      return;
    }
    if (isPromise(response)) this.#completeLater(exchange, response);
    else this.#complete(exchange, this.#responded(exchange, response));
  }

  #completeLater(exchange: Exchange, pending: Promise<unknown>): void {
    pending.then(
      (response) => this.#completeAndPump(exchange, this.#responded(exchange, response)),
      (error) => this.#completeAndPump(exchange, this.#failed(exchange, error)),
    );
  }

  #completeAndPump(exchange: Exchange, outcome: Outcome): void {
    this.#complete(exchange, outcome);
    this.#options.load.resume();
    this.#pump();
  }

  #complete(exchange: Exchange, outcome: Outcome): void {
    this.#inFlightRequests -= 1;
    if (exchange.request.apiKey === Produce.key) this.#countProduce(exchange, -1);
    if (outcome === 'nothing') this.oneWayRequests += 1;
    this.#inFlightBytes -= exchange.bytes;
    retain(exchange, -exchange.retainedBytes);
    if (exchange.turn) this.#finishInOrder(exchange.turn, exchange, outcome);
    else this.#finish(exchange, outcome);
    // Release the send buffer space that the handler reserved. The response is now included in
    // `bufferedBytes`, and would otherwise be counted twice.
    this.#setReserved(exchange, 0);
    exchange.isComplete = true;
    if (this.#successor) this.#ended();
  }

  #countProduce({ isPeer, bytes }: Exchange, sign: 1 | -1): void {
    this.#inFlightProduces += sign;
    if (isPeer) return;
    this.#writeBytes += sign * bytes;
    this.#options.load.writeBytes += sign * bytes;
  }

  #reserve(exchange: Exchange, bytesMax: number): number {
    const { limits, load } = this.#options;
    // Nothing would release a later reservation.
    if (exchange.isComplete) return 0;
    // A fetch that goes on waiting returns its reservation, which may have paused the connection. The pump is
    // deferred, so that no request starts inside the handler of another.
    if (!this.#reading && bytesMax < exchange.reservedBytes) void Promise.resolve().then(this.#pump);
    this.#setReserved(exchange, 0);
    const free = limits.bufferedBytesMax - this.bufferedBytes - this.#reservedBytes;
    const share = exchange.isPeer ? free : load.responseBytesMax;
    this.#setReserved(exchange, Math.max(0, Math.min(bytesMax, free, share)));
    return exchange.reservedBytes;
  }

  #setReserved(exchange: Exchange, bytes: number): void {
    const { reservedBytes: before, isPeer } = exchange;
    if (!isPeer) this.#options.load.responses += Number(bytes >= LARGE_BYTES) - Number(before >= LARGE_BYTES);
    this.#reservedBytes += bytes - before;
    exchange.reservedBytes = bytes;
  }

  #finishInOrder(turn: Turn, { metrics, handledAt, onSent, isPeer }: Finished, outcome: Outcome): void {
    turn.ready = { metrics, handledAt, onSent, isPeer, outcome };
    this.#unsentBytes += bytesOf(outcome);
    for (let first = this.#unsent[0]?.ready; first !== undefined; first = this.#unsent[0]?.ready) {
      this.#unsent.shift();
      this.#unsentBytes -= bytesOf(first.outcome);
      this.#finish(first, first.outcome);
    }
  }

  #finish({ metrics: apiMetrics, handledAt, onSent: release, isPeer }: Finished, outcome: Outcome): void {
    if (outcome === 'close' && !this.#isEnded) this.close('a request failed and has no error response');
    if (this.#closed || typeof outcome === 'string') return;
    const bytes = bytesOf(outcome);
    const onSent = isPeer || bytes < LARGE_BYTES ? release : this.#countUntilSent(release);
    this.#connection.send(outcome, onSent, !this.isClient);
    const { metrics } = this.#options;
    metrics.bytesSent.add(bytes);
    apiMetrics?.sendSeconds.observe(metrics.meter.now() - handledAt);
  }

  #countUntilSent(onSent: (() => void) | undefined): () => void {
    this.#countUnsent(1);
    return () => {
      if (!this.#isEnded) this.#countUnsent(-1);
      onSent?.();
    };
  }

  #countUnsent(responses: number): void {
    this.#unsentLargeResponses += responses;
    this.#options.load.responses += responses;
  }

  #belowLimits(): boolean {
    const { inFlightRequestsMax, inFlightBytesMax, bufferedBytesMax } = this.#options.limits;
    return (
      this.#inFlightRequests < inFlightRequestsMax &&
      this.#inFlightBytes < inFlightBytesMax &&
      this.bufferedBytes + this.#reservedBytes < bufferedBytesMax
    );
  }

  /** Decodes a request and calls its handler. Nothing is awaited before that, so handlers start in request order. */
  #handle(exchange: Exchange): unknown {
    const { request, rejection, guard } = exchange;
    const { metrics, limits } = this.#options;
    exchange.startedAt = metrics.meter.now();
    const { api, handler } = this.#checkServed(exchange.route, request);
    const apiMetrics = metrics.of(api);
    exchange.metrics = apiMetrics;
    apiMetrics.requests.add();
    apiMetrics.queueSeconds.observe(exchange.startedAt - exchange.receivedAt);
    if (rejection) throw rejection;
    // Requests from other nodes are exempt from the limits on request entries and response size, since one
    // such request may list every partition in the cluster.
    const budget = exchange.isPeer
      ? undefined
      : (guard?.entryBudget(limits.requestEntriesMax) ?? new EntryBudget(limits.requestEntriesMax));
    const body = request.decode(api, budget);
    retain(exchange, (budget?.entries ?? 0) * ENTRY_MEMORY_BYTES);
    return handler(body, {
      caller: this,
      clientId: request.clientId,
      apiVersion: request.apiVersion,
      reserveResponse: (bytesMax) => this.#reserve(exchange, bytesMax),
      afterSent: (fn) => {
        exchange.onSent = fn;
      },
    });
  }

  #responded(exchange: Exchange, response: unknown): Outcome {
    const { guard } = exchange;
    const { metrics } = this.#options;
    exchange.handledAt = metrics.meter.now();
    exchange.metrics?.handleSeconds.observe(exchange.handledAt - exchange.startedAt);
    if (response === undefined) return 'nothing';
    try {
      const { api } = exchange.route as Route;
      metrics.responded(api, response);
      if (!guard) return this.#encode(exchange, api, response);
      guard.responded((response as { readonly errorCode?: number }).errorCode);
      return guard.metered(() => this.#encode(exchange, api, response));
    } catch (error) {
      return this.#failed(exchange, error);
    }
  }

  #encode({ request, isPeer }: Exchange, api: AnyApi, response: unknown): Outcome {
    const bytesMax = isPeer ? undefined : this.#options.limits.responseBytesMax;
    return request.encode(api, response, this.#protocolVersion, bytesMax);
  }

  #failed(exchange: Exchange, error: unknown): Outcome {
    exchange.handledAt = this.#options.metrics.meter.now();
    const encode = () => this.#failure(exchange, error as Error, exchange.route?.api);
    return exchange.guard ? exchange.guard.metered(encode) : encode();
  }

  #failure({ request, guard }: Exchange, error: Error, api: AnyApi | undefined): Outcome {
    const { apiKey, apiVersion, clientId } = request;
    const code = codeOf(error);
    this.#options.metrics.failed(api, code);
    if (!(error instanceof BlamelessError)) guard?.responded(code);
    const message = error.message.slice(0, ERROR_MESSAGE_CHARS_MAX);
    const { limits } = this.#options;
    const response = request.encodeRejection({ code, message }, api, this.#protocolVersion, {
      responseBytesMax: limits.responseBytesMax,
      requestEntriesMax: guard?.entryBudget(limits.requestEntriesMax).entriesMax ?? limits.requestEntriesMax,
    });
    const warn = (more: object, line: string) => {
      if (guard?.admitLine(line) !== false) this.#logger.warn({ ...fields, ...more }, line);
    };
    const fields = { remote: this.remote, clientId, apiKey, apiVersion };
    if (code === ERROR_CODE.UNKNOWN_SERVER_ERROR)
      this.#logger.error({ ...fields, err: error }, 'A request handler failed');
    else if (error instanceof MessageLimitError) {
      this.#options.metrics.beyondLimit(error.limit);
      if (error.limit === 'endUserRequestEntriesMax') guard?.report(error.limit);
      warn({ reason: message }, 'Rejected a request that exceeds a limit');
    } else if (error instanceof ProtocolError) warn({ err: error }, 'A message violates the protocol');
    else if (response === undefined)
      warn({ reason: message }, 'Closing a connection because a failed request has no error response');
    else this.#logger.debug({ ...fields, err: error }, 'A request was rejected');
    return response ?? 'close';
  }

  #checkServed(route: Route | undefined, { apiKey, apiVersion }: WireRequest): Route {
    const range = route && this.#options.wire.servedVersions(route.api);
    if (route === undefined || range === undefined)
      throw new KafkaError('UNSUPPORTED_VERSION', `API ${apiKey} is not served`);
    const [min, max] = range;
    if (apiVersion < min || apiVersion > max) {
      const { name } = route.api;
      throw new KafkaError(
        'UNSUPPORTED_VERSION',
        `${name} is served in versions ${min} to ${max}, not ${apiVersion}`,
      );
    }
    return route;
  }

  /** Closes the connection after a frame with a malformed header, to which no response is possible. */
  #reject(error: Error): void {
    this.#logger.warn(
      { remote: this.remote, err: error },
      'Closing a connection because of a malformed frame',
    );
    this.close(`malformed frame: ${error.message}`);
  }

  /** Ends the long polls of a client that has closed the connection. Its other requests still run. */
  #hungUp(): void {
    this.#closed = true;
    this.drained = new Promise((resolve) => {
      this.#onDrained = resolve;
    });
    for (const fn of this.#closeListeners.splice(0)) fn();
    this.#pump();
  }

  #ended(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#closed = true;
    this.drained = undefined;
    this.#onDrained?.();
    this.#waiting.length = 0;
    this.#unsent.length = 0;
    this.#countUnsent(-this.#unsentLargeResponses);
    this.#options.load.withdraw(this.#pump);
    this.#guard?.end();
    this.#options.onClose();
    for (const fn of this.#closeListeners.splice(0)) fn();
  }
}

function retain(exchange: Exchange, bytes: number): void {
  exchange.retainedBytes += bytes;
  exchange.guard?.retain(bytes);
}

const bytesOf = (outcome: Outcome): number => (typeof outcome === 'string' ? 0 : totalBytes(outcome));
