import { api } from '../api.ts';
import { bytes, int16, int64, string, struct } from '../schema.ts';

/** Carries one step of the SASL exchange. */
export const SaslAuthenticate = api({
  key: 36,
  name: 'SaslAuthenticate',
  since: 6,
  kafka: { versions: [0, 2], flexible: 2 },
  access: 'everybody',
  request: struct({ authBytes: bytes() }),
  response: struct({
    errorCode: int16(),
    errorMessage: string().nullable(),
    authBytes: bytes(),
    /** The time after which the client must re-authenticate, or 0 for never. */
    sessionLifetimeMs: int64().since(1),
  }),
  errorResponse: (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    authBytes: new Uint8Array(0),
    sessionLifetimeMs: 0,
  }),
});
