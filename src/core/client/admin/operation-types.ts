/** The option and result types of health reports, consumer lag, offset resets and reassignment plans. */

import type { PartitionOffset, TopicPartition } from '../consumer/options.ts';
import type { BrokerDescription, GroupDescription, QuorumDescription, ReplicaLogSize } from './types.ts';

/**
 * The health of a partition, from worst to best:
 *
 * - `offline`: it has no leader, and cannot be read or written.
 * - `under-min-isr`: fewer than `min.insync.replicas` replicas are in sync, so writes with `acks=all` fail.
 * - `under-replicated`: at least one replica is out of sync.
 * - `moving`: it is being reassigned, and all of its original replicas are in sync.
 * - `ok`: all replicas are in sync.
 */
export type PartitionState = 'offline' | 'under-min-isr' | 'under-replicated' | 'moving' | 'ok';

/** One replica's log, compared with the leader's log. */
export interface ReplicaHealth {
  /** The id of the broker that holds the replica. */
  readonly broker: number;
  /** True if the replica is in the ISR. */
  readonly inSync: boolean;
  /** The size of the log in bytes, or null if the broker did not respond. */
  readonly sizeBytes: number | null;
  /** The log end offset, or null if the broker did not respond. */
  readonly endOffset: number | null;
  /** The number of offsets by which the replica trails the leader, or null if either did not respond. */
  readonly lag: number | null;
}

/** The replication state of one partition. */
export interface PartitionHealth extends TopicPartition {
  /** The worst state that applies to the partition. */
  readonly state: PartitionState;
  /** The leader's broker id, or null if the partition is offline. */
  readonly leader: number | null;
  /** The current leader epoch. */
  readonly leaderEpoch: number;
  /** The broker ids of the in-sync replicas. */
  readonly isr: readonly number[];
  /** All replicas, preferred leader first. */
  readonly replicas: readonly ReplicaHealth[];
  /** The size of the leader's log in bytes, or null if no leader responded. */
  readonly sizeBytes: number | null;
  /** The remote size and upload lag. It is set only for a tiered partition whose leader responded. */
  readonly tiers?: ReplicaLogSize['tiers'];
  /** The leader's log start offset, or null if no leader responded. */
  readonly startOffset: number | null;
  /** The leader's log end offset, or null if no leader responded. */
  readonly endOffset: number | null;
}

/** A broker with its load and disk state. */
export interface BrokerHealth extends BrokerDescription {
  /** The version of Odradek that the broker runs. Absent if it did not respond, or without `describeConfigs` on the cluster. */
  readonly version?: string;
  /** The number of partitions that the broker leads. */
  readonly leaderCount: number;
  /** The number of replicas assigned to the broker. With `describe` on the cluster, it covers all topics. */
  readonly replicaCount: number;
  /** The total size of the broker's logs in bytes, or null if it did not respond. */
  readonly logBytes: number | null;
  /** True if the broker reports that it rejects writes because its disk is full. */
  readonly isDiskFull: boolean;
  /** True if the broker reports that it accepts no new replicas, as during and after a drain. */
  readonly isCordoned: boolean;
  /** The listeners that accept unauthenticated clients from other machines. */
  readonly openListeners: readonly string[];
  /** The reasons why the broker may hold deleted data after its erasure deadline. Absent if there are none. */
  readonly overdueErasures?: readonly string[];
  /** The milliseconds by which the broker's clock is ahead of the cluster's time, or behind if negative. Absent if it agrees. */
  readonly clockSkewMs?: number;
  /** False while no majority of the clocks confirms the broker's time. Absent otherwise. */
  readonly isTimeAgreed?: boolean;
}

/** A config key that must have the same value on all nodes, but has not. */
export interface SettingDifference {
  /** The config key, such as `security.acls`. */
  readonly setting: string;
  /** Each value with the nodes that have it, the most common one first. A secret is only `set` or `unset`. */
  readonly values: readonly {
    /** The value as text, with commas between the items of a list. */
    readonly value: string;
    /** The nodes that have this value, including those that are down. */
    readonly nodeIds: readonly number[];
  }[];
}

/** The result of `describeHealth`. */
export interface ClusterHealth {
  /** The cluster's unique id. */
  readonly clusterId: string;
  /** The id of the active controller, or null if there is none. */
  readonly controllerId: number | null;
  /** All brokers, including fenced ones. */
  readonly brokers: readonly BrokerHealth[];
  /** The metadata quorum, or null if its leader did not respond. */
  readonly quorum: QuorumDescription | null;
  /** The partitions of all non-internal topics, worst state first. */
  readonly partitions: readonly PartitionHealth[];
  /** The number of partitions in each state. */
  readonly partitionCounts: Readonly<Record<PartitionState, number>>;
  /** The settings on which the nodes differ. Absent if there are none, or without `describeConfigs` on the cluster. */
  readonly differingSettings?: readonly SettingDifference[];
}

