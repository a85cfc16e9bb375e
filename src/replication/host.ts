/** The part of the replica manager that the shell of a partition uses. */

import type { Timers } from '../platform/ports.ts';
import type { ChangingPartition } from './isr-updater.ts';
import type { FollowerHost, PartitionFollower } from './partition-follower.ts';
import type { PartitionId, ReplicaLogs } from './types.ts';

export interface PartitionHost extends FollowerHost {
  readonly nodeId: number;
  readonly logs: ReplicaLogs;
  readonly timers: Timers;
  /** False until this process is registered: a restarted broker no longer leads what it led before. */
  isRegistered(): boolean;
  /** True when the session with the controller has lapsed, so that another leader may exist (KAFKA-14296). */
  isFenced(): boolean;
  /** The rack of a broker to which consumers there may be sent; null if it has none. */
  rackOf(brokerId: number): string | null;
  /** Asks the controller whether this broker still leads the partition in that epoch. */
  isLeader(partition: PartitionId, leaderEpoch: number): Promise<boolean>;
  /** Called when the partition's leader core has an ISR change to send. */
  isrChangeDue(partition: ChangingPartition): void;
  startFollowing(followed: PartitionFollower): void;
  stopFollowing(followed: PartitionFollower): void;
  /** Fetches a partition from its leader at once, for news that a consumer here waits for. */
  askLeader(partition: PartitionId): void;
  /** Reports that this broker cannot lead the partition, so that the controller elects another replica. */
  cannotLead(partition: PartitionId, leaderEpoch: number): void;
  /** Reports to the controller that the local copy of a partition is damaged, or no longer is. */
  damageChanged(partition: PartitionId, isDamaged: boolean): void;
  /** True when the controller understands the reports of `damageChanged`. */
  canReportCorruption(): boolean;
  /** True when committed metadata marks the local copy as damaged. */
  isCorruptionKnown(partition: PartitionId): boolean;
  crash(error: Error): never;
}
