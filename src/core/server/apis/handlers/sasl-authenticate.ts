import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { SaslAuthenticate } from '../../../protocol/messages/sasl-authenticate.ts';
import { serves } from '../serves.ts';

export const saslAuthenticate = serves(
  SaslAuthenticate,
  async ({ authenticator, onAuthenticated }, { authBytes }, from) => {
    const { response, sessionLifetimeMs } = await authenticator.next(from, authBytes);
    onAuthenticated(from);
    return { errorCode: ERROR_CODE.NONE, errorMessage: null, authBytes: response, sessionLifetimeMs };
  },
);