/** The backups that `odradek backup create` has reported to the cluster. */
export interface BackupStatus {
  /** The running backups, each with its start time in milliseconds since the epoch. */
  readonly running: readonly { readonly backupId: string; readonly startedMs: number }[];
  /** The last backup that completed, with the time of the state that it holds. Null before the first one. */
  readonly last: { readonly backupId: string; readonly timeMs: number; readonly sizeBytes: number } | null;
}

/** A group's consumer lag in one partition. */
export interface PartitionLag extends TopicPartition {
  /** The committed offset, or the start offset of a share group. Null if there is none. */
  readonly committedOffset: number | null;
  /** The partition's high watermark, or null if it could not be read. */
  readonly endOffset: number | null;
  /** The end offset minus the committed offset, or a share group's unfinished offsets. Null if unknown. */
  readonly lag: number | null;
  /** The member that the partition is assigned to, or null if it is unassigned or shared. */
  readonly memberId: string | null;
}

/** A share group's progress in one partition. */
export interface ShareGroupOffset extends TopicPartition {
  /** The start offset. All records below it are finished. */
  readonly offset: number;
  /** The number of unfinished offsets, or null if it is unknown. */
  readonly lag: number | null;
}

/** A partition in which compaction has removed tombstones that a group had not read. */
export interface MissedDeletions extends TopicPartition {
  /** The offset after the last tombstone that was removed. */
  readonly offset: number;
  /** The time at which the first of them was removed, in milliseconds since the epoch. */
  readonly timeMs: number;
}

/** The result of `describeGroupLag`. */
export interface GroupLag extends GroupDescription {
  /** Every partition that is assigned or has a committed offset, sorted by topic and partition. */
  readonly partitions: readonly PartitionLag[];
  /** The group's lag, summed over all partitions whose lag is known. */
  readonly totalLag: number;
  /** Present if the group's consumers may keep deleted keys, until `clearMissedDeletions` is called. */
  readonly missedDeletions?: readonly MissedDeletions[];
}

/** The target of an offset reset. New offsets are clamped to each partition's start and end offsets. */
export type OffsetResetTarget =
  | {
      /** Resets to the log start offset or to the end offset. */
      readonly to: 'earliest' | 'latest';
    }
  | {
      /** Resets every partition to the same offset. */
      readonly to: 'offset';
      /** The offset of the next record to read. */
      readonly offset: number;
    }
  | {
      /** Resets to the first record at or after a time, or to the end offset if there is none. */
      readonly to: 'timestamp';
      /** The time in milliseconds since the epoch. */
      readonly timestamp: number;
    }
  | {
      /** Shifts the committed offsets. Partitions without a committed offset are skipped. */
      readonly to: 'shift';
      /** The number of offsets to move forward, or back if negative. */
      readonly by: number;
    }
  | {
      /** Resets each listed partition to its own offset. Other partitions are skipped. */
      readonly to: 'offsets';
      /** The new offset of each partition. */
      readonly offsets: readonly PartitionOffset[];
    };

/** The effect of an offset reset on one partition. */
export interface OffsetChange extends TopicPartition {
  /** The committed offset before the reset, or null if there was none. */
  readonly oldOffset: number | null;
  /** The committed offset after the reset. */
  readonly newOffset: number;
}

/** One entry of a reassignment plan. Pass the plan to `alterPartitionReassignments` to start it. */
export interface PlannedReassignment extends TopicPartition {
  /** The current replicas or, if the partition is already being reassigned, the target of that reassignment. */
  readonly currentReplicas: readonly number[];
  /** The target replicas, preferred leader first. */
  readonly replicas: readonly number[];
  /** The size of one replica in bytes, or 0 if the leader did not respond. */
  readonly sizeBytes: number;
  /** The bytes to copy to all new replicas. It is 0 if only the preferred leader changes. */
  readonly bytesToCopy: number;
}

/** The result of `describeStreamsGroup`. */
export interface StreamsGroupDescription extends GroupLag {
  /** The epoch of the group's topology, which is the `version` option of `odradek/streams`. */
  readonly topologyEpoch: number;
  /** The parts of the topology, which repartition topics connect. */
  readonly subtopologies: readonly StreamsSubtopology[];
  /** The running instances. With Kafka Streams, each stream thread is listed. */
  readonly instances: readonly StreamsInstance[];
  /** The tasks that are assigned or have committed offsets, and their copies, sorted by id. */
  readonly tasks: readonly StreamsTask[];
}

