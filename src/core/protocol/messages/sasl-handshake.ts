import { api, type RequestOf } from '../api.ts';
import { array, int16, string, struct } from '../schema.ts';

/**
 * Starts authentication by selecting a SASL mechanism. Version 0, which is followed by raw SASL tokens, is
 * not supported, but is advertised because librdkafka requires that.
 */
export const SaslHandshake = api({
  key: 17,
  name: 'SaslHandshake',
  since: 6,
  kafka: { versions: [0, 1], flexible: 2, served: [1, 1], advertised: [0, 1] },
  access: 'everybody',
  request: struct({ mechanism: string() }),
  response: struct({ errorCode: int16(), mechanisms: array(string()) }),
  errorResponse: (_, { code }) => ({ errorCode: code, mechanisms: [] }),
});

export type SaslHandshakeRequest = RequestOf<typeof SaslHandshake>;
