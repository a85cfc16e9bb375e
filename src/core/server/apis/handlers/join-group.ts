import { JoinGroup } from '../../../protocol/messages/join-group.ts';
import { clientOf, unlessAbandoned } from '../group-clients.ts';
import { afterPoolCheck } from '../pooled-connections.ts';
import { isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';

/** From this version on, a new member must first obtain a member id (KIP-394). */
const MEMBER_ID_REQUIRED_SINCE = 4;

/** From this version on, the group leader supports `skipAssignment` (KIP-814). */
const SKIPS_ASSIGNMENT_SINCE = 9;

export const joinGroup = serves(JoinGroup, (context, request, from) =>
  afterPoolCheck(context, request, 'heartbeat', from, () => {
    const { coordinator } = context;
    const joining = {
      request,
      client: clientOf(context, from),
      requiresKnownMemberId: isAtLeast(from, MEMBER_ID_REQUIRED_SINCE),
      canSkipAssignment: isAtLeast(from, SKIPS_ASSIGNMENT_SINCE),
    };
    return unlessAbandoned(from, () => coordinator.abandoned(request), coordinator.join(joining));
  }),
);
