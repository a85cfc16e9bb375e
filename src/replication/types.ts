/**
 * The interfaces of replication: its input (assignments), the services that it uses (logs, peers, the
 * controller) and its limits.
 */

import type { LogConfig } from '../log/log-config.ts';
import type { CheckOptions, ProducerEntry, SentMarker } from '../log/producer-states.ts';
import type { AbortedTransaction } from '../log/transactions.ts';
import type { AlterPartitionRequest, AlterPartitionResponse } from '../protocol/messages/alter-partition.ts';
import type { FetchRequest, FetchResponse } from '../protocol/messages/fetch.ts';

export type { Verification } from '../log/producer-states.ts';

/** The committed state of one partition that this broker has, or had, a replica of. */
export interface PartitionAssignment {
  readonly topicId: string;
  readonly topicName: string;
  readonly partition: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** Eligible leader replicas (KIP-966): out of the ISR, yet they may be elected. */
  readonly elr: readonly number[];
  /** -1 when the partition has no leader. */
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly partitionEpoch: number;
  /** Without the replicas that a reassignment adds. */
  readonly replicationFactor: number;
  /** True while a reassignment adds this broker's replica, until it is in sync. */
  readonly isCopying: boolean;
  readonly minInSyncReplicas: number;
  readonly logConfig: LogConfig;
}

export interface PartitionId {
  readonly topicId: string;
  readonly partition: number;
}

export type PartitionState = 'opening' | 'leader' | 'follower' | 'idle' | 'corrupt' | 'closed';

/** The changes of one metadata update. Only `removed` deletes logs: the metadata no longer have these replicas. */
export interface AssignmentDelta {
  readonly changed: readonly PartitionAssignment[];
  readonly removed: readonly PartitionId[];
}

/** The offsets of a log that the cores decide by. A live view: it is read at the moment of the decision. */
export interface LogView {
  readonly logStartOffset: number;
  readonly logEndOffset: number;
  /** Everything below is durable, in the sense of the topic's `flush`. */
  readonly syncedOffset: number;
  readonly highWatermark: number;
  /** The leader epoch of the last record; -1 when the log is empty. */
  readonly latestEpoch: number;
  /** The largest epoch up to `epoch` and where it ends (KIP-101, KIP-279); -1, -1 beyond `latestEpoch`. */
  endOffsetForEpoch(epoch: number): EpochEnd;
  /** The leader epoch of the record at `offset`, also of the last one before the log start; -1 if unknown. */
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
  /** Everything below is decided: no open transaction has a record there. */
  readonly lastStableOffset: number;
  readonly topicId: string;
  readonly partition: number;
  readonly config: LogConfig;
  readonly sizeBytes: number;
  readonly failed: 'corrupt' | undefined;
  /** True after a write met a full disk. Appends are refused until that write succeeds. */
  readonly isDiskFull: boolean;
  /** False while the disk is full, or has so little room left that it takes no more records. */
  readonly hasRoom: boolean;
  /** True when so much data waits for the disk that even producers with `acks=0` should wait. */
  readonly isBehind: boolean;
  onSynced: (log: never) => void;
  appendAsLeader(
    batch: Uint8Array,
    leaderEpoch: number,
    nowWallMs: number,
    options: CheckOptions,
    round: 'next' | 'deferred',
  ): { readonly baseOffset: number; readonly lastOffset: number; readonly duplicate: boolean };
  /** Begins to write the batches that were appended as `deferred`. */
  writeDeferred(): void;
  /** Appends the end of a transaction, unless it is there; returns the offset below which it is. */
  appendMarker(marker: SentMarker, leaderEpoch: number, nowWallMs: number): number;
  producer(producerId: number): ProducerEntry | undefined;
  producers(): readonly ProducerEntry[];
  appendAsFollower(records: Uint8Array): { readonly lastOffset: number };
  read(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords>;
  /** The aborted transactions with records between two offsets, in the order of their first offsets. */
  abortedBetween(
    fromOffset: number,
    toOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]>;
  truncateTo(offset: number): Promise<void>;
  /** The producers of the records below the log start, for a replica that never had those records. */
  producerSnapshot(): Uint8Array;
  /**
   * Empties the log and starts it at `offset`. `epochBefore` is the leader epoch of the record before it (-1:
   * unknown); `producerSnapshot` holds the producers of the records before it.
   */
  resetTo(offset: number, epochBefore: number, producerSnapshot?: Uint8Array): Promise<void>;
  offsetForTimestamp(timestamp: number): Promise<TimestampedOffset | undefined>;
  offsetOfLargestTimestamp(endOffset: number): Promise<TimestampedOffset | undefined>;
  setHighWatermark(offset: number): void;
  setConfig(config: LogConfig): void;
  /**
   * Notes whether every replica is in sync: only then does compaction forget deletions. Also whether another one
   * is, from which a damaged log can be rebuilt.
   */
  setOnAllReplicas(isOnAllReplicas: boolean, isOnAnotherReplica: boolean): void;
  advanceLogStartOffset(offset: number): Promise<void>;
}

/** One replica's log on this broker, for an operator. */
export interface ReplicaLogDescription extends PartitionId {
  readonly topicName: string;
  readonly sizeBytes: number;
  readonly logStartOffset: number;
  readonly logEndOffset: number;
  readonly highWatermark: number;
  readonly hasRoom: boolean;
}

/** The part of `log/`'s LogDirectory that replication uses. */
export interface ReplicaLogs {
  get(topicId: string, partition: number): ReplicaLog | undefined;
  create(topicId: string, partition: number, config: LogConfig): Promise<ReplicaLog>;
  remove(topicId: string, partition: number): Promise<void>;
}

/** Sends requests to other nodes. Both promises must settle: a request without an answer times out. */
export interface ReplicationPeers {
  alterPartition(request: AlterPartitionRequest): Promise<AlterPartitionResponse>;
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
  /** `replica.fetch.response.max.bytes` */
  readonly fetchBytesMax: number;
  /** `replica.fetch.max.bytes`. Twice Kafka's: a follower that gets half of it takes itself to be behind, and then nothing gathers. */
  readonly fetchPartitionBytesMax: number;
  readonly fetchBackoffMsMin: number;
  readonly fetchBackoffMsMax: number;
  /** Upper limits for the bytes and the wait that one fetch request may ask of this broker. */
  readonly servedFetchBytesMax: number;
  readonly servedFetchWaitMsMax: number;
  /** The most fetches that may wait for records. A further one is answered at once. */
  readonly parkedFetchesMax: number;
  /** The most waiting produce requests per partition. A further one is refused before it is appended. */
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
  fetchBytesMax: 8 * 2 ** 20,
  fetchPartitionBytesMax: 2 * 2 ** 20,
  fetchBackoffMsMin: 50,
  fetchBackoffMsMax: 1_000,
  servedFetchBytesMax: 32 * 2 ** 20,
  servedFetchWaitMsMax: 60_000,
  parkedFetchesMax: 10_000,
  pendingProducesMax: 10_000,
  produceTimeoutMsMax: 600_000,
};
