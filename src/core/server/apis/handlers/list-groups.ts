import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { ListGroups } from '../../../protocol/messages/list-groups.ts';
import { serves } from '../serves.ts';

/**
 * Lists groups. Kafka clients query every broker, so a node that is not the coordinator returns an empty
 * list.
 */
export const listGroups = serves(ListGroups, async ({ coordinator }, request, { caller }) => {
  const response = await coordinator.listGroups(request);
  const hasNone = caller.encoding === 'kafka' && response.errorCode === ERROR_CODE.NOT_COORDINATOR;
  return hasNone ? { ...response, errorCode: ERROR_CODE.NONE } : response;
});
