import type { PushChannel } from '../../platform/ports.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import type { Encoding } from '../../protocol/encoding/encoding.ts';
import type { OriginalCaller } from '../../protocol/messages/proxy-connection.ts';
import type { Principal } from '../../security/principal.ts';

/** The sender of a request. There is one object per connection, so it can serve as a key for session state. */
export interface Caller {
  /** A unique id that increases with each connection to this server. */
  readonly connectionId: number;
  readonly remote: string;
  /** The name of the listener that accepted the connection. */
  readonly listener: string;
  readonly encoding: Encoding;
  /** Whether the connection uses TLS. */
  readonly isEncrypted: boolean;
  /** The authenticated principal, or `ANONYMOUS`. */
  readonly principal: Principal;
  /**
   * True if the caller is known not to be another node of the cluster. It then gets none of a node's
   * exemptions from limits, even if its client id looks like a node's.
   */
  readonly isClient: boolean;
  /** True if the caller identified itself as the command `sink` or `source`. */
  readonly isConnector: boolean;
  /** Set once the caller has named its software in ApiVersions. */
  namesSoftware?: boolean;
  /** Records that the caller identified itself as a client in ApiVersions. */
  declareClient(isConnector: boolean): void;
  /** Records the principal after successful authentication. */
  identify(principal: Principal): void;
  /**
   * Called when another node declares, with a ProxyConnection request, that it forwards a client's traffic on
   * this connection. The server treats all later requests as coming from that client (`to`), with the
   * client's address and TLS identity.
   */
  handOver(to: OriginalCaller): void;
  /** Sends the messages of subscriptions. Callers without an RPC connection lack it. */
  readonly pushChannel?: PushChannel;
  readonly closed: boolean;
  /**
   * Set while the server finishes the requests that arrived before the caller closed the connection, which counts
   * against all limits until then. `closed` is already true.
   */
  readonly drained?: Promise<void> | undefined;
  /** True once the server has closed the connection because of a request. No later request may run. */
  readonly isAborted?: boolean;
  /**
   * True if this server closed the connection after a timeout, such as missed pings. That does not mean that
   * the caller has exited: its event loop may only be blocked.
   */
  readonly timedOut?: boolean;
  /** The negotiated protocol version. Before ApiVersions it is the server's version. */
  readonly catalogueVersion: number;
  /** Negotiates the protocol version, given the caller's version. */
  negotiateVersion(catalogueVersion: number): void;
  /**
   * Calls `fn` when the connection closes, or immediately if it is closed. Use it to cancel work for this
   * caller.
   */
  onClose(fn: () => void): void;
  /** Closes the connection after flushing the responses already sent. */
  close(reason: string): void;
}

export interface RequestContext {
  readonly caller: Caller;
  readonly clientId: string | null;
  readonly apiVersion: number;
  /**
   * Reserves send buffer space for the response, replacing any earlier reservation. Call it with an upper
   * bound before reading data, and then with the actual size. Returns the bytes granted; 0 means that the
   * client must first read earlier responses.
   */
  reserveResponse(bytesMax: number): number;
  /**
   * Calls `fn` when the response's buffers can be reused. It replaces any earlier callback and is not
   * guaranteed to be called.
   */
  afterSent(fn: () => void): void;
}

/**
 * Handles a request. If it returns `undefined`, no response is sent (`acks=0`). A thrown error becomes an
 * error response with its `errorCode`. An error without a code is logged as a bug. A response that is not a
 * promise is sent synchronously.
 */
export type Handler<Request, Response> = (
  request: Request,
  context: RequestContext,
) => Promise<Response | undefined> | Response | undefined;

/** An API and its handler. */
export interface Route {
  readonly api: AnyApi;
  readonly handler: Handler<unknown, unknown>;
}

export function route<Request, Response>(
  api: Api<Request, Response>,
  handler: Handler<Request, Response>,
): Route {
  return { api, handler: handler as Handler<unknown, unknown> };
}
