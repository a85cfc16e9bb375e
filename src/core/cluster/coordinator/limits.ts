/** The limits and intervals of the group coordinator. */

import { REGEX_SIZE_MAX } from '../../platform/text/patterns.ts';
import { intervalWithin } from '../metadata/group-config.ts';
import { settingsOf } from '../metadata/group-settings.ts';
import type { MetadataImage } from '../metadata/image.ts';

export interface GroupLimits {
  /**
   * The minimum session timeout of Odradek's client. A member is removed after this long without a heartbeat.
   */
  readonly groupSessionTimeoutMs: number;
  /** The session timeout of Kafka clients that use the consumer protocol (KIP-848). */
  readonly groupConsumerSessionTimeoutMs: number;
  /** The heartbeat interval for Kafka clients in a stable group. */
  readonly groupConsumerHeartbeatIntervalMs: number;
  /** The range of session timeouts that classic-protocol members may request. */
  readonly groupMinSessionTimeoutMs: number;
  readonly groupMaxSessionTimeoutMs: number;
  /** The first members of an empty classic group wait this long for others, so that they rebalance only once. */
  readonly groupInitialRebalanceDelayMs: number;
  /** A new classic member is removed if its first JoinGroup request has not completed within this time. */
  readonly groupNewMemberTimeoutMs: number;
  /**
   * The time that members have to reach a new coordinator when the previous one is known to be dead and their
   * connections have therefore closed.
   */
  readonly groupTakeoverGraceMs: number;
  /**
   * A member whose connection closed is removed after this time unless it sends another heartbeat. This
   * detects a killed process well before its session expires, and leaves a live one time to reconnect.
   */
  readonly groupDisconnectGraceMs: number;
  /** The heartbeat interval for Odradek's client in a stable group. */
  readonly groupHeartbeatIntervalMs: number;
  /**
   * The heartbeat interval during a rebalance. It is shorter than usual, because moving a partition between
   * members takes several heartbeats.
   */
  readonly groupRebalanceHeartbeatIntervalMs: number;
  /** The maximum rebalance timeout (the time allowed for revoking partitions) that a member may request. */
  readonly groupRebalanceTimeoutMsMax: number;
  /** The default rebalance timeout. */
  readonly groupRebalanceTimeoutMs: number;
  /** The interval between checks for expired sessions. */
  readonly groupTickIntervalMs: number;
  readonly groupsMax: number;
  /** The maximum number of groups that one principal may create. */
  readonly groupsPerPrincipalMax: number;
  readonly groupMembersMax: number;
  readonly groupIdBytesMax: number;
  readonly memberIdBytesMax: number;
  /** The maximum size of a classic member's JoinGroup metadata, summed over all of its protocols. */
  readonly memberMetadataBytesMax: number;
  readonly subscribedTopicsMax: number;
  readonly regexSizeMax: number;
  readonly offsetMetadataBytesMax: number;
  /**
   * Offsets expire this long after their commit or after the group became empty, whichever is later. Offsets
   * of subscribed topics do not expire.
   */
  readonly offsetsRetentionMs: number;
  readonly offsetsRetentionCheckIntervalMs: number;
  /**
   * The maximum number of offset commits waiting to be appended. Further commits fail with a retriable error.
   */
  readonly commitsPendingMax: number;
  /** The maximum number of partitions with share state, counted once for each share group. */
  readonly sharePartitionsMax: number;
  readonly sharePartitionsPerGroupMax: number;
  /** The number of stored offset ranges above which leaders allow only the minimum number of record locks. */
  readonly shareRangesMax: number;
}

export const GROUP_LIMITS: GroupLimits = {
  groupSessionTimeoutMs: 6_000,
  groupConsumerSessionTimeoutMs: 45_000,
  groupConsumerHeartbeatIntervalMs: 3_000,
  groupMinSessionTimeoutMs: 6_000,
  groupMaxSessionTimeoutMs: 30 * 60_000,
  groupInitialRebalanceDelayMs: 1_000,
  groupNewMemberTimeoutMs: 5 * 60_000,
  groupDisconnectGraceMs: 1_500,
  groupTakeoverGraceMs: 2_000,
  groupHeartbeatIntervalMs: 500,
  groupRebalanceHeartbeatIntervalMs: 100,
  groupRebalanceTimeoutMsMax: 30 * 60_000,
  groupRebalanceTimeoutMs: 60_000,
  groupTickIntervalMs: 100,
  groupsMax: 100_000,
  groupsPerPrincipalMax: 50_000,
  groupMembersMax: 1_000,
  groupIdBytesMax: 255,
  memberIdBytesMax: 255,
  memberMetadataBytesMax: 1024 * 1024,
  subscribedTopicsMax: 10_000,
  regexSizeMax: REGEX_SIZE_MAX,
  offsetMetadataBytesMax: 4_096,
  offsetsRetentionMs: 7 * 24 * 60 * 60_000,
  offsetsRetentionCheckIntervalMs: 10 * 60_000,
  commitsPendingMax: 100_000,
  sharePartitionsMax: 200_000,
  sharePartitionsPerGroupMax: 10_000,
  shareRangesMax: 1_000_000,
};

/** Returns the limits with the timeouts that the configs of a consumer or streams group override. */
export function withGroupConfigs(limits: GroupLimits, image: MetadataImage, groupId: string): GroupLimits {
  const kind = image.groups.get(groupId)?.kind === 'streams' ? 'streams' : 'consumer';
  const settings = settingsOf(image, groupId);
  const timeout = settings.get(`${kind}.session.timeout.ms`);
  const interval = settings.get(`${kind}.heartbeat.interval.ms`);
  if (timeout === undefined && interval === undefined) return limits;
  const timeoutMs = Number(timeout ?? limits.groupConsumerSessionTimeoutMs);
  const intervalMs = Number(interval ?? limits.groupConsumerHeartbeatIntervalMs);
  return {
    ...limits,
    groupConsumerSessionTimeoutMs: timeoutMs,
    groupConsumerHeartbeatIntervalMs: intervalWithin(timeoutMs, intervalMs),
  };
}
