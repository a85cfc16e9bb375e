import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  type DescribedStreamsGroup,
  failedStreamsGroup,
  StreamsGroupDescribe,
} from '../../../protocol/messages/streams-group-describe.ts';
import { withOperations } from '../auth/authorized-operations.ts';
import { HIDDEN_TOPICS_MESSAGE, hasHiddenTopic } from '../auth/hidden-topics.ts';
import { withShownHosts } from '../group-clients.ts';
import { serves } from '../serves.ts';

const DESCRIPTION_STATUS = { notRequested: 0, notStored: 1 } as const;

/** Describes the streams groups whose topics the caller may describe. */
export const streamsGroupDescribe = serves(StreamsGroupDescribe, async (context, request, from) => {
  const response = await context.coordinator.describeStreamsGroups(request);
  const topologyDescriptionStatus =
    DESCRIPTION_STATUS[request.includeTopologyDescription ? 'notStored' : 'notRequested'];
  const groups = response.groups.map((group) =>
    hasHiddenTopic(StreamsGroupDescribe, context, from, () => topicsOf(group))
      ? failedStreamsGroup(group.groupId, ERROR_CODE.TOPIC_AUTHORIZATION_FAILED, HIDDEN_TOPICS_MESSAGE)
      : { ...withShownHosts(group, from), topologyDescriptionStatus },
  );
  if (!request.includeAuthorizedOperations) return { ...response, groups };
  return { ...response, groups: withOperations(groups, context, from) };
});

const topicsOf = ({ topology }: DescribedStreamsGroup): string[] =>
  (topology?.subtopologies ?? []).flatMap((subtopology) => [
    ...subtopology.sourceTopics,
    ...subtopology.repartitionSinkTopics,
    ...[...subtopology.repartitionSourceTopics, ...subtopology.stateChangelogTopics].map(({ name }) => name),
  ]);
