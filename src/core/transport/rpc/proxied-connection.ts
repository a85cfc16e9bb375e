/** The two ends of a connection that one node proxies to another for a client. */

import type { Connection, ConnectionHandlers } from '../../platform/ports.ts';
import { isLoopback } from '../../platform/text/address.ts';
import { textOf } from '../../protocol/access/scram.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  decodeResponseBody,
  decodeResponseHeader,
} from '../../protocol/encoding/codec.ts';
import { EntryBudget, MessageLimitError } from '../../protocol/encoding/message-limits.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import type { OriginalCaller } from '../../protocol/messages/proxy-connection.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import type { Principal } from '../../security/principal.ts';
import type { EndUserGuard } from '../limits/end-user-guard.ts';
import type { RequestSizes } from '../limits/request-sizes.ts';
import { totalBytes } from '../websocket/ws-fragments.ts';
import { HANDSHAKE_APIS } from './rpc-connection.ts';

/**
 * Wraps a connection from a proxying node so that it has the original client's address and TLS identity. With
 * `isNetworkTrusted`, TLS may end before the nodes, so the hop between them need not be encrypted.
 */
export function originalOf(
  connection: Connection,
  { remote, isEncrypted, subject }: OriginalCaller,
  isNetworkTrusted: boolean,
): Connection {
  const isPrivate = connection.tls !== undefined || isNetworkTrusted;
  return {
    // A client on the proxying node's loopback interface is not local to this node, so report the proxying
    // node's address instead.
    remote: isLoopback(remote.replace(/:\d+$/, '')) ? connection.remote : remote,
    tls: isEncrypted && isPrivate ? { subject: (connection.tls && subject) ?? undefined } : undefined,
    get unfinishedBytes() {
      return connection.unfinishedBytes ?? 0;
    },
    restrict: (restriction) => connection.restrict?.(restriction),
    retain: (bytes) => connection.retain?.(bytes),
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    send: (parts, onSent) => connection.send(parts, onSent),
    setReading: (reading) => connection.setReading(reading),
    limitMessages: (limit) => connection.limitMessages?.(limit),
    close: (reason) => connection.close(reason),
  };
}

interface ProxyLimits {
  readonly sizes: RequestSizes;
  readonly guard: (onChange: () => void) => EndUserGuard | undefined;
  readonly principalIn: ((saslMessage: Uint8Array) => Principal | undefined) | undefined;
}

/** A client that need not authenticate, and has not done so within this many requests, is no longer watched. */
const WATCHED_REQUESTS_MAX = 16;
/** Enough for a SASL message of 1 MiB. */
const SASL_ENTRIES_MAX = 11_000;

/**
 * Enforces limits at the proxying node, which buffers whole requests. The client authenticates with the target
 * node, so the proxy watches the SASL exchange to know when to lift the pre-authentication limit, and whether the
 * client is an end user.
 */
export function limitedProxy(
  connection: Connection,
  { sizes, principalIn, ...limits }: ProxyLimits,
  proxy: (caller: Connection) => ConnectionHandlers,
): ConnectionHandlers {
  /** The SASL message that the other node has yet to respond to. */
  let pending: { readonly correlationId: number; readonly message: Uint8Array } | undefined;
  const seen = new Set<number>();
  let requests = 0;
  let isIdentified = false;
  let isWanted = true;
  let isReading = true;
  const applyReading = () => {
    const reading = isWanted && (guard?.mayRead() ?? true);
    if (reading !== isReading) (guard ?? connection).setReading(reading);
    isReading = reading;
  };
  const guard = limits.guard(applyReading);
  /** Returns whether the request belongs to the handshake. */
  const watchRequest = (parts: readonly Uint8Array[]): boolean => {
    const frame = decodeRequestHeader(parts);
    const { apiKey, correlationId } = frame;
    // Ignore reused correlation ids. Otherwise a client could make an unrelated response look like a
    // successful authentication.
    const isFresh = !seen.has(correlationId);
    seen.add(correlationId);
    if (correlationId === pending?.correlationId) pending = undefined;
    if (apiKey === SaslAuthenticate.key && isFresh) {
      const { authBytes } = decodeRequestBody(SaslAuthenticate, frame, new EntryBudget(SASL_ENTRIES_MAX));
      pending = { correlationId, message: authBytes };
    }
    return HANDSHAKE_APIS.has(apiKey);
  };
  const watchResponse = (parts: readonly Uint8Array[]): undefined => {
    const frame = decodeResponseHeader(parts);
    if (frame.correlationId !== pending?.correlationId) return;
    const { errorCode, authBytes } = decodeResponseBody(SaslAuthenticate, frame);
    // Lift the pre-authentication size limit when the server sends its final SASL message. In SCRAM, that
    // message is the signature `v=...` (RFC 5802 section 7). In PLAIN and OAUTHBEARER, it is empty.
    if (errorCode !== ERROR_CODE.NONE || !/^(v=|$)/.test(textOf(authBytes))) return;
    isIdentified = true;
    sizes.authenticated();
    // Only tokens are free to strangers, so the target node alone limits a user with a password.
    guard?.identify(principalIn?.(pending.message));
    pending = undefined;
  };
  const watch = <Result>(watcher: (parts: readonly Uint8Array[]) => Result, parts: readonly Uint8Array[]) => {
    if (isIdentified || (!sizes.awaitsAuthentication && requests > WATCHED_REQUESTS_MAX)) return undefined;
    try {
      return watcher(parts);
    } catch (error) {
      // Forward a malformed message anyway. The client or node that receives it reports the error.
      if (!(error instanceof ProtocolError || error instanceof MessageLimitError)) throw error;
      return undefined;
    }
  };
  const handlers = proxy({
    remote: connection.remote,
    tls: connection.tls,
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    send: (parts, onSent) => {
      if (pending) watch(watchResponse, parts);
      connection.send(parts, onSent);
    },
    setReading: (reading) => {
      isWanted = reading;
      applyReading();
    },
    retain: (bytes) => connection.retain?.(guard?.isRestricted ? bytes : 0),
    close: (reason) => connection.close(reason),
  });
  return {
    ...handlers,
    onMessage: (parts) => {
      const bytes = totalBytes(parts);
      if (!sizes.admit(bytes)) return;
      requests++;
      const isHandshake = watch(watchRequest, parts);
      if (guard?.received(isHandshake ? 'handshake' : 'other') === false) return;
      guard?.charge({ requests: 1, bytes });
      handlers.onMessage(parts);
    },
    onClose: (reason) => {
      guard?.end();
      handlers.onClose(reason);
    },
  };
}
