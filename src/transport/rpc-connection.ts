import type { Connection, ConnectionHandlers, Logger } from '../platform/ports.ts';
import type { AnyApi } from '../protocol/api.ts';
import type { Encoding } from '../protocol/encoding.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { EntryBudget, MessageLimitError, type MessageLimits } from '../protocol/message-limits.ts';
import { ApiVersions } from '../protocol/messages/api-versions.ts';
import type { OriginalCaller } from '../protocol/messages/proxy-connection.ts';
import { SaslAuthenticate } from '../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../protocol/messages/sasl-handshake.ts';
import { ProtocolError } from '../protocol/protocol-error.ts';
import { agreedVersion } from '../protocol/protocol-version.ts';
import { ANONYMOUS, NODE, type Principal } from '../security/principal.ts';
import type { Slot } from './connection-gate.ts';
import type { ConnectionLimit } from './connection-limiter.ts';
import type { FairScheduler } from './fair-scheduler.ts';
import type { RequestSizes } from './request-sizes.ts';
import type { ApiEvents, RpcEvents } from './rpc-events.ts';
import type { Caller, Route } from './rpc-route.ts';
import type { Wire, WireRequest } from './wire.ts';

/** A caller is told at most this much of an error; the log has all of it. */
const ERROR_MESSAGE_CHARS_MAX = 1000;

const HANDSHAKE_APIS: ReadonlySet<number> = new Set([
  ApiVersions.key,
  SaslHandshake.key,
  SaslAuthenticate.key,
]);

/** How a listener recognizes the other nodes. */
export interface PeerRules {
  readonly isPeerId: (clientId: string | null) => boolean;
  /** The client id is not enough: a peer also has the principal of a node. */
  readonly mustAuthenticate: boolean;
}

/** The limits of one connection. While it is at any of them, the server does not read from it. */
export interface RpcLimits extends MessageLimits {
  /** The number of requests that are started but not answered. */
  readonly inFlightRequestsMax: number;
  /** The total bytes of those requests. */
  readonly inFlightBytesMax: number;
  /** Response bytes that the caller has not read. */
  readonly bufferedBytesMax: number;
}

export interface RpcConnectionOptions {
  readonly id: number;
  readonly connection: Connection;
  /** The name of the listener that accepted the connection. */
  readonly listener: string;
  readonly wire: Wire;
  /** The routes that are served on this wire, by API key. */
  readonly routes: ReadonlyMap<number, Route>;
  /** The version of the catalogue that this server speaks. */
  readonly catalogueVersion: number;
  /** Undefined where only clients call. */
  readonly peers: PeerRules | undefined;
  /** The place of the connection in the server's limits. Beyond one, it is refused unless it is a peer's. */
  readonly slot: Slot;
  readonly sizes: RequestSizes;
  /** Called when the connection is refused. */
  readonly onRefused: (limit: ConnectionLimit) => void;
  /** Called when the caller has proved who it is. Returns the limit that the connection is beyond for that. */
  readonly onIdentified: (principal: Principal, before: Principal) => ConnectionLimit | undefined;
  readonly limits: RpcLimits;
  readonly events: RpcEvents;
  readonly logger: Logger;
  readonly turns: FairScheduler;
  /** Takes the connection on as that of another caller. */
  readonly takeOver: (original: OriginalCaller) => ConnectionHandlers;
  readonly onClose: () => void;
}

interface Waiting {
  readonly request: WireRequest;
  readonly bytes: number;
  /** The time of arrival on the meter's clock. */
  readonly receivedAt: number;
  /** The error to respond with, instead of calling the handler. */
  readonly rejection: KafkaError | undefined;
}

/** The answer to a request, or `nothing` if none is sent (`acks=0`), or `close` if it ends the connection. */
type Outcome = Uint8Array[] | 'nothing' | 'close';

/** A request that was started. */
interface Started {
  outcome: Outcome | undefined;
  /** Undefined where the API is not served. */
  events: ApiEvents | undefined;
  /** The time on the meter's clock at which the handler was done. */
  answeredAt: number;
  reservedBytes: number;
  onSent: (() => void) | undefined;
}

