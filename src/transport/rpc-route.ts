import type { AnyApi, Api } from '../protocol/api.ts';
import type { Encoding } from '../protocol/encoding.ts';
import type { OriginalCaller } from '../protocol/messages/proxy-connection.ts';
import type { Principal } from '../security/principal.ts';

/** The caller of a request. There is one object per connection, so it can hold what belongs to a session. */
export interface Caller {
  /** Unique among the connections of this server, and higher for those made later. */
  readonly connectionId: number;
  readonly remote: string;
  /** The name of the listener by which the caller came. */
  readonly listener: string;
  readonly encoding: Encoding;
  /** Nobody can listen on the way. */
  readonly isEncrypted: boolean;
  /** The identity that the caller has proved; `ANONYMOUS` until then. */
  readonly principal: Principal;
  /** True when a node's client id does not make this caller a node. */
  readonly isClient: boolean;
  /** Takes note that the caller has declared itself a client. */
  declareClient(): void;
  /** Takes note of the identity that the caller has proved. */
  identify(principal: Principal): void;
  /** Gives the connection to another caller, whose messages follow. */
  handOver(to: OriginalCaller): void;
  readonly closed: boolean;
  /** True if this server closed the connection because the caller was silent. The caller may still be running. */
  readonly timedOut?: boolean;
  /** The catalogue version that both ends speak. It is this server's until the caller has told its own. */
  readonly catalogueVersion: number;
  /** Takes note of the catalogue version that the caller speaks. */
  agreeOn(catalogueVersion: number): void;
  /** Calls `fn` when the connection ends, or at once if it has. Use it to drop what waits for the caller. */
  onClose(fn: () => void): void;
  /** Ends the connection; earlier answers still leave. */
  close(reason: string): void;
}

interface RequestContext {
  readonly caller: Caller;
  readonly clientId: string | null;
  readonly apiVersion: number;
  /**
   * Says how large the answer may get, before anything is read for it, or how large it got. Each call
   * replaces the one before. Returns how much of that fits beside what the caller has not taken yet; 0 means
   * that the caller must take that first.
   */
  reserveResponse(bytesMax: number): number;
  /** Calls `fn` once the bytes of the answer are no longer used. It may never be called; a later `fn` replaces it. */
  afterSent(fn: () => void): void;
}

/**
 * Carries out one request. If it returns `undefined`, no response is sent (`acks=0`). A thrown error is
 * answered with its `errorCode`; one without a code is a bug, and logged as such.
 */
export type Handler<Request, Response> = (
  request: Request,
  context: RequestContext,
) => Promise<Response | undefined> | Response | undefined;

/** An API that a server serves. */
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
