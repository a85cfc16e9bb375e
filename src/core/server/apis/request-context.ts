import type { PushChannel } from '../../platform/ports.ts';
import type { AnyApi } from '../../protocol/api.ts';
import type { Encoding } from '../../protocol/encoding/encoding.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { OriginalCaller } from '../../protocol/messages/proxy-connection.ts';
import type { Principal } from '../../security/principal.ts';

/** The sender of a request, as the transport describes it. */
export interface RequestContext {
  readonly clientId: string | null;
  /** The version of the API, numbered as in the protocol that the caller speaks (ours or Kafka's). */
  readonly apiVersion: number;
  /** The monotonic time at which the request arrived, if a quota has delayed it since. */
  readonly arrivedAtMs?: number;
  /** Reserves buffer space for a response of up to `bytesMax` bytes. Returns the number of bytes granted. */
  reserveResponse(bytesMax: number): number;
  /** Calls `fn` after the response has been sent. It is not called if no response is sent. */
  afterSent?(fn: () => void): void;
  /**
   * Charges auto-created topics to the caller's mutation quota, given their partition counts (-1 for the
   * default). Returns how many topics, from the start of the list, may be created. Undefined if no quota
   * applies.
   */
  admitTopics?(partitionCounts: readonly number[]): number;
  readonly caller: {
    /** Connection ids increase in the order in which connections were opened. */
    readonly connectionId: number;
    readonly remote: string;
    /** The name of the listener that accepted the connection. Responses advertise addresses of this listener. */
    readonly listener: string;
    /** The wire encoding of the connection. */
    readonly encoding: Encoding;
    /** The negotiated protocol version of a WebSocket connection. */
    readonly catalogueVersion?: number;
    /** True if the connection uses TLS. */
    readonly isEncrypted: boolean;
    /** The authenticated principal, or `ANONYMOUS` before authentication. */
    readonly principal: Principal;
    /**
     * True if the caller is treated as a client even if it sends a node's client id: it connected to a client
     * listener, declared itself a client, or has not authenticated as a node although this cluster requires
     * that.
     */
    readonly isClient?: boolean;
    /** True for the commands `sink` and `source`, which are applications with the client id of a tool. */
    readonly isConnector?: boolean;
    /** True if the caller has named its software in ApiVersions. */
    readonly namesSoftware?: boolean;
    /** Sets the principal after successful authentication. */
    identify(principal: Principal): void;
    /**
     * Called when another node proxies a client over this connection. All later requests are treated as
     * coming from that client (`to`) instead of from the node.
     */
    handOver(to: OriginalCaller): void;
    /** Sends the messages of subscriptions. Callers without an RPC connection lack it. */
    readonly pushChannel?: PushChannel;
    readonly closed: boolean;
    /** Set while the requests that arrived before the caller closed the connection are being finished. */
    readonly drained?: Promise<void> | undefined;
    /** True once `close` was called. No later request may run. */
    readonly isAborted?: boolean;
    readonly timedOut?: boolean;
    /** Calls `fn` when the connection closes, or immediately if it is already closed. */
    onClose(fn: () => void): void;
    close(reason: string): void;
  };
}

/** How client quotas apply to the API of a feature. */
export interface QuotaTraits {
  /** True if the response has records, as that of Fetch does. */
  readonly isFetch?: boolean;
  /** True if such a request of a throttled WebSocket client is delayed. */
  readonly isPausable?: boolean;
  /** Returns the part of a request that is served during a pause, or undefined. */
  urgentPartOf?(request: never): unknown;
  /** Returns the bytes that a request counts towards `producer_byte_rate`. */
  writtenBytesOf?(request: never): number;
}

/** An API and its handler, in the form that the transport layer expects of a route. */
export interface BrokerRoute {
  readonly api: AnyApi;
  readonly quota?: QuotaTraits | undefined;
  readonly handler: (request: unknown, from: RequestContext) => unknown;
}

/** Matches the client id that a node uses when it calls another node, such as `node-3`. */
const PEER_CLIENT_ID = /^node-\d+$/;

/** True when this is the client id of another node. */
export function isPeerId(clientId: string | null): boolean {
  return clientId !== null && PEER_CLIENT_ID.test(clientId);
}

/** True when the request has the client id of a node, which anybody can send. */
export function claimsToBePeer(from: Pick<RequestContext, 'caller' | 'clientId'>): boolean {
  return from.caller.encoding === 'websocket' && isPeerId(from.clientId);
}

/**
 * True if the request came from another node. Such a request is never forwarded again, which prevents
 * forwarding loops.
 */
export function isPeer(from: Pick<RequestContext, 'caller' | 'clientId'>): boolean {
  return !from.caller.isClient && claimsToBePeer(from);
}

/** These clients manage a cluster or are a part of it. The id grants nothing that ACLs do not. */
const TOOL_IDS: ReadonlySet<string | null> = new Set([
  'odradek-cli',
  'odradek-completion',
  'odradek-console',
  'odradek-mirror',
  'schema-registry',
]);

/** Also recognizes the admin client of Kafka's tools by its default id. */
export const isToolId = (clientId: string | null): boolean =>
  TOOL_IDS.has(clientId) || clientId?.startsWith('adminclient-') === true;

/** True for the clients that follow a planned switch. HTTP requests, which have no connection id, cannot. */
export const isApplication = (from: RequestContext): boolean =>
  from.caller.connectionId > 0 &&
  (from.caller.isConnector === true || !TOOL_IDS.has(from.clientId)) &&
  !isPeer(from);

/**
 * Handles one request. Returning `undefined` sends no response; throwing a `KafkaError` rejects the whole
 * request.
 */
export type Handler<Context, Request, Response> = (
  context: Context,
  request: Request,
  from: RequestContext,
) => Promise<Response | undefined> | Response | undefined;

/**
 * True if the request has at least the given API version. The two encodings number their versions separately. Every
 * WebSocket version has the behavior of the newest Kafka version, so `websocketVersion` is rarely needed.
 */
export function isAtLeast(
  { caller, apiVersion }: RequestContext,
  kafkaVersion: number,
  websocketVersion = 0,
): boolean {
  return apiVersion >= (caller.encoding === 'kafka' ? kafkaVersion : websocketVersion);
}

/** Replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH for request versions below `fencedSince`. */
export const compatibleFencingError = (
  from: RequestContext,
  fencedSince: number,
  errorCode: number,
): number =>
  errorCode === ERROR_CODE.PRODUCER_FENCED && !isAtLeast(from, fencedSince)
    ? ERROR_CODE.INVALID_PRODUCER_EPOCH
    : errorCode;

type Caller = RequestContext['caller'];

class CloseCallbacks extends Map<unknown, () => void> {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    super();
    this.#caller = caller;
    caller.onClose(() => {
      for (const act of this.values()) act();
    });
  }

  /** A request may start after its connection has closed. Its callback then runs as soon as its handler yields. */
  override set(key: unknown, act: () => void): this {
    if (this.#caller.closed) void Promise.resolve().then(() => this.get(key) === act && act());
    return super.set(key, act);
  }
}

const watched = new WeakMap<Caller, CloseCallbacks>();

/**
 * Returns the callbacks to run when a connection closes. They are keyed so that they can be canceled, and
 * share one close listener per connection.
 */
export function closeCallbacks(caller: Caller): Map<unknown, () => void> {
  const actions = watched.get(caller) ?? new CloseCallbacks(caller);
  watched.set(caller, actions);
  return actions;
}
