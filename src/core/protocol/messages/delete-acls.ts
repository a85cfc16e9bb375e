import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/** Deletes the ACL entries that match any of the filters, and returns them. */
export const DeleteAcls = api({
  key: 31,
  name: 'DeleteAcls',
  since: 6,
  kafka: { versions: [1, 3], flexible: 2 },
  access: [{ operation: 'alter', on: 'cluster' }],
  request: struct({
    filters: array(
      struct({
        resourceTypeFilter: int8(),
        resourceNameFilter: string().nullable(),
        patternTypeFilter: int8().default(3),
        principalFilter: string().nullable(),
        hostFilter: string().nullable(),
        operation: int8(),
        permissionType: int8(),
        /** Null matches every entry, and an empty string those without a key pattern. */
        keyPatternFilter: string().nullable().notInKafka().sinceProtocol(FEATURE_LEVEL.keyAcls).optional(),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32(),
    filterResults: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        matchingAcls: array(
          struct({
            errorCode: int16(),
            errorMessage: string().nullable(),
            resourceType: int8(),
            resourceName: string(),
            patternType: int8().default(3),
            principal: string(),
            host: string(),
            operation: int8(),
            permissionType: int8(),
            keyPattern: string()
              .notInKafka()
              .sinceProtocol(FEATURE_LEVEL.keyAcls, { ignorable: true })
              .optional(),
          }),
        ),
      }),
    ),
  }),
  errorResponse: ({ filters }, { code, message }) => ({
    throttleTimeMs: 0,
    filterResults: filters.map(() => ({ errorCode: code, errorMessage: message, matchingAcls: [] })),
  }),
});

export type DeleteAclsRequest = RequestOf<typeof DeleteAcls>;
export type DeleteAclsResponse = ResponseOf<typeof DeleteAcls>;
