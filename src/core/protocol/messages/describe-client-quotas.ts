import { api, type RequestOf } from '../api.ts';
import { array, bool, float64, int8, int16, int32, string, struct } from '../schema.ts';

/** Describes the user and client id quotas that match a filter (KIP-546). */
export const DescribeClientQuotas = api({
  key: 48,
  name: 'DescribeClientQuotas',
  since: 6,
  kafka: { versions: [0, 1], flexible: 1 },
  access: [{ operation: 'describeConfigs', on: 'cluster' }],
  request: struct({
    components: array(
      struct({
        entityType: string(),
        /**
         * The entities to match: 0 for the name in `match`, 1 for the default entity, 2 for any of this type.
         */
        matchType: int8(),
        match: string().nullable(),
      }),
    ),
    /** Excludes entities that have a component type not named in the filter. */
    strict: bool(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    entries: array(
      struct({
        entity: array(struct({ entityType: string(), entityName: string().nullable() })),
        values: array(struct({ key: string(), value: float64() })),
      }),
    ).nullable(),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    entries: null,
  }),
});

export type DescribeClientQuotasRequest = RequestOf<typeof DescribeClientQuotas>;
