/** Validates group requests against the protocol and the configured limits. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../protocol/messages/consumer-group-heartbeat.ts';
import type { JoinGroupRequest } from '../../protocol/messages/join-group.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { RecordOf } from '../metadata/records.ts';
import { shareOf } from '../metadata/shares.ts';
import { ASSIGNORS } from './consumer/assignors.ts';
import { LimitError } from './limit-errors.ts';
import type { GroupLimits } from './limits.ts';

/** The epoch that a member sends to join. */
export const JOIN_EPOCH = 0;
/** The epoch that a member sends, and gets back, when it leaves. */
export const LEAVE_EPOCH = -1;
/** The epoch that a static member sends to leave temporarily and keep its assignment (KIP-345). */
export const STATIC_LEAVE_EPOCH = -2;

/**
 * Throws a retriable error while the cluster's feature level is too low to store members of the client's
 * group protocol.
 */
export function checkLevel(image: MetadataImage, since = FEATURE_LEVEL.classicGroups): void {
  requireLevel(image, since, 'this group protocol requires', { code: 'COORDINATOR_NOT_AVAILABLE' });
}

export function checkGroupId(groupId: string, limits: GroupLimits): void {
  if (groupId === '') throw new KafkaError('INVALID_GROUP_ID', 'the group id is empty');
  checkGroupIdLength(groupId, limits);
}

/** The check for requests that, as in Kafka, may name the group with the empty id. */
export function checkGroupIdLength(groupId: string, limits: GroupLimits): void {
  // The limit is named in bytes but compared with `length`, which counts UTF-16 code units. A non-ASCII group
  // id can therefore take up to three times the limit in UTF-8, which still bounds its size.
  if (groupId.length > limits.groupIdBytesMax)
    throw new LimitError(
      'INVALID_GROUP_ID',
      'groupIdBytesMax',
      `the group id is longer than ${limits.groupIdBytesMax}`,
    );
}

/**
 * Checks the limits on the number of groups and returns the CreateGroup record for a new group. If the
 * feature level predates CreateGroup, no record is returned, and the group's first record creates the group
 * implicitly.
 * @throws LimitError if the cluster or the creating principal has reached its group limit
 */
export function admitGroup(
  { groups, groupShares, featureLevel }: MetadataImage,
  groupId: string,
  owner: string | null,
  limits: GroupLimits,
): RecordOf<'CreateGroup'>[] {
  if (groups.has(groupId)) return [];
  checkGroupIdLength(groupId, limits);
  const { groupsMax, groupsPerPrincipalMax } = limits;
  const remedy = 'delete unused groups, or raise the limit';
  if (owner !== null && shareOf(groupShares, owner) >= groupsPerPrincipalMax) {
    const problem = `${owner} may create ${groupsPerPrincipalMax} groups: ${remedy}`;
    throw new LimitError('POLICY_VIOLATION', 'groupsPerPrincipalMax', problem);
  }
  if (groups.size >= groupsMax)
    throw new LimitError(
      'POLICY_VIOLATION',
      'groupsMax',
      `the cluster may have ${groupsMax} groups: ${remedy}`,
    );
  return featureLevel >= FEATURE_LEVEL.owners ? [{ type: 'CreateGroup', groupId, owner }] : [];
}

export const groupIsFull = ({ groupMembersMax }: GroupLimits): LimitError =>
  new LimitError('GROUP_MAX_SIZE_REACHED', 'groupMembersMax', `a group may have ${groupMembersMax} members`);

function checkSessionTimeout(sessionTimeoutMs: number, limits: GroupLimits): void {
  const { groupMinSessionTimeoutMs: min, groupMaxSessionTimeoutMs: max } = limits;
  if (sessionTimeoutMs >= min && sessionTimeoutMs <= max) return;
  const limit = sessionTimeoutMs < min ? 'groupMinSessionTimeoutMs' : 'groupMaxSessionTimeoutMs';
  throw new LimitError('INVALID_SESSION_TIMEOUT', limit, `session.timeout.ms must be from ${min} to ${max}`);
}

function checkMemberIds(
  memberId: string,
  instanceId: string | null,
  { memberIdBytesMax }: GroupLimits,
): void {
  if (memberId.length <= memberIdBytesMax && (instanceId?.length ?? 0) <= memberIdBytesMax) return;
  const problem = `the member id or group.instance.id is longer than ${memberIdBytesMax}`;
  throw new LimitError('INVALID_REQUEST', 'memberIdBytesMax', problem);
}

export function checkJoin(request: JoinGroupRequest, limits: GroupLimits): void {
  const { groupId, memberId, groupInstanceId, sessionTimeoutMs, protocols } = request;
  checkGroupId(groupId, limits);
  checkSessionTimeout(sessionTimeoutMs, limits);
  const bytes = protocols.reduce((sum, { name, metadata }) => sum + name.length + metadata.length, 0);
  if (bytes > limits.memberMetadataBytesMax) {
    const problem = `the metadata of the member is larger than ${limits.memberMetadataBytesMax} bytes`;
    throw new LimitError('INVALID_REQUEST', 'memberMetadataBytesMax', problem);
  }
  checkMemberIds(memberId, groupInstanceId, limits);
}

export function checkHeartbeat(request: ConsumerGroupHeartbeatRequest, limits: GroupLimits): void {
  checkGroupId(request.groupId, limits);
  checkMemberIds(request.memberId, request.instanceId, limits);
  if ((request.subscribedTopicNames?.length ?? 0) > limits.subscribedTopicsMax) {
    const tooMany = `the subscription has more than ${limits.subscribedTopicsMax} topics`;
    throw new LimitError('INVALID_REQUEST', 'subscribedTopicsMax', tooMany);
  }
  const problem = heartbeatProblem(request);
  if (problem) throw new KafkaError('INVALID_REQUEST', problem);
  if (request.serverAssignor !== null && !ASSIGNORS.has(request.serverAssignor)) {
    throw new KafkaError(
      'UNSUPPORTED_ASSIGNOR',
      `unknown assignor ${JSON.stringify(request.serverAssignor)}; supported assignors: ${[...ASSIGNORS.keys()].join(', ')}`,
    );
  }
}

function heartbeatProblem(request: ConsumerGroupHeartbeatRequest): string | undefined {
  const { memberId, memberEpoch, subscribedTopicNames, subscribedTopicRegex, topicPartitions } = request;
  if (memberId === '') return 'the member id is empty; the client must generate one, such as a random UUID';
  const lowest = request.instanceId === null ? LEAVE_EPOCH : STATIC_LEAVE_EPOCH;
  if (memberEpoch < lowest) return `the member epoch is ${memberEpoch}; it must be ${lowest} or more`;
  if (request.instanceId === '') return 'the group instance id is empty; leave it out, or give it a name';
  if (memberEpoch !== JOIN_EPOCH) return undefined;
  if (subscribedTopicNames === null && !subscribedTopicRegex)
    return 'a join must name the subscribed topics, or have a pattern for them';
  if (topicPartitions && topicPartitions.length > 0) return 'a member that joins cannot own partitions';
  return undefined;
}
