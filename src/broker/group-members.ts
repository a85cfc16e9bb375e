import { ConsumerGroupHeartbeat } from '../protocol/messages/consumer-group-heartbeat.ts';
import { Heartbeat } from '../protocol/messages/heartbeat.ts';
import { JoinGroup } from '../protocol/messages/join-group.ts';
import { LeaveGroup } from '../protocol/messages/leave-group.ts';
import { SyncGroup } from '../protocol/messages/sync-group.ts';
import type { RequestContext } from './caller.ts';
import { clientOf, watch } from './group-clients.ts';
import { onHangUp } from './hang-ups.ts';
import { serves } from './serves.ts';
import { isAtLeast } from './versions.ts';

export const consumerGroupHeartbeat = serves(ConsumerGroupHeartbeat, (context, request, from) => {
  watch(context, request, from);
  return context.coordinator.heartbeat(request, clientOf(context, from));
});

/** From this version on, a new member must first obtain a member id (KIP-394). */
const ASKS_FOR_ID_SINCE = 4;
/** From this version on, the group leader supports `skipAssignment` (KIP-814). */
const SKIPS_ASSIGNMENT_SINCE = 9;

export const joinGroup = serves(JoinGroup, (context, request, from) => {
  const { coordinator } = context;
  const joining = {
    request,
    client: clientOf(context, from),
    asksForId: isAtLeast(from, ASKS_FOR_ID_SINCE),
    canSkipAssignment: isAtLeast(from, SKIPS_ASSIGNMENT_SINCE),
  };
  return unlessAbandoned(from, () => coordinator.abandoned(request), coordinator.join(joining));
});

export const syncGroup = serves(SyncGroup, ({ coordinator }, request, from) =>
  unlessAbandoned(from, () => coordinator.abandoned(request), coordinator.sync(request)),
);

export const heartbeat = serves(Heartbeat, (context, request, from) =>
  context.coordinator.classicHeartbeat(request, clientOf(context, from)),
);

/** From this version on, a request lists its members (KIP-345). */
const LISTS_MEMBERS_SINCE = 3;

/**
 * Removes members from a classic group. Older versions name one member, whose error becomes the top-level
 * error.
 */
export const leaveGroup = serves(LeaveGroup, async ({ coordinator }, request, from) => {
  const { memberId } = request;
  if (memberId === '' && isAtLeast(from, LISTS_MEMBERS_SINCE)) return await coordinator.leave(request);
  const members = [{ memberId, groupInstanceId: null, reason: null }];
  const answer = await coordinator.leave({ ...request, members });
  return { ...answer, errorCode: answer.members[0]?.errorCode ?? answer.errorCode };
});

async function unlessAbandoned<Response>(
  { caller }: RequestContext,
  abandon: () => void,
  answered: Promise<Response>,
): Promise<Response> {
  const actions = onHangUp(caller);
  actions.set(answered, abandon);
  try {
    return await answered;
  } finally {
    actions.delete(answered);
  }
}
