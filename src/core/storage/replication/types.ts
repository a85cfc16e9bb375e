/**
 * The interfaces of replication: its input (assignments), the services that it uses (logs, peers, the
 * controller) and its limits.
 */

import type { Slabs } from '../../platform/slabs.ts';
import type {
  AlterPartitionRequest,
  AlterPartitionResponse,
} from '../../protocol/messages/alter-partition.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import type { OffsetGap } from '../../protocol/recovery/offset-gaps.ts';
import type { LogGaps } from '../log/corruption/gaps.ts';
import type { KeyIndex } from '../log/keys/key-index.ts';
import type { EpochStart } from '../log/leader-epochs.ts';
import type { LogConfig } from '../log/log-config.ts';
import type { CheckOptions, ProducerEntry, SentMarker } from '../log/producers/producer-states.ts';
import type { AbortedTransaction } from '../log/producers/transactions.ts';
import type { LogTiers } from '../log/tiers/log-tiers.ts';

export type { ProducerEntry, Verification } from '../log/producers/producer-states.ts';

/** The committed state of one partition that this broker has, or had, a replica of. */
export interface PartitionAssignment {
  readonly topicId: string;
  readonly topicName: string;
  readonly partition: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** Eligible leader replicas (KIP-966): out of the ISR, yet they may be elected. */
  readonly elr: readonly number[];
  /** The broker id of the leader, or -1 if the partition has no leader. */
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly partitionEpoch: number;
  /** The number of replicas, excluding those that a reassignment is adding. */
  readonly replicationFactor: number;
  /** True while a reassignment adds this broker's replica, until it is in sync. */
  readonly isCopying: boolean;
  readonly minInSyncReplicas: number;
  readonly logConfig: LogConfig;
  /** The leader epoch of the last unclean election, or -1. */
  readonly uncleanEpoch?: number | undefined;
  /** The offset at which a new log starts, if that is not 0. */
  readonly firstOffset?: number | undefined;
  /** The offsets to which the partition was set back, in ascending order. */
  readonly rewinds?: readonly Rewind[] | undefined;
  /** The offsets that the partition has skipped. */
  readonly gaps?: OffsetGap[] | undefined;
}

/** The records from `offset` on are void, unless `leaderEpoch` or a later epoch wrote them. */
export interface Rewind {
  readonly offset: number;
  readonly leaderEpoch: number;
  /** True if a mirror continues the log, and can therefore supply all of its records again. */
  readonly isCopied: boolean;
}

export interface PartitionId {
  readonly topicId: string;
  readonly partition: number;
}

export type PartitionState = 'opening' | 'leader' | 'follower' | 'idle' | 'corrupt' | 'closed';

/** The changes in one metadata update. Only the replicas in `removed` have their logs deleted. */
export interface AssignmentDelta {
  readonly changed: readonly PartitionAssignment[];
  readonly removed: readonly PartitionId[];
}

/** A live, read-only view of a log's offsets, used by the leader and follower cores. */
export interface LogView {
  readonly logStartOffset: number;
  /** The first offset on this node's disk. Records from `logStartOffset` up to it are in tiered storage. */
  readonly localLogStartOffset: number;
  readonly logEndOffset: number;
  /** Records below this offset are as durable as the topic's `flush` config requires. */
  readonly syncedOffset: number;
  readonly highWatermark: number;
  /** Compaction has removed tombstones below this offset, which every replica had by then. Defaults to 0. */
  readonly purgedOffset?: number;
  /** The leader epoch of the last record; -1 when the log is empty. */
  readonly latestEpoch: number;
  /**
   * Returns the largest epoch <= `epoch` and its end offset (KIP-101, KIP-279). Both are -1 if `epoch` >
   * `latestEpoch`.
   */
  endOffsetForEpoch(epoch: number): EpochEnd;
  /** Returns the leader epoch of the record at `offset` (from `logStartOffset - 1` on), or -1 if unknown. */
  epochAt(offset: number): number;
}

export interface EpochEnd {
  readonly epoch: number;
  readonly endOffset: number;
}

export interface FetchedRecords {
  readonly records: readonly Uint8Array[];
  readonly nextOffset: number;
}

