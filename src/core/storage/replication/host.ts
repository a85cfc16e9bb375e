/** The services that the replica manager provides to a partition. */

import type { Timers } from '../../platform/ports.ts';
import type { KafkaError } from '../../protocol/errors/errors.ts';
import type { ChangingPartition } from './isr-updater.ts';
import type { FollowerHost, PartitionFollower } from './partition-follower.ts';
import type { DegradationOf, PartitionId, ReplicaLogs } from './types.ts';

export interface PartitionHost extends FollowerHost {
  readonly nodeId: number;
  readonly logs: ReplicaLogs;
  readonly timers: Timers;
  /**
   * False until this process has registered with the controller. Until then no replica becomes leader or
   * follower, because old metadata may name this broker as leader although it lost unsynced records in the
   * restart.
   */
  isRegistered(): boolean;
  /** True when the session with the controller has lapsed, so that another leader may exist (KAFKA-14296). */
  isFenced(): boolean;
  /** Returns a broker's rack for fetching from followers (KIP-392), or null if it has none. */
  rackOf(brokerId: number): string | null;
  /** Returns the error for an append to a topic that a planned switch has frozen. */
  frozenError(topicId: string): KafkaError | undefined;
  readonly degradationOf: DegradationOf;
  /** Called at each tick at which a broker's replica is far behind the others. */
  onLagging(brokerId: number, nowMs: number): void;
  /** Checks with the controller whether this broker is still the partition's leader in that epoch. */
  isLeader(partition: PartitionId, leaderEpoch: number): Promise<boolean>;
  /** Called when a partition that this broker leads has an ISR change to send to the controller. */
  isrChangeDue(partition: ChangingPartition): void;
  startFollowing(followed: PartitionFollower): void;
  stopFollowing(followed: PartitionFollower): void;
  /**
   * Fetches a partition from its leader immediately, because a consumer on this follower needs the high
   * watermark.
   */
  fetchFromLeader(partition: PartitionId): void;
  /** Reports that this broker cannot lead the partition, so that the controller elects another replica. */
  cannotLead(partition: PartitionId, leaderEpoch: number): void;
  /** Reports to the controller that the local replica is corrupt, or no longer is. */
  corruptionChanged(partition: PartitionId, isCorrupt: boolean): void;
  /** True when the controller understands the reports of `corruptionChanged`. */
  canReportCorruption(): boolean;
  /** True if committed metadata marks the local replica as corrupt. */
  isCorruptionKnown(partition: PartitionId): boolean;
  crash(error: Error): never;
}
