import { api, type ResponseOf } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/** Lists users and their SCRAM mechanisms (KIP-554). A null or empty list selects all users. */
export const DescribeUserScramCredentials = api({
  key: 50,
  name: 'DescribeUserScramCredentials',
  since: 6,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'describe', on: 'cluster' }],
  distinct: { request: ['users'] },
  request: struct({ users: array(struct({ name: string() })).nullable() }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    results: array(
      struct({
        user: string(),
        errorCode: int16(),
        errorMessage: string().nullable(),
        credentialInfos: array(struct({ mechanism: int8(), iterations: int32() })),
      }),
    ),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    results: [],
  }),
});

export type DescribeUserScramCredentialsResponse = ResponseOf<typeof DescribeUserScramCredentials>;
