import { TOPICS_OF_GROUP } from '../access/access.ts';
import { api, type ResponseOf } from '../api.ts';
import { array, bool, int8, int16, int32, string, struct, uuid } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';

const assignment = () =>
  struct({
    topicPartitions: array(struct({ topicId: uuid(), topicName: string(), partitions: array(int32()) })),
  }).bare();

/** Describes the members, epochs and assignments of KIP-848 consumer groups. */
export const ConsumerGroupDescribe = api({
  key: 69,
  name: 'ConsumerGroupDescribe',
  kafka: { versions: [0, 1], flexible: 0 },
  access: [{ operation: 'describe', on: 'group', named: 'groupIds' }, TOPICS_OF_GROUP],
  distinct: { request: ['groupIds'] },
  request: struct({
    groupIds: array(string()),
    includeAuthorizedOperations: bool().sinceProtocol(4, { ignorable: true }).optional(),
  }),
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
            instanceId: string().nullable(),
            rackId: string().nullable(),
            memberEpoch: int32(),
            clientId: string(),
            clientHost: string(),
            subscribedTopicNames: array(string()),
            subscribedTopicRegex: string().nullable().sinceProtocol(4, { ignorable: true }).optional(),
            assignment: assignment(),
            targetAssignment: assignment(),
            /** The member's group protocol: 0 for classic, 1 for consumer, or -1 if unknown (KIP-1099). */
            memberType: int8().since(1).default(-1).sinceProtocol(4, { ignorable: true }).optional(),
          }),
        ),
        authorizedOperations: authorizedOperations().sinceProtocol(4, { ignorable: true }),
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

export type ConsumerGroupDescribeResponse = ResponseOf<typeof ConsumerGroupDescribe>;
