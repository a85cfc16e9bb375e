import { ERROR_CODE } from '../../protocol/errors.ts';
import {
  ConsumerGroupDescribe,
  type ConsumerGroupDescribeResponse,
} from '../../protocol/messages/consumer-group-describe.ts';
import { withOperations } from '../auth/authorized-operations.ts';
import { HIDDEN_TOPICS, hasHiddenTopic, topicsOfGroup } from '../auth/hidden-topics.ts';
import { serves } from '../serves.ts';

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
