import { TOPICS_OF_GROUP } from '../../../core/protocol/access/access.ts';
import { api, type ResponseOf } from '../../../core/protocol/api.ts';
import { authorizedOperations } from '../../../core/protocol/messages/authorized-operations.ts';
import { array, bool, int16, int32, string, struct, uuid } from '../../../core/protocol/schema.ts';
import { exceededLimit } from './worker-limits.ts';

/** Describes the members and assignments of share groups (KIP-932). */
export const ShareGroupDescribe = api({
  key: 77,
  name: 'ShareGroupDescribe',
  since: 12,
  kafka: { versions: [1, 1], flexible: 0 },
  access: [{ operation: 'describe', on: 'group', named: 'groupIds' }, TOPICS_OF_GROUP],
  distinct: { request: ['groupIds'] },
  request: struct({ groupIds: array(string()), includeAuthorizedOperations: bool().optional() }),
  response: struct({
    throttleTimeMs: int32(),
    groups: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        groupId: string(),
        groupState: string(),
        groupEpoch: int32(),
        assignmentEpoch: int32(),
        assignorName: string(),
        members: array(
          struct({
            memberId: string(),
            rackId: string().nullable(),
            memberEpoch: int32(),
            clientId: string(),
            clientHost: string(),
            subscribedTopicNames: array(string()),
            assignment: struct({
              topicPartitions: array(
                struct({ topicId: uuid(), topicName: string(), partitions: array(int32()) }),
              ),
            }),
          }),
        ),
        authorizedOperations: authorizedOperations(),
        exceededLimit: exceededLimit(),
      }),
    ),
  }),
  errorResponse: ({ groupIds }, { code, message }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({
      errorCode: code,
      errorMessage: message,
      groupId,
      groupState: '',
      groupEpoch: 0,
      assignmentEpoch: 0,
      assignorName: '',
      members: [],
    })),
  }),
});

export type ShareGroupDescribeResponse = ResponseOf<typeof ShareGroupDescribe>;
