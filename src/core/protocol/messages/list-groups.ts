import { api, type RequestOf, type ResponseOf } from '../api.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** The maximum number of groups in a response, equal to the largest allowed value of `limits.groupsMax`. */
const GROUPS_MAX = 10_000_000;

/** Lists the groups in the cluster, optionally filtered by state and type. */
export const ListGroups = api({
  key: 16,
  name: 'ListGroups',
  kafka: { versions: [0, 5], flexible: 3 },
  access: [{ operation: 'describe', on: 'group', shown: 'groups', orOnCluster: 'describe' }],
  request: struct({
    statesFilter: array(string()).since(4),
    typesFilter: array(string()).since(5),
  }),
  response: struct({
    throttleTimeMs: int32().since(1),
    errorCode: int16(),
    groups: array(
      struct({
        groupId: string(),
        protocolType: string(),
        groupState: string().since(4),
        groupType: string().since(5),
      }),
      GROUPS_MAX,
    ),
  }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, groups: [] }),
});

export type ListGroupsRequest = RequestOf<typeof ListGroups>;
export type ListGroupsResponse = ResponseOf<typeof ListGroups>;
