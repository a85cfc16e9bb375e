/** A member of a consumer or streams group, and the functions that update it from a heartbeat. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import type { GroupMemberImage } from '../../metadata/image.ts';
import type { ClientInfo } from '../decision.ts';
import type { GroupLimits } from '../limits.ts';
import { NO_PARTITIONS } from '../partitions.ts';
import { JOIN_EPOCH } from '../validate.ts';
import type { Holding } from './reconcile.ts';

export interface Member extends Holding, Subscription {
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly principal?: string | null;
  readonly rebalanceTimeoutMs: number;
  readonly serverAssignor: string | null;
  readonly sessionTimeoutMs: number;
  /** The member's classic-protocol state, or null if the member does not use the classic protocol. */
  readonly classic: GroupMemberImage['classic'];
}

/** The additional fields that a classic-protocol member supplies when it joins. */
export type ClassicPart = Pick<Member, 'sessionTimeoutMs' | 'classic'>;

/** The field values of a member that owns no partitions, such as a new member. */
export const NOTHING_HELD = {
  previousMemberEpoch: -1,
  assigned: NO_PARTITIONS,
  pendingRevocation: NO_PARTITIONS,
};

/**
 * Applies the fields of a heartbeat to a member. Returns the existing member object, `known`, if nothing
 * changes.
 */
export function withHeartbeat(
  known: Member | undefined,
  request: ConsumerGroupHeartbeatRequest,
  client: ClientInfo,
  classic: ClassicPart | null,
  limits: GroupLimits,
  featureLevel: number,
): Member {
  const sessionTimeoutMs = sessionTimeoutOf(request, client, limits, featureLevel);
  const subscription = subscriptionOf(request, known);
  const principal = (subscription.subscribedTopicRegex && client.regexPrincipal?.()) || client.principal;
  const member: Member = {
    memberEpoch: 0,
    ...NOTHING_HELD,
    ...known,
    memberId: request.memberId,
    instanceId: request.instanceId,
    rackId: request.rackId ?? known?.rackId ?? null,
    clientId: client.clientId,
    clientHost: client.clientHost,
    ...(principal !== undefined && { principal }),
    rebalanceTimeoutMs: rebalanceTimeoutMs(
      known,
      request,
      client.usesServerTimeouts ? sessionTimeoutMs : -1,
      limits,
    ),
    serverAssignor: request.serverAssignor ?? known?.serverAssignor ?? null,
    ...subscription,
    sessionTimeoutMs,
    classic: null,
    ...classic,
  };
  return known && isSame(known, member) ? known : member;
}

/** True if the member is new or changed its subscription or assignor, which requires a new target assignment. */
export const needsNewAssignment = (known: Member | undefined, member: Member): boolean =>
  known === undefined || known.serverAssignor !== member.serverAssignor || !sameSubscription(known, member);

/** Returns the member with its assigned and revoking partitions restricted to `owned`. */
export function withOnly(member: Member, owned: ReadonlySet<string>): Member {
  const kept = (keys: ReadonlySet<string>) => new Set([...keys].filter((key) => owned.has(key)));
  return { ...member, assigned: kept(member.assigned), pendingRevocation: kept(member.pendingRevocation) };
}

/**
 * Returns the session timeout to store for a member. Only Odradek's client can request its own timeout. A
 * result of -1 stands for the minimum, `groupSessionTimeoutMs`.
 */
function sessionTimeoutOf(
  request: ConsumerGroupHeartbeatRequest,
  client: ClientInfo,
  limits: GroupLimits,
  featureLevel: number,
): number {
  if (!client.usesServerTimeouts) return limits.groupConsumerSessionTimeoutMs;
  // The metadata log stores a member's session timeout only from this feature level on.
  if (featureLevel < FEATURE_LEVEL.classicGroups) return -1;
  const allowedMs = Math.min(request.sessionTimeoutMs ?? -1, limits.groupMaxSessionTimeoutMs);
  if (allowedMs > limits.groupSessionTimeoutMs) return allowedMs;
  // With -1, the next coordinator could remove the member after `groupTakeoverGraceMs`, within its grace period.
  return extraGraceMsOf(request, client, limits, featureLevel) > 0 ? limits.groupSessionTimeoutMs : -1;
}

/** Returns the time to reconnect that a member asks for and may have, in addition to `groupDisconnectGraceMs`. */
export function extraGraceMsOf(
  { disconnectGraceMs = 0 }: ConsumerGroupHeartbeatRequest,
  { usesServerTimeouts }: ClientInfo,
  { groupDisconnectGraceMs }: GroupLimits,
  featureLevel: number,
): number {
  if (!usesServerTimeouts || featureLevel < FEATURE_LEVEL.disconnectGrace) return 0;
  return Math.max(0, disconnectGraceMs - groupDisconnectGraceMs);
}

/**
 * Returns the time that a member is allowed for revoking partitions. A requested value is raised to at least
 * the session timeout, because the member may need that long to learn of a revocation. By then it has either
 * received a heartbeat response, or has timed out and released all of its partitions.
 */
function rebalanceTimeoutMs(
  known: Member | undefined,
  { rebalanceTimeoutMs: requestedMs }: ConsumerGroupHeartbeatRequest,
  sessionTimeoutMs: number,
  { groupSessionTimeoutMs, groupRebalanceTimeoutMs, groupRebalanceTimeoutMsMax }: GroupLimits,
): number {
  if (requestedMs <= 0) return known?.rebalanceTimeoutMs ?? groupRebalanceTimeoutMs;
  return Math.max(groupSessionTimeoutMs, sessionTimeoutMs, Math.min(requestedMs, groupRebalanceTimeoutMsMax));
}

const isSame = (a: Member, b: Member): boolean =>
  a.rackId === b.rackId &&
  a.clientId === b.clientId &&
  a.clientHost === b.clientHost &&
  a.principal === b.principal &&
  a.classic === b.classic &&
  a.rebalanceTimeoutMs === b.rebalanceTimeoutMs &&
  a.sessionTimeoutMs === b.sessionTimeoutMs &&
  a.serverAssignor === b.serverAssignor &&
  sameSubscription(a, b);

interface Subscription {
  readonly subscribedTopicNames: readonly string[];
  /** A pattern that matches additional topic names. */
  readonly subscribedTopicRegex: string | null;
}

/**
 * Returns a member's subscription after a heartbeat. The joining heartbeat carries the full subscription.
 * Later heartbeats omit unchanged fields, and send an empty string to clear the topic pattern.
 */
function subscriptionOf(
  request: ConsumerGroupHeartbeatRequest,
  known: Subscription | undefined,
): Subscription {
  const { subscribedTopicNames: names, subscribedTopicRegex: pattern } = request;
  const before = request.memberEpoch === JOIN_EPOCH ? undefined : known;
  return {
    subscribedTopicNames: names ? [...new Set(names)].sort() : (before?.subscribedTopicNames ?? []),
    subscribedTopicRegex: (pattern ?? before?.subscribedTopicRegex) || null,
  };
}

const sameSubscription = (a: Subscription, b: Subscription): boolean =>
  a.subscribedTopicRegex === b.subscribedTopicRegex &&
  a.subscribedTopicNames.join() === b.subscribedTopicNames.join();
