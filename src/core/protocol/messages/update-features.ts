import { api } from '../api.ts';
import { array, bool, int8, int16, int32, string, struct } from '../schema.ts';

/** Sets the levels of the cluster's features (KIP-584). */
export const UpdateFeatures = api({
  key: 57,
  name: 'UpdateFeatures',
  since: 4,
  kafka: { versions: [0, 2], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  distinct: { request: ['featureUpdates'] },
  request: struct({
    timeoutMs: int32().default(60_000),
    featureUpdates: array(
      struct({
        feature: string(),
        maxVersionLevel: int16(),
        allowDowngrade: bool().until(0),
        /** The kind of change: 1 for an upgrade, 2 for a safe downgrade, 3 for an unsafe downgrade. */
        upgradeType: int8().since(1).default(1),
      }),
    ),
    validateOnly: bool().since(1),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    results: array(
      struct({ feature: string(), errorCode: int16(), errorMessage: string().nullable() }),
    ).until(1),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    results: [],
  }),
});
