import { ERROR_CODE } from '../protocol/errors.ts';
import {
  ConsumerGroupDescribe,
  type ConsumerGroupDescribeResponse,
} from '../protocol/messages/consumer-group-describe.ts';
import { DeleteGroups } from '../protocol/messages/delete-groups.ts';
import { DescribeGroups } from '../protocol/messages/describe-groups.ts';
import { ListGroups } from '../protocol/messages/list-groups.ts';
import { OffsetCommit } from '../protocol/messages/offset-commit.ts';
import { OffsetDelete } from '../protocol/messages/offset-delete.ts';
import {
  OffsetFetch,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
} from '../protocol/messages/offset-fetch.ts';
import { ZERO_UUID } from '../protocol/uuid.ts';
import { authorizedOperations } from './authorized-operations.ts';
import type { RequestContext } from './caller.ts';
import type { BrokerContext } from './context.ts';
import { askController } from './forward.ts';
import { ownerOf } from './group-clients.ts';
import { hasHiddenTopic, topicsOfClassicGroup, topicsOfGroup } from './hidden-topics.ts';
import { serves } from './serves.ts';
import { isAtLeast } from './versions.ts';

export const offsetCommit = serves(OffsetCommit, (context, request, from) =>
  context.coordinator.commitOffsets(request, from.caller.connectionId, ownerOf(context, from)),
);

/** Fetches committed offsets. Older versions query a single group and return its offsets in top-level fields. */
export const offsetFetch = serves(OffsetFetch, async (context, request, from) => {
  const { groupId, topics, requireStable } = request;
  if (groupId === '') return await fetchOffsets(context, request, from);
  const group = { groupId, memberId: null, memberEpoch: -1, topics: topics?.map(byName) ?? null };
  const answer = await fetchOffsets(context, { groups: [group], requireStable }, from);
  const [found] = answer.groups;
  const named = found?.topics.map(({ name = '', partitions }) => ({ name, partitions })) ?? [];
  return { ...answer, topics: named, errorCode: found?.errorCode ?? ERROR_CODE.NONE };
});

/** The forwarding timeout. It is below the session timeout, because heartbeats queue on the same connection. */
const PASSED_ON_MS_MAX = 3_000;

/**
 * Fetches offsets, and forwards a Kafka client's request if the coordinator has moved. After a
 * NOT_COORDINATOR response, librdkafka would never start consuming the requested partitions.
 */
async function fetchOffsets(
  context: BrokerContext,
  request: OffsetFetchRequest,
  { caller }: RequestContext,
): Promise<OffsetFetchResponse> {
  const answer = await context.coordinator.fetchOffsets(request);
  if (caller.encoding !== 'kafka' || !isElsewhere(answer)) return answer;
  const options = { isRepeatable: true, isMoved: isElsewhere };
  return await askController(context, OffsetFetch, request, PASSED_ON_MS_MAX, options).catch(() => answer);
}

const isElsewhere = ({ groups }: OffsetFetchResponse): boolean =>
  groups.some(({ errorCode }) => errorCode === ERROR_CODE.NOT_COORDINATOR);

const byName = <Topic extends object>(topic: Topic) => ({ ...topic, topicId: ZERO_UUID });

export const offsetDelete = serves(OffsetDelete, ({ coordinator }, request) =>
  coordinator.deleteOffsets(request),
);

/**
 * Lists groups. Kafka clients query every broker, so a node that is not the coordinator returns an empty
 * list.
 */
export const listGroups = serves(ListGroups, async ({ coordinator }, request, { caller }) => {
  const answer = await coordinator.listGroups(request);
  const hasNone = caller.encoding === 'kafka' && answer.errorCode === ERROR_CODE.NOT_COORDINATOR;
  return hasNone ? { ...answer, errorCode: ERROR_CODE.NONE } : answer;
});

/**
 * Describes groups. Classic groups are included only for Odradek clients; Kafka clients use DescribeGroups
 * for them.
 */
export const consumerGroupDescribe = serves(ConsumerGroupDescribe, async (context, request, from) => {
  const answer = await context.coordinator.describeGroups(request, {
    alsoClassic: from.caller.encoding === 'websocket',
  });
  const groups = answer.groups.map((group) =>
    hasHiddenTopic(ConsumerGroupDescribe, context, from, () => topicsOfGroup(group)) ? refused(group) : group,
  );
  if (!request.includeAuthorizedOperations) return { ...answer, groups };
  return { ...answer, groups: withOperations(groups, context, from) };
});

type Described = ConsumerGroupDescribeResponse['groups'][number];

const HIDDEN_TOPICS = 'the group has topics that the caller may not describe';

const refused = ({ groupId }: Described): Described => ({
  groupId,
  errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED,
  errorMessage: HIDDEN_TOPICS,
  groupState: '',
  groupEpoch: 0,
  assignmentEpoch: 0,
  assignorName: '',
  members: [],
});

const withOperations = <Group extends { readonly errorCode: number; readonly groupId: string }>(
  groups: readonly Group[],
  context: BrokerContext,
  from: RequestContext,
): Group[] =>
  groups.map((group) =>
    group.errorCode === ERROR_CODE.NONE
      ? { ...group, authorizedOperations: authorizedOperations(context, from, 'group', group.groupId) }
      : group,
  );

/** From this version on, a group that does not exist is an error (KIP-1043). */
const NOT_FOUND_SINCE = 6;

export const describeGroups = serves(DescribeGroups, async (context, request, from) => {
  const answer = await context.coordinator.describeClassicGroups(request);
  const shown = answer.groups.map((group) => {
    if (!hasHiddenTopic(DescribeGroups, context, from, () => topicsOfClassicGroup(group))) return group;
    const errorCode = ERROR_CODE.TOPIC_AUTHORIZATION_FAILED;
    return { ...group, errorCode, errorMessage: HIDDEN_TOPICS, members: [] };
  });
  const groups = request.includeAuthorizedOperations ? withOperations(shown, context, from) : shown;
  if (isAtLeast(from, NOT_FOUND_SINCE)) return { ...answer, groups };
  const older = groups.map((group) =>
    group.errorCode === ERROR_CODE.GROUP_ID_NOT_FOUND ? { ...group, errorCode: ERROR_CODE.NONE } : group,
  );
  return { ...answer, groups: older };
});

export const deleteGroups = serves(DeleteGroups, ({ coordinator }, request) =>
  coordinator.deleteGroups(request),
);
