import { TOPICS_OF_GROUP } from '../access/access.ts';
import { api } from '../api.ts';
import { array, bool, type Infer, int8, int16, int32, string, struct } from '../schema.ts';
import { authorizedOperations } from './authorized-operations.ts';
import { endpoint, internalTopics, taskOffsets, tasks } from './streams-group-heartbeat.ts';

const assignment = () => struct({ activeTasks: tasks(), standbyTasks: tasks(), warmupTasks: tasks() });

const node = () =>
  struct({
    name: string(),
    nodeType: int8(),
    sourceTopics: array(string()),
    sinkTopic: string().nullable(),
    stores: array(string()),
    successors: array(string()),
  });

const group = struct({
  errorCode: int16(),
  errorMessage: string().nullable(),
  groupId: string(),
  groupState: string(),
  groupEpoch: int32(),
  assignmentEpoch: int32(),
  topology: struct({
    epoch: int32(),
    subtopologies: array(
      struct({
        subtopologyId: string(),
        sourceTopics: array(string()),
        repartitionSinkTopics: array(string()),
        stateChangelogTopics: internalTopics(),
        repartitionSourceTopics: internalTopics(),
      }),
    ).nullable(),
  }).nullable(),
  members: array(
    struct({
      memberId: string(),
      memberEpoch: int32(),
      instanceId: string().nullable(),
      rackId: string().nullable(),
      clientId: string(),
      clientHost: string(),
      topologyEpoch: int32(),
      processId: string(),
      userEndpoint: endpoint().nullable(),
      clientTags: array(struct({ key: string(), value: string() })),
      taskOffsets: taskOffsets(),
      taskEndOffsets: taskOffsets(),
      assignment: assignment(),
      targetAssignment: assignment(),
      isClassic: bool(),
    }),
  ),
  authorizedOperations: authorizedOperations(),
  /** The operators of the topology (KIP-1331), which Odradek does not store. */
  topologyDescription: struct({
    subtopologies: array(struct({ subtopologyId: string(), nodes: array(node()) })),
    globalStores: array(struct({ source: node(), processor: node() })),
  })
    .nullable()
    .since(1)
    .optional(),
  /** 0 if the description was not requested, or 1 if it is not stored. */
  topologyDescriptionStatus: int8().since(1).optional(),
  assignorName: string().nullable().since(1).optional(),
});

/** Describes the topologies, members and tasks of streams groups (KIP-1071). */
export const StreamsGroupDescribe = api({
  key: 89,
  name: 'StreamsGroupDescribe',
  since: 13,
  kafka: { versions: [0, 1], flexible: 0 },
  access: [{ operation: 'describe', on: 'group', named: 'groupIds' }, TOPICS_OF_GROUP],
  distinct: { request: ['groupIds'] },
  request: struct({
    groupIds: array(string()),
    includeAuthorizedOperations: bool().optional(),
    includeTopologyDescription: bool().since(1).optional(),
  }),
  response: struct({ throttleTimeMs: int32(), groups: array(group) }),
  errorResponse: ({ groupIds }, { code, message }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => failedStreamsGroup(groupId, code, message)),
  }),
});

export type DescribedStreamsGroup = Infer<typeof group>;

/** Returns the response entry for a group that cannot be described. */
export function failedStreamsGroup(
  groupId: string,
  errorCode: number,
  errorMessage: string | null,
): DescribedStreamsGroup {
  return {
    errorCode,
    errorMessage,
    groupId,
    groupState: '',
    groupEpoch: 0,
    assignmentEpoch: 0,
    topology: null,
    members: [],
  };
}
