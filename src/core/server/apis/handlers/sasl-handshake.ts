import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { SaslHandshake } from '../../../protocol/messages/sasl-handshake.ts';
import { MechanismUnavailableError } from '../auth/authenticator.ts';
import { serves } from '../serves.ts';

export const saslHandshake = serves(SaslHandshake, ({ authenticator }, { mechanism }, from) => {
  const mechanisms = authenticator.offeredTo(from.caller);
  try {
    authenticator.begin(from, mechanism);
    return { errorCode: ERROR_CODE.NONE, mechanisms };
  } catch (error) {
    // The response has no field for a message, but a WebSocket's generic error response does.
    if (error instanceof MechanismUnavailableError && from.caller.encoding === 'websocket') throw error;
    // The error response still lists the supported mechanisms.
    if (error instanceof KafkaError) return { errorCode: error.errorCode, mechanisms };
    throw error;
  }
});
