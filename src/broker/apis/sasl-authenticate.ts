import { ERROR_CODE } from '../../protocol/errors.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import { serves } from '../serves.ts';

export const saslAuthenticate = serves(SaslAuthenticate, async ({ logins }, { authBytes }, from) => {
  const { answer, sessionLifetimeMs } = await logins.next(from, authBytes);
  return { errorCode: ERROR_CODE.NONE, errorMessage: null, authBytes: answer, sessionLifetimeMs };
});
