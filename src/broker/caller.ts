import type { Encoding } from '../protocol/encoding.ts';
import type { OriginalCaller } from '../protocol/messages/proxy-connection.ts';
import type { Principal } from '../security/principal.ts';

/** The sender of a request, as the transport describes it. */
export interface RequestContext {
  readonly clientId: string | null;
  /** The version of the API, numbered as in the protocol that the caller speaks (ours or Kafka's). */
  readonly apiVersion: number;
  /** Announces how large the answer may get. Returns how many of these bytes may be sent to the caller. */
  reserveResponse(bytesMax: number): number;
  /** Calls `fn` once the answer has left, if it ever does. */
  afterSent?(fn: () => void): void;
  /**
   * Charges topics that a handler creates on the side to the caller's mutation quota, given their partition counts
   * (-1 for the default). Returns how many of the first may be created. Left out where no quota applies.
   */
  admitTopics?(partitionCounts: readonly number[]): number;
  readonly caller: {
    /** Ids rise in the order in which connections were made. */
    readonly connectionId: number;
    readonly remote: string;
    /** The name of the listener by which the caller came. The addresses that it is told are of this listener. */
    readonly listener: string;
    /** The encoding that the caller speaks. */
    readonly encoding: Encoding;
    /** Nobody can listen on the way. */
    readonly isEncrypted: boolean;
    /** The identity that the caller has proved; `ANONYMOUS` until then. */
    readonly principal: Principal;
    /**
     * True when a node's client id does not make this caller a node: it came by a listener for clients, has declared
     * itself a client, or has not authenticated as a node although the nodes of this cluster do.
     */
    readonly isClient?: boolean;
    /** Takes note of the identity that the caller has proved. */
    identify(principal: Principal): void;
    /** Gives the connection to another caller, whose messages follow. */
    handOver(to: OriginalCaller): void;
    readonly closed: boolean;
    readonly timedOut?: boolean;
    /** Calls `fn` when the connection ends (at once if it has). */
    onClose(fn: () => void): void;
    close(reason: string): void;
  };
}

/** The client id under which nodes call each other: `node-3`. */
const PEER_CLIENT_ID = /^node-\d+$/;

/** True when this is the client id of another node. */
export function isPeerId(clientId: string | null): boolean {
  return clientId !== null && PEER_CLIENT_ID.test(clientId);
}

/** True when the request has the client id of a node, which anybody can send. */
export function claimsToBePeer(from: RequestContext): boolean {
  return from.caller.encoding === 'websocket' && isPeerId(from.clientId);
}

/**
 * True when the request came from another node. Such a request is never passed on again, or two nodes could
 * pass it to and fro.
 */
export function isPeer(from: RequestContext): boolean {
  return !from.caller.isClient && claimsToBePeer(from);
}
