/** The two ends of a connection that one node proxies to another for a client. */

import type { Connection, ConnectionHandlers } from '../platform/ports.ts';
import { isLoopback } from '../platform/text/address.ts';
import { decodeRequestHeader, decodeResponseBody, decodeResponseHeader } from '../protocol/codec.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import type { OriginalCaller } from '../protocol/messages/proxy-connection.ts';
import { SaslAuthenticate } from '../protocol/messages/sasl-authenticate.ts';
import { ProtocolError } from '../protocol/protocol-error.ts';
import { textOf } from '../protocol/scram.ts';
import type { RequestSizes } from './request-sizes.ts';
import { totalBytes } from './ws-fragments.ts';

/** Wraps a connection from a proxying node so that it has the original client's address and TLS identity. */
export function originalOf(
  connection: Connection,
  { remote, isEncrypted, subject }: OriginalCaller,
): Connection {
  return {
    // A client on the proxying node's loopback interface is not local to this node, so report the proxying
    // node's address instead.
    remote: isLoopback(remote.replace(/:\d+$/, '')) ? connection.remote : remote,
    // The connection counts as encrypted only if both hops use TLS.
    tls: isEncrypted && connection.tls ? { subject: subject ?? undefined } : undefined,
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    send: (parts, onSent) => connection.send(parts, onSent),
    setReading: (reading) => connection.setReading(reading),
    limitMessages: (limit) => connection.limitMessages?.(limit),
    close: (reason) => connection.close(reason),
  };
}

/**
 * Enforces request size limits at the proxying node, which buffers whole requests. The client authenticates
 * with the target node, so the proxy watches the SASL exchange to know when to lift the pre-authentication
 * limit.
 */
export function limitedProxy(
  connection: Connection,
  sizes: RequestSizes,
  proxy: (caller: Connection) => ConnectionHandlers,
): ConnectionHandlers {
  /** The correlation id of the SASL message that the other node has yet to respond to. */
  let pending: number | undefined;
  const seen = new Set<number>();
  const watchRequest = (parts: readonly Uint8Array[]) => {
    const { apiKey, correlationId } = decodeRequestHeader([...parts]);
    // Ignore reused correlation ids. Otherwise a client could make an unrelated response look like a
    // successful authentication.
    if (seen.has(correlationId) && apiKey === SaslAuthenticate.key) return;
    seen.add(correlationId);
    if (apiKey === SaslAuthenticate.key) pending = correlationId;
    else if (correlationId === pending) pending = undefined;
  };
  const watchResponse = (parts: readonly Uint8Array[]) => {
    const frame = decodeResponseHeader([...parts]);
    if (frame.correlationId !== pending) return;
    const { errorCode, authBytes } = decodeResponseBody(SaslAuthenticate, frame);
    // Lift the pre-authentication size limit when the server sends its final SASL message. In SCRAM, that
    // message is the signature `v=...` (RFC 5802 section 7). In PLAIN and OAUTHBEARER, it is empty.
    if (errorCode === ERROR_CODE.NONE && /^(v=|$)/.test(textOf(authBytes))) sizes.authenticated();
  };
  const watch = (watcher: typeof watchRequest, parts: readonly Uint8Array[]) => {
    try {
      if (sizes.awaitsAuthentication) watcher(parts);
    } catch (error) {
      // Forward a malformed message anyway. The client or node that receives it reports the error.
      if (!(error instanceof ProtocolError)) throw error;
    }
  };
  const handlers = proxy({
    remote: connection.remote,
    tls: connection.tls,
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    send: (parts, onSent) => {
      watch(watchResponse, parts);
      connection.send(parts, onSent);
    },
    setReading: (reading) => connection.setReading(reading),
    close: (reason) => connection.close(reason),
  });
  return {
    ...handlers,
    onMessage: (parts) => {
      if (!sizes.admit(totalBytes(parts))) return;
      watch(watchRequest, parts);
      handlers.onMessage(parts);
    },
  };
}
