import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { ARRAY_LENGTH_MAX, array, bytes, int8, int16, int32, string, struct } from '../schema.ts';

/** Sets and removes the passwords of users, which are salted before they are sent (KIP-554). */
export const AlterUserScramCredentials = api({
  key: 51,
  name: 'AlterUserScramCredentials',
  since: 6,
  kafka: { versions: [0, 0], flexible: 0 },
  access: [{ operation: 'alter', on: 'cluster' }],
  distinct: { response: ['results'] },
  request: struct({
    deletions: array(struct({ name: string(), mechanism: int8() })),
    upsertions: array(
      struct({
        name: string(),
        mechanism: int8(),
        iterations: int32(),
        salt: bytes(),
        saltedPassword: bytes(),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(
      struct({ user: string(), errorCode: int16(), errorMessage: string().nullable() }),
      // It has a result for the users of both lists.
      2 * ARRAY_LENGTH_MAX,
    ),
  }),
  errorResponse: ({ deletions, upsertions }, { code, message }) => {
    const users = new Set([...deletions, ...upsertions].map(({ name }) => name));
    const results = [...users].map((user) => ({ user, errorCode: code, errorMessage: message }));
    return { throttleTimeMs: 0, results };
  },
});

export type AlterUserScramCredentialsRequest = RequestOf<typeof AlterUserScramCredentials>;
export type AlterUserScramCredentialsResponse = ResponseOf<typeof AlterUserScramCredentials>;