interface TimestampedOffset {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

/** The part of `log/`'s PartitionLog that replication uses. */
export interface ReplicaLog extends LogView {
  /** The offset below which all records are committed and belong to no open transaction. */
  readonly lastStableOffset: number;
  /** Compaction may have removed the records that a record below this offset replaces. */
  readonly compactedOffset: number;
  readonly topicId: string;
  readonly partition: number;
  /** Files that are derived from the log belong here, so that they are deleted with it. */
  readonly directory: string;
  readonly config: LogConfig;
  readonly sizeBytes: number;
  readonly epochs: readonly EpochStart[];
  readonly keys: KeyIndex;
  readonly gaps: Pick<LogGaps, 'pending' | 'salvaged' | 'accept'>;
  readonly tiers: Pick<LogTiers, 'remote' | 'lacksRemoteEnd' | 'bytesFrom' | 'describe'>;
  readonly failed: 'corrupt' | undefined;
  /** True after a write hit a full disk. Appends are rejected until that write succeeds. */
  readonly isDiskFull: boolean;
  /** False while the disk is full or below the free space threshold. */
  readonly hasRoom: boolean;
  /** True if the disk is full and no other replica is in sync. */
  readonly overridesHolds: boolean;
  /**
   * True when the backlog of unwritten bytes is so large that the leader applies backpressure even to
   * producers with `acks=0`.
   */
  readonly isBehind: boolean;
  onSynced: (log: never) => void;
  /** Returns whether retention may advance the log start. Otherwise it frees only the records below it. */
  decidesRetention: () => boolean;
  /** Returns whether enough other in-sync replicas have room to accept writes. */
  isDispensable: () => boolean;
  appendAsLeader(
    batch: Uint8Array,
    leaderEpoch: number,
    nowWallMs: number,
    options: CheckOptions,
    flush: 'next' | 'deferred',
  ): { readonly baseOffset: number; readonly lastOffset: number; readonly duplicate: boolean };
  /**
   * Schedules a flush of the batches that `appendAsLeader` appended without requesting one (`flush =
   * 'deferred'`).
   */
  writeDeferred(): void;
  /** Appends a transaction marker, unless it is a duplicate. Returns the log end offset. */
  appendMarker(marker: SentMarker, leaderEpoch: number, nowWallMs: number): number;
  producer(producerId: number): ProducerEntry | undefined;
  producers(): readonly ProducerEntry[];
  appendAsFollower(records: Uint8Array, isCatchingUp?: boolean): { readonly lastOffset: number };
  read(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords>;
  /** The aborted transactions with records between two offsets, in the order of their first offsets. */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]>;
  truncateTo(offset: number): Promise<void>;
  rewindTo(offset: number, isCopying: boolean): Promise<void>;
  /** Encodes the producer states at the local log start offset, for a follower that restarts its log there. */
  producerSnapshot(): Uint8Array;
  /**
   * Empties the log and restarts it at `offset`. `epochBefore` is the leader epoch of the record before
   * `offset`, or -1 if unknown. `producerSnapshot` holds the leader's producer states at `offset`.
   */
  resetTo(
    offset: number,
    epochBefore: number,
    producerSnapshot?: Uint8Array,
    remoteEpochs?: readonly EpochStart[],
  ): Promise<void>;
  offsetForTimestamp(timestamp: number): Promise<TimestampedOffset | undefined>;
  offsetOfLargestTimestamp(endOffset: number): Promise<TimestampedOffset | undefined>;
  setHighWatermark(offset: number): void;
  adoptPurgedOffset(offset: number): Promise<void>;
  setConfig(config: LogConfig): void;
  /**
   * Records whether all replicas are in sync, which compaction requires to remove tombstones, and whether
   * another replica is in sync, from which a corrupt log can be rebuilt. `isOnlyCopy` means that it
   * would be salvaged instead.
   */
  setOnAllReplicas(isOnAllReplicas: boolean, isOnAnotherReplica: boolean, isOnlyCopy?: boolean): void;
  advanceLogStartOffset(offset: number): Promise<void>;
  advanceLocalLogStartOffset(offset: number): Promise<void>;
}

/** The size and offsets of one local log, for admin requests. */
export interface ReplicaLogDescription extends PartitionId {
  readonly topicName: string;
  readonly sizeBytes: number;
  readonly logStartOffset: number;
  readonly logEndOffset: number;
  readonly highWatermark: number;
  readonly hasRoom: boolean;
  readonly gaps?: OffsetGap[];
  /** Set only for a tiered log. */
  readonly tiers?: Pick<LogTiers, 'describe'>;
}

/** The part of `log/`'s LogDirectory that replication uses. */
export interface ReplicaLogs {
  get(topicId: string, partition: number): ReplicaLog | undefined;
  create(topicId: string, partition: number, config: LogConfig): Promise<ReplicaLog>;
  remove(topicId: string, partition: number): Promise<void>;
  readonly maySalvage: boolean;
  /** The pool in which the logs hold their newest batches. */
  readonly slabs?: Slabs;
  /** Replaces a corrupt log with one that has gaps in place of the corrupt batches. */
  salvage(topicId: string, partition: number, leaderEpoch: number): Promise<void>;
}

/** Sends requests to other nodes. Each method must time out if there is no response. */
export interface ReplicationPeers {
  alterPartition(request: AlterPartitionRequest): Promise<AlterPartitionResponse>;
  /** Resolves to false if a later leader epoch was committed before the call, or if that cannot be ruled out. */
  isLeader(partition: PartitionId, leaderEpoch: number): Promise<boolean>;
  fetchFrom(brokerId: number, request: FetchRequest, timeoutMs: number): Promise<FetchResponse>;
}

export interface ReplicationLimits {
  /** `replica.lag.time.max.ms`: a follower that has not caught up for this long leaves the ISR. */
  readonly replicaLagTimeMaxMs: number;
  /** The high watermark waits this long for the next fetch of a follower that is about to join the ISR. */
  readonly joinWaitMsMax: number;
  /** The interval at which leaders look for lagging followers and for ISR changes to send again. */
  readonly tickIntervalMs: number;
  readonly alterBackoffMsMin: number;
  readonly alterBackoffMsMax: number;
  /** `replica.fetch.wait.max.ms`: a follower's fetch waits at the leader for at most this long. */
  readonly fetchWaitMsMax: number;
  /** Replaces `fetchWaitMsMax` while all partitions of a fetch are idle, and the follower is up to date. */
  readonly idleFetchWaitMsMax: number;
  /** `replica.fetch.response.max.bytes`: the size limit of a follower's fetch response. */
  readonly fetchBytesMax: number;
  /**
   * `replica.fetch.max.bytes`: the size limit per partition in a follower's fetch. A follower that receives
   * half this amount assumes that it is behind and requests immediate responses, which stops the leader from
   * accumulating batches. The default is twice Kafka's so that this happens less often.
   */
  readonly fetchPartitionBytesMax: number;
  readonly fetchBackoffMsMin: number;
  readonly fetchBackoffMsMax: number;
  /** Upper limits for the size and wait time of a fetch served by this broker. */
  readonly servedFetchBytesMax: number;
  readonly servedFetchWaitMsMax: number;
  /** `remote.fetch.max.wait.ms`: a fetch that finds no local records waits at least this long for tiered ones. */
  readonly remoteFetchWaitMs: number;
  /** The memory limit for tiered records on their way to consumers. Further reads wait. */
  readonly remoteFetchBytesMax: number;
  /** The maximum number of waiting fetches. Further fetches return immediately. */
  readonly parkedFetchesMax: number;
  /**
   * The maximum number of waiting produce requests per partition. Further requests are rejected before the
   * append.
   */
  readonly pendingProducesMax: number;
  readonly produceTimeoutMsMax: number;
}

export const DEFAULT_REPLICATION_LIMITS: ReplicationLimits = {
  replicaLagTimeMaxMs: 10_000,
  joinWaitMsMax: 300,
  tickIntervalMs: 100,
  alterBackoffMsMin: 100,
  alterBackoffMsMax: 1_000,
  fetchWaitMsMax: 1_000,
  idleFetchWaitMsMax: 30_000,
  fetchBytesMax: 8 * 2 ** 20,
  fetchPartitionBytesMax: 2 * 2 ** 20,
  fetchBackoffMsMin: 50,
  fetchBackoffMsMax: 1_000,
  servedFetchBytesMax: 32 * 2 ** 20,
  servedFetchWaitMsMax: 60_000,
  remoteFetchWaitMs: 500,
  remoteFetchBytesMax: 64 * 2 ** 20,
  parkedFetchesMax: 10_000,
  pendingProducesMax: 10_000,
  produceTimeoutMsMax: 600_000,
};

/** Returns why the controller keeps work away from a broker, if it does. */
export type DegradationOf = (
  brokerId: number,
) => { readonly cause: string; readonly reason: string } | undefined;
