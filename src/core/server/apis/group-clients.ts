/**
 * Helpers for the group APIs: they identify a member's client and notify the coordinator when it disconnects.
 */

import type { ClientInfo } from '../../cluster/coordinator/decision.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../protocol/messages/consumer-group-heartbeat.ts';
import { ANONYMOUS, principalText, storedPrincipal } from '../../security/principal.ts';
import type { BrokerContext } from './context.ts';
import { isPooled } from './pooled-connections.ts';
import { closeCallbacks, type RequestContext } from './request-context.ts';

export function watchMember(
  { coordinator }: BrokerContext,
  {
    groupId,
    memberId,
    memberEpoch,
  }: Pick<ConsumerGroupHeartbeatRequest, 'groupId' | 'memberId' | 'memberEpoch'>,
  { caller }: RequestContext,
): void {
  const key = `${groupId} ${memberId}`;
  if (memberEpoch < 0) closeCallbacks(caller).delete(key);
  else
    closeCallbacks(caller).set(key, () => {
      // Do not report a connection that was closed for missed pings, because the client may be alive with a
      // blocked event loop. If it is dead, the group's session timeout removes the member.
      if (!caller.timedOut) coordinator.memberDisconnected(groupId, memberId, caller.connectionId);
    });
}

/**
 * Returns the principal whose limits a new group or transactional id counts against. Returns null for an
 * anonymous client if ACLs are disabled, because usually all clients would then share one principal's limit.
 * Only the cluster-wide limits apply in that case.
 */
export function ownerOf({ access }: BrokerContext, { caller }: RequestContext): string | null {
  const principal = principalText(caller.principal);
  return access.isEnabled || principal !== principalText(ANONYMOUS) ? principal : null;
}

export function clientOf(context: BrokerContext, from: RequestContext): ClientInfo {
  const { access, image } = context;
  const { caller, clientId } = from;
  const storesPrincipal = access.isEnabled && image().featureLevel >= FEATURE_LEVEL.memberPrincipals;
  return {
    clientId: clientId ?? '',
    // The port is left out, because it changes with each connection while the member stays the same.
    clientHost: caller.remote.replace(/:\d+$/, ''),
    ...(storesPrincipal && { principal: principalText(caller.principal) }),
    ...(storesPrincipal &&
      image().featureLevel >= FEATURE_LEVEL.sessions && {
        regexPrincipal: () => storedPrincipal(caller.principal),
      }),
    owner: ownerOf(context, from),
    connectionId: caller.connectionId,
    isPooled: isPooled(caller),
    usesServerTimeouts: caller.encoding === 'websocket',
  };
}

/** Writes the hosts of a group's members as the caller expects them. Kafka puts a slash before each, as Java does. */
export function withShownHosts<
  Group extends { readonly members: readonly { readonly clientHost: string }[] },
>(group: Group, { caller }: RequestContext): Group {
  if (caller.encoding !== 'kafka') return group;
  return { ...group, members: group.members.map((each) => ({ ...each, clientHost: `/${each.clientHost}` })) };
}

/** Awaits a pending response, and calls `abandon` if the connection closes first. */
export async function unlessAbandoned<Response>(
  { caller }: RequestContext,
  abandon: () => void,
  response: Promise<Response>,
): Promise<Response> {
  const actions = closeCallbacks(caller);
  actions.set(response, abandon);
  try {
    return await response;
  } finally {
    actions.delete(response);
  }
}