/** A part of a topology, which has one task per input partition. */
export interface StreamsSubtopology {
  /** The id with which the ids of its tasks start. */
  readonly id: string;
  /** The application's input topics that it reads. */
  readonly sourceTopics: readonly string[];
  /** The repartition topics that it reads. */
  readonly repartitionSourceTopics: readonly string[];
  /** The repartition topics that it writes. */
  readonly repartitionSinkTopics: readonly string[];
  /** The changelogs of its state stores. */
  readonly changelogTopics: readonly string[];
}

/** A member of a streams group. */
export interface StreamsInstance {
  /** The member's unique id within the group. */
  readonly memberId: string;
  /** The id that the members of one process share. */
  readonly processId: string;
  /** The client id of the member's connection. */
  readonly clientId: string;
  /** The address from which the member connected. */
  readonly clientHost: string;
  /** The epoch of the member's topology. It is below the group's until the member has been upgraded. */
  readonly topologyEpoch: number;
  /** The `host:port` at which the member serves queries, or null. */
  readonly endpoint: string | null;
}

/** An active task, or a copy of its state. */
export interface StreamsTask {
  /** The subtopology and partition, such as `flights_3`. */
  readonly id: string;
  /** Only active tasks process records. A warm-up task becomes active once it has caught up. */
  readonly role: 'active' | 'standby' | 'warmup';
  /** The member that has the task, or null if it is unassigned. */
  readonly memberId: string | null;
  /** The consumer lag of an active task's inputs. Null for copies, and if it is unknown. */
  readonly lag: number | null;
  /** The number of changelog offsets left to restore, or null if the member reports none. */
  readonly restoreLag: number | null;
}

/** The result of `resetStreamsGroup`. */
export interface StreamsReset {
  /** The internal topics that were deleted, or that a dry run would delete. */
  readonly deletedTopics: readonly string[];
  /** Topics with similar names outside the topology. They belong to removed stores or to other applications. */
  readonly keptTopics: readonly string[];
}

/** A mirror that copies topics from another cluster into this one. */
export interface MirrorStatus {
  /** The name of the mirror. */
  readonly name: string;
  /** The bootstrap addresses of the source. */
  readonly source: string;
  /** The host and the id of the process that copies, or null if none runs. */
  readonly activeProcess: string | null;
  /** Present if no process runs, and the last one did not shut down gracefully. */
  readonly failure?: {
    /** The error, or null if the process has crashed or can no longer reach this cluster. */
    readonly message: string | null;
  };
  /** The topics of the mirror, sorted by name. */
  readonly topics: readonly MirroredTopicStatus[];
  /** The selected topics, configs and groups that cannot be copied, each with the reason. */
  readonly notCopied: readonly string[];
  /** The cut that the cluster holds, if the mirror runs with `--standby`. */
  readonly standby?: {
    /** The age of the cut, which is what a forced promotion would lose. It is null while there is no whole cut. */
    readonly recoveryPointSeconds: number | null;
    /** The reason why there is no newer cut, once that takes more than a few seconds. */
    readonly problem: string | null;
    /** True from the start of a promotion, which stops the cuts. */
    readonly isSealed: boolean;
    /** Up to 20 of the users that the source does not have. */
    readonly localUsers: readonly string[];
  };
  /** The topics that the source of a standby has deleted, whose hidden copies are kept until `deleteAtMs`. */
  readonly deletedTopics?: readonly { readonly name: string; readonly deleteAtMs: number }[];
}

/** A topic that a mirror copies, or has copied. */
export interface MirroredTopicStatus {
  /** The name of the topic, which is the same in both clusters. */
  readonly name: string;
  /** The number of partitions. */
  readonly partitions: number;
  /** The topic is `copying` until it has caught up once, and read-only until it is `promoted`. */
  readonly state: 'copying' | 'mirroring' | 'retrying' | 'stopped' | 'promoting' | 'promoted';
  /** The number of offsets that the copy lacked at the mirror's last report. */
  readonly lagRecords: number;
  /** The time since the copy was last known to be complete. */
  readonly lagSeconds: number;
  /** The reason why the topic is `retrying` or `stopped`. */
  readonly problem: string | null;
  /** Describes the records that the source removed before they were copied. */
  readonly warnings: readonly string[];
}
