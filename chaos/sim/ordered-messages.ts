/**
 * Requests and responses tolerate more than TCP ever does, so the simulator drops, repeats and reorders them within
 * a connection. The messages of a subscription have no response, and rely on the order that WebSocket guarantees.
 * So do the requests of an authentication, which a client pipelines.
 */

import { decodeRequestHeader, decodeResponseHeader } from '../../src/core/protocol/encoding/codec.ts';
import { ProtocolError } from '../../src/core/protocol/errors/protocol-error.ts';
import { SaslAuthenticate } from '../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../src/core/protocol/messages/sasl-handshake.ts';
import { GrantCredit, PUSH_CORRELATION_ID, Unsubscribe } from '../../src/core/protocol/messages/subscribe.ts';

/** Returns true for a message that can be lost only together with its connection. */
export function reliesOnOrder(parts: readonly Uint8Array[], isFromCaller: boolean): boolean {
  try {
    if (!isFromCaller) return decodeResponseHeader(parts).correlationId === PUSH_CORRELATION_ID;
    const { apiKey } = decodeRequestHeader(parts);
    return [GrantCredit, Unsubscribe, SaslHandshake, SaslAuthenticate].some(({ key }) => key === apiKey);
  } catch (error) {
    if (error instanceof ProtocolError) return false;
    throw error;
  }
}
