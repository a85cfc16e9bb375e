import { TOPICS_OF_GROUP } from '../access/access.ts';
import { api, type ResponseOf } from '../api.ts';
import { array, bool, bytes, int16, int32, string, struct } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';

/** Describes classic groups, including each member's raw subscription and assignment. */
export const DescribeGroups = api({
  key: 15,
  name: 'DescribeGroups',
  since: 4,
  kafka: { versions: [0, 6], flexible: 5 },
  access: [{ operation: 'describe', on: 'group', named: 'groups' }, TOPICS_OF_GROUP],
  distinct: { request: ['groups'] },
  request: struct({
    groups: array(string()),
    includeAuthorizedOperations: bool().since(3).optional(),
  }),
  response: struct({
    throttleTimeMs: int32().since(1),
    groups: array(
      struct({
        errorCode: int16(),
        errorMessage: string().since(6).nullable(),
        groupId: string(),
        groupState: string(),
        protocolType: string(),
        /** The chosen protocol, such as the name of an assignor. */
        protocolData: string(),
        members: array(
          struct({
            memberId: string(),
            groupInstanceId: string().since(4).nullable(),
            clientId: string(),
            clientHost: string(),
            memberMetadata: bytes(),
            memberAssignment: bytes(),
          }),
        ),
        authorizedOperations: authorizedOperations().since(3),
      }),
    ),
  }),
  errorResponse: ({ groups }, { code, message }) => ({
    throttleTimeMs: 0,
    groups: groups.map((groupId) => ({
      errorCode: code,
      errorMessage: message,
      groupId,
      groupState: '',
      protocolType: '',
      protocolData: '',
      members: [],
    })),
  }),
});

export type DescribeGroupsResponse = ResponseOf<typeof DescribeGroups>;
