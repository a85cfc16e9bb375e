import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  ConsumerGroupDescribe,
  type ConsumerGroupDescribeResponse,
} from '../../../protocol/messages/consumer-group-describe.ts';
import { withOperations } from '../auth/authorized-operations.ts';
import { HIDDEN_TOPICS_MESSAGE, hasHiddenTopic, topicsOfGroup } from '../auth/hidden-topics.ts';
import { withShownHosts } from '../group-clients.ts';
import { serves } from '../serves.ts';

/**
 * Describes groups. Classic groups are included only for Odradek clients; Kafka clients use DescribeGroups
 * for them.
 */
export const consumerGroupDescribe = serves(ConsumerGroupDescribe, async (context, request, from) => {
  const response = await context.coordinator.describeGroups(request, {
    alsoClassic: from.caller.encoding === 'websocket',
  });
  const groups = response.groups.map((group) =>
    hasHiddenTopic(ConsumerGroupDescribe, context, from, () => topicsOfGroup(group))
      ? rejected(group)
      : withShownHosts(group, from),
  );
  if (!request.includeAuthorizedOperations) return { ...response, groups };
  return { ...response, groups: withOperations(groups, context, from) };
});

type Described = ConsumerGroupDescribeResponse['groups'][number];

const rejected = ({ groupId }: Described): Described => ({
  groupId,
  errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED,
  errorMessage: HIDDEN_TOPICS_MESSAGE,
  groupState: '',
  groupEpoch: 0,
  assignmentEpoch: 0,
  assignorName: '',
  members: [],
});
