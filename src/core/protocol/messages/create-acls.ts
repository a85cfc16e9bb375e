import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, bool, int8, int16, int32, string, struct } from '../schema.ts';

/** Creates ACL entries. Creating an entry that already exists succeeds. */
export const CreateAcls = api({
  key: 30,
  name: 'CreateAcls',
  since: 6,
  kafka: { versions: [1, 3], flexible: 2 },
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    creations: array(
      struct({
        resourceType: int8(),
        resourceName: string(),
        resourcePatternType: int8().default(3),
        principal: string(),
        host: string(),
        operation: int8(),
        permissionType: int8(),
        /** Restricts the entry to these record keys, unless it is empty. */
        keyPattern: string().notInKafka().sinceProtocol(FEATURE_LEVEL.keyAcls).optional(),
      }),
    ),
    /** True for the entries of a backup, whose key patterns an earlier release may have accepted. */
    isRestored: bool()
      .notInKafka()
      .sinceProtocol(FEATURE_LEVEL.structuredClaims, { ignorable: true })
      .optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    results: array(struct({ errorCode: int16(), errorMessage: string().nullable() })),
  }),
  errorResponse: ({ creations }, { code, message }) => ({
    throttleTimeMs: 0,
    results: creations.map(() => ({ errorCode: code, errorMessage: message })),
  }),
});

export type CreateAclsRequest = RequestOf<typeof CreateAcls>;
export type CreateAclsResponse = ResponseOf<typeof CreateAcls>;
