import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { int16, int32, string, struct } from '../schema.ts';

/** Removes the registration of a broker that is permanently gone (KIP-631). */
export const UnregisterBroker = api({
  key: 64,
  name: 'UnregisterBroker',
  since: FEATURE_LEVEL.unregisterBroker,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({ brokerId: int32() }),
  response: struct({ throttleTimeMs: int32(), errorCode: int16(), errorMessage: string().nullable() }),
  errorResponse: (_, { code, message }) => ({ throttleTimeMs: 0, errorCode: code, errorMessage: message }),
});
