import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { DescribeGroups } from '../../../protocol/messages/describe-groups.ts';
import { withOperations } from '../auth/authorized-operations.ts';
import { HIDDEN_TOPICS_MESSAGE, hasHiddenTopic, topicsOfClassicGroup } from '../auth/hidden-topics.ts';
import { withShownHosts } from '../group-clients.ts';
import { isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';

/** From this version on, a group that does not exist is an error (KIP-1043). */
const NOT_FOUND_SINCE = 6;

export const describeGroups = serves(DescribeGroups, async (context, request, from) => {
  const response = await context.coordinator.describeClassicGroups(request);
  const shown = response.groups.map((group) => {
    if (group.errorCode === ERROR_CODE.GROUP_ID_NOT_FOUND && !isAtLeast(from, NOT_FOUND_SINCE))
      return { ...group, errorCode: ERROR_CODE.NONE };
    if (!hasHiddenTopic(DescribeGroups, context, from, () => topicsOfClassicGroup(group)))
      return withShownHosts(group, from);
    const errorCode = ERROR_CODE.TOPIC_AUTHORIZATION_FAILED;
    return { ...group, errorCode, errorMessage: HIDDEN_TOPICS_MESSAGE, members: [] };
  });
  const groups = request.includeAuthorizedOperations ? withOperations(shown, context, from) : shown;
  return { ...response, groups };
});
