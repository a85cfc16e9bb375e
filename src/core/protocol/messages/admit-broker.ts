import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { int16, int32, string, struct } from '../schema.ts';

/** Lets a broker that was unregistered join the cluster again with its old data directory. */
export const AdmitBroker = api({
  key: 10231,
  name: 'AdmitBroker',
  since: FEATURE_LEVEL.removedBrokers,
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({ brokerId: int32() }),
  response: struct({ throttleTimeMs: int32(), errorCode: int16(), errorMessage: string().nullable() }),
});