/** The server's side of one connection: from frames to handlers and back. */
export class RpcConnection implements Caller {
  readonly connectionId: number;
  readonly remote: string;
  readonly listener: string;
  readonly encoding: Encoding;
  readonly isEncrypted: boolean;
  readonly handlers: ConnectionHandlers;
  timedOut = false;
  readonly #options: RpcConnectionOptions;
  readonly #connection: Connection;
  readonly #logger: Logger;
  readonly #closeListeners: (() => void)[] = [];
  /** Requests that were received but not started, because of a limit. */
  readonly #waiting: Waiting[] = [];
  /** Requests on an ordered wire that were started and whose answers were not sent yet, in order. */
  readonly #unsent: Started[] = [];
  /** The bytes of answers that wait for those before them. */
  #unsentBytes = 0;
  /** The bytes that answers under way may take, as far as their handlers have said. */
  #reservedBytes = 0;
  /** The request in flight does not allow others beside it. */
  #isExclusive = false;
  #inFlightRequests = 0;
  #inFlightBytes = 0;
  #reading = true;
  #isDeclaredClient = false;
  #closed = false;
  /** Serves the other caller that the connection was given to. */
  #successor: ConnectionHandlers | undefined;
  #catalogueVersion: number;
  #principal = ANONYMOUS;

