/** The limits and intervals of the group coordinator. */

import { REGEX_SIZE_MAX } from '../platform/text/patterns.ts';

export interface GroupLimits {
  /** A member that sends no heartbeat for this long is removed, so a crash is noticed by then. */
  readonly groupSessionTimeoutMs: number;
  /** The same for Kafka's clients of the consumer protocol, which are not told of it (KIP-848). */
  readonly groupConsumerSessionTimeoutMs: number;
  /** The heartbeat interval for Kafka's clients in a settled group. */
  readonly groupConsumerHeartbeatIntervalMs: number;
  /** The session timeouts that members of the classic protocol may ask for. */
  readonly groupMinSessionTimeoutMs: number;
  readonly groupMaxSessionTimeoutMs: number;
  /** The first members of an empty classic group wait this long for others, so that they rebalance only once. */
  readonly groupInitialRebalanceDelayMs: number;
  /** A member of a classic group that has not been told its id yet is forgotten after this time. */
  readonly groupNewMemberTimeoutMs: number;
  /**
   * A new coordinator waits this long for each member when the previous one is surely dead, since the
   * members' connections have ended with it.
   */
  readonly groupTakeoverGraceMs: number;
  /**
   * A member whose connection ended is removed after this time unless it is heard again. So a killed process
   * is noticed long before its session ends, while a live one has time to reconnect.
   */
  readonly groupDisconnectGraceMs: number;
  /** The heartbeat interval for a member of a settled group. */
  readonly groupHeartbeatIntervalMs: number;
  /** The shorter heartbeat interval during a rebalance, which takes several heartbeats. */
  readonly groupRebalanceHeartbeatIntervalMs: number;
  /** The longest rebalance timeout that a member may ask for. It has this time to give up partitions. */
  readonly groupRebalanceTimeoutMsMax: number;
  /** The rebalance timeout of a member that names none. */
  readonly groupRebalanceTimeoutMs: number;
  /** The interval at which overdue members are looked for. */
  readonly groupTickIntervalMs: number;
  readonly groupsMax: number;
  /** The groups that one principal has created. */
  readonly groupsPerPrincipalMax: number;
  readonly groupMembersMax: number;
  readonly groupIdBytesMax: number;
  readonly memberIdBytesMax: number;
  /** A member of the classic protocol tells the others no more than this, under all protocols together. */
  readonly memberMetadataBytesMax: number;
  readonly subscribedTopicsMax: number;
  readonly regexSizeMax: number;
  readonly offsetMetadataBytesMax: number;
  /**
   * Committed offsets are kept for this long after their commit, and after the group became empty. As long as
   * members subscribe to their topic, they do not expire.
   */
  readonly offsetsRetentionMs: number;
  readonly offsetsRetentionCheckIntervalMs: number;
  /** The most commits that may wait for the append in flight. A further request is refused as retriable. */
  readonly commitsPendingMax: number;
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
};
