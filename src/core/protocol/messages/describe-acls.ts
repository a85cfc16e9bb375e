import { api, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, bool, int8, int16, int32, string, struct } from '../schema.ts';

/** Lists the ACL entries that match a filter, grouped by resource. */
export const DescribeAcls = api({
  key: 29,
  name: 'DescribeAcls',
  since: 6,
  kafka: { versions: [1, 3], flexible: 2 },
  access: [{ operation: 'describe', on: 'cluster' }],
  request: struct({
    resourceTypeFilter: int8(),
    resourceNameFilter: string().nullable(),
    patternTypeFilter: int8().default(3),
    principalFilter: string().nullable(),
    hostFilter: string().nullable(),
    operation: int8(),
    permissionType: int8(),
    /** Null matches every entry, and an empty string those without a key pattern. */
    keyPatternFilter: string().nullable().notInKafka().sinceProtocol(FEATURE_LEVEL.keyAcls).optional(),
    /** If true, roles are listed as their markers (`../access/roles.ts`), and the response has `bypass`. */
    withRoles: bool().notInKafka().sinceProtocol(FEATURE_LEVEL.roles, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    resources: array(
      struct({
        resourceType: int8(),
        resourceName: string(),
        patternType: int8().default(3),
        acls: array(
          struct({
            principal: string(),
            host: string(),
            operation: int8(),
            permissionType: int8(),
            keyPattern: string().notInKafka().sinceProtocol(FEATURE_LEVEL.keyAcls).optional(),
          }),
        ),
      }),
    ),
    /** The settings of this node that give access without an entry. */
    bypass: struct({ superUsers: array(string()), allowEveryoneIfNoAclFound: bool() })
      .nullable()
      .notInKafka()
      .sinceProtocol(FEATURE_LEVEL.roles, { ignorable: true })
      .optional(),
  }),
  errorResponse: (_, { code, message }) => ({
    throttleTimeMs: 0,
    errorCode: code,
    errorMessage: message,
    resources: [],
  }),
});

export type DescribeAclsResponse = ResponseOf<typeof DescribeAcls>;