  constructor(options: RpcConnectionOptions) {
    this.#options = options;
    this.#connection = options.connection;
    this.connectionId = options.id;
    this.remote = options.connection.remote;
    this.listener = options.listener;
    this.encoding = options.wire.encoding;
    this.isEncrypted = options.connection.tls !== undefined;
    this.#logger = options.logger;
    this.#catalogueVersion = options.catalogueVersion;
    this.handlers = {
      onMessage: (parts) => (this.#successor ? this.#successor.onMessage(parts) : this.#receive(parts)),
      onOversized: (parts, reason) => this.#receive(parts, new KafkaError('MESSAGE_TOO_LARGE', reason)),
      onDrain: () => (this.#successor ? this.#successor.onDrain?.() : this.#pump()),
      onClose: (reason) => {
        this.timedOut = reason.code === 'timeout';
        this.#ended();
        this.#successor?.onClose(reason);
      },
    };
  }

  get closed(): boolean {
    return this.#closed;
  }

  get catalogueVersion(): number {
    return this.#catalogueVersion;
  }

  get principal(): Principal {
    return this.#principal;
  }

  get isClient(): boolean {
    const { peers } = this.#options;
    if (peers === undefined || this.#isDeclaredClient) return true;
    return peers.mustAuthenticate && this.#principal.type !== NODE;
  }

  declareClient(): void {
    this.#isDeclaredClient = true;
  }

  identify(principal: Principal): void {
    this.#options.sizes.authenticated();
    const exceeded = this.#options.onIdentified(principal, this.#principal);
    this.#principal = principal;
    if (exceeded) this.#refuse(exceeded);
  }

  handOver(to: OriginalCaller): void {
    this.#options.slot.release();
    this.#successor = this.#options.takeOver(to);
  }

  agreeOn(catalogueVersion: number): void {
    this.#catalogueVersion = agreedVersion(this.#options.catalogueVersion, catalogueVersion);
  }

  /** The number of requests that were received but not started, because of a limit. */
  get waitingRequests(): number {
    return this.#waiting.length;
  }

  get inFlightRequests(): number {
    return this.#inFlightRequests;
  }

  /** The bytes of answers that the caller has not read. */
  get bufferedBytes(): number {
    return this.#connection.bufferedBytes + this.#unsentBytes;
  }

  onClose(fn: () => void): void {
    if (this.#closed) fn();
    else this.#closeListeners.push(fn);
  }

  close(reason: string): void {
    this.#connection.close(reason);
  }

  /** Refuses a caller that has not proved who it is in time. */
  refuseIfUnknown(): void {
    if (!this.#closed && this.#principal === ANONYMOUS) this.#refuse('loginTimeoutMs');
  }

  #refuse(limit: ConnectionLimit): void {
    this.#options.onRefused(limit);
    this.#connection.close(`beyond the server's ${limit}`);
  }

  #isPeer({ clientId }: WireRequest): boolean {
    return !this.isClient && this.#options.peers?.isPeerId(clientId) === true;
  }

  /** Returns whether a request may be served. Beyond a limit, a caller only gets to show that it is a peer. */
  #admit(request: WireRequest): boolean {
    const { slot, peers } = this.#options;
    const isHandshake = HANDSHAKE_APIS.has(request.apiKey);
    if (!isHandshake && this.#isPeer(request)) slot.admitAsPeer();
    if (slot.exceeded === undefined || (isHandshake && peers?.isPeerId(request.clientId))) return true;
    slot.reportRefusal();
    this.#connection.close(`beyond the server's ${slot.exceeded}`);
    return false;
  }

  #receive(parts: Uint8Array[], rejection?: KafkaError): void {
    try {
      const bytes = parts.reduce((sum, part) => sum + part.length, 0);
      const { events, wire, sizes } = this.#options;
      events.bytesReceived.add(bytes);
      if (!sizes.admit(bytes)) return;
      const request = wire.open(parts);
      if (!this.#admit(request)) return;
      this.#waiting.push({ request, bytes, receivedAt: events.meter.now(), rejection });
    } catch (error) {
      this.#reject(error as Error);
      return;
    }
    this.#pump();
  }

  /** Starts waiting requests as far as the limits allow, then stops or resumes reading accordingly. */
  readonly #pump = (): void => {
    while (!this.#closed && this.#belowLimits()) {
      const next = this.#waiting[0];
      if (next === undefined || !this.#mayStart(next.request)) break;
      if (!this.#isPeer(next.request) && !this.#options.turns.admit(this.#pump)) break;
      this.#waiting.shift();
      this.#start(next);
    }
    const reading = this.#waiting.length === 0 && this.#belowLimits();
    if (reading === this.#reading || this.#closed) return;
    this.#reading = reading;
    this.#connection.setReading(reading);
    if (!reading) this.#options.events.throttles.add();
  };

  #mayStart(request: WireRequest): boolean {
    return this.#inFlightRequests === 0 || (!this.#isExclusive && request.mayOverlap());
  }

  #start(waiting: Waiting): void {
    const { request, bytes } = waiting;
    this.#inFlightRequests += 1;
    this.#inFlightBytes += bytes;
    this.#isExclusive = !request.mayOverlap();
    const started: Started = {
      outcome: undefined,
      events: undefined,
      answeredAt: 0,
      reservedBytes: 0,
      onSent: undefined,
    };
    if (this.#options.wire.isOrdered) this.#unsent.push(started);
    void this.#serve(waiting, started).then((outcome) => {
      this.#inFlightRequests -= 1;
      this.#inFlightBytes -= bytes;
      if (this.#options.wire.isOrdered) this.#finishInOrder(started, outcome);
      else this.#finish(started, outcome);
      // The reservation ends, as the answer is with the connection by now or counted in `#unsentBytes`.
      this.#reserve(started, 0);
      if (this.#successor) this.#ended();
      else this.#pump();
    });
  }

  #reserve(started: Started, bytesMax: number): number {
    const others = this.#reservedBytes - started.reservedBytes;
    const free = this.#options.limits.bufferedBytesMax - this.bufferedBytes - others;
    started.reservedBytes = Math.max(0, Math.min(bytesMax, free));
    this.#reservedBytes = others + started.reservedBytes;
    return started.reservedBytes;
  }

  #finishInOrder(started: Started, outcome: Outcome): void {
    started.outcome = outcome;
    this.#unsentBytes += bytesOf(outcome);
    for (let first = this.#unsent[0]; first?.outcome !== undefined; first = this.#unsent[0]) {
      this.#unsent.shift();
      this.#unsentBytes -= bytesOf(first.outcome);
      this.#finish(first, first.outcome);
    }
  }

  #finish({ events: seen, answeredAt, onSent }: Started, outcome: Outcome): void {
    if (this.#closed || outcome === 'nothing') return;
    if (outcome === 'close') {
      this.#connection.close('a request could not be answered');
      return;
    }
    this.#connection.send(outcome, onSent);
    const { events } = this.#options;
    events.bytesSent.add(bytesOf(outcome));
    seen?.sendSeconds.observe(events.meter.now() - answeredAt);
  }

  #belowLimits(): boolean {
    const { inFlightRequestsMax, inFlightBytesMax, bufferedBytesMax } = this.#options.limits;
    return (
      this.#inFlightRequests < inFlightRequestsMax &&
      this.#inFlightBytes < inFlightBytesMax &&
      this.bufferedBytes + this.#reservedBytes < bufferedBytesMax
    );
  }

  /** Calls the handler before it returns, so that requests start in order. Never rejects. */
  async #serve({ request, receivedAt, rejection }: Waiting, started: Started): Promise<Outcome> {
    const { events, routes } = this.#options;
    const { meter } = events;
    const startedAt = meter.now();
    const route = routes.get(request.apiKey);
    try {
      const { api, handler } = this.#checkServed(route, request);
      const seen = events.of(api);
      started.events = seen;
      seen.requests.add();
      seen.queueSeconds.observe(startedAt - receivedAt);
      if (rejection) throw rejection;
      const { clientId, apiVersion } = request;
      const reserveResponse = (bytesMax: number) => this.#reserve(started, bytesMax);
      const afterSent = (fn: () => void) => {
        started.onSent = fn;
      };
      const context = { caller: this, clientId, apiVersion, reserveResponse, afterSent };
      // Nodes exchange the state of whole clusters.
      const limits = this.#isPeer(request) ? undefined : this.#options.limits;
      const budget = limits && new EntryBudget(limits.requestEntriesMax);
      const response = await handler(request.decode(api, budget), context);
      started.answeredAt = meter.now();
      seen.handleSeconds.observe(started.answeredAt - startedAt);
      if (response === undefined) return 'nothing';
      events.answered(api, response);
      return request.encode(api, response, this.#catalogueVersion, limits?.responseBytesMax);
    } catch (error) {
      started.answeredAt = meter.now();
      return this.#failure(request, error as Error, route?.api);
    }
  }

  #failure(request: WireRequest, error: Error, api: AnyApi | undefined): Outcome {
    const { apiKey, apiVersion, clientId } = request;
    const code = codeOf(error);
    this.#options.events.failed(api, code);
    const message = error.message.slice(0, ERROR_MESSAGE_CHARS_MAX);
    const answer = request.encodeRefusal(
      { code, message },
      api,
      this.#catalogueVersion,
      this.#options.limits,
    );
    const fields = { remote: this.remote, clientId, apiKey, apiVersion };
    if (code === ERROR_CODE.UNKNOWN_SERVER_ERROR)
      this.#logger.error({ ...fields, err: error }, 'A request handler failed');
    else if (error instanceof MessageLimitError) {
      this.#options.events.beyondLimit(error.limit);
      this.#logger.warn({ ...fields, reason: message }, 'Rejected a request that is beyond a limit');
    } else if (error instanceof ProtocolError)
      this.#logger.warn({ ...fields, err: error }, 'A message breaks the protocol');
    else if (answer === undefined)
      this.#logger.warn(
        { ...fields, reason: message },
        'A connection is closed for a request without answer',
      );
    else this.#logger.debug({ ...fields, err: error }, 'A request was refused');
    return answer ?? 'close';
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

  /** Closes the connection for a frame that cannot be answered, because its header cannot be read. */
  #reject(error: Error): void {
    this.#logger.warn({ remote: this.remote, err: error }, 'A connection is closed for a malformed frame');
    this.#connection.close(`malformed frame: ${error.message}`);
  }

  #ended(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#waiting.length = 0;
    this.#unsent.length = 0;
    this.#options.onClose();
    for (const fn of this.#closeListeners.splice(0)) fn();
  }
}

function bytesOf(outcome: Outcome): number {
  return typeof outcome === 'string' ? 0 : outcome.reduce((sum, part) => sum + part.length, 0);
}
