import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, bool, float64, int16, int32, string, struct } from '../schema.ts';

/** Sets and removes quotas of users and client ids (KIP-546). */
export const AlterClientQuotas = api({
  key: 49,
  name: 'AlterClientQuotas',
  since: 6,
  kafka: { versions: [0, 1], flexible: 1 },
  access: [{ operation: 'alterConfigs', on: 'cluster' }],
  distinct: { response: ['entries'] },
  request: struct({
    entries: array(
      struct({
        /** A null name selects the default quota for the entity type. */
        entity: array(struct({ entityType: string(), entityName: string().nullable() })),
        ops: array(struct({ key: string(), value: float64(), remove: bool() })),
      }),
    ),
    validateOnly: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    entries: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        entity: array(struct({ entityType: string(), entityName: string().nullable() })),
      }),
    ),
  }),
  errorResponse: ({ entries }, { code, message }) => ({
    throttleTimeMs: 0,
    entries: entries.map(({ entity }) => ({ errorCode: code, errorMessage: message, entity })),
  }),
});

export type AlterClientQuotasRequest = RequestOf<typeof AlterClientQuotas>;
export type AlterClientQuotasResponse = ResponseOf<typeof AlterClientQuotas>;
