import { LeaveGroup } from '../../../protocol/messages/leave-group.ts';
import { isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';

/** From this version on, a request lists its members (KIP-345). */
const LISTS_MEMBERS_SINCE = 3;

/**
 * Removes members from a group. Older versions name one member, whose error becomes the top-level
 * error.
 */
export const leaveGroup = serves(LeaveGroup, async ({ coordinator }, request, from) => {
  const { memberId } = request;
  if (memberId === '' && isAtLeast(from, LISTS_MEMBERS_SINCE)) return await coordinator.leave(request);
  const members = [{ memberId, groupInstanceId: null, reason: null }];
  const response = await coordinator.leave({ ...request, members });
  return { ...response, errorCode: response.members[0]?.errorCode ?? response.errorCode };
});
