/** The public description of cluster operations. The requests in `messages/cluster-operations.ts` carry these types. */

/** What an operator asks of the cluster. */
export interface ClusterOperationGoal {
  /** The name of the `odradek cluster` command that does the same. */
  readonly kind: 'scale' | 'remove' | 'drain' | 'rebalance';
  /** The nodes to remove or drain. */
  readonly nodes?: readonly number[] | undefined;
  /** For `scale`, the replication factor of all topics. For `remove`, the one to which higher ones are lowered. */
  readonly replicationFactor?: number | null | undefined;
  /** For `scale`, the `min.insync.replicas` of all topics. */
  readonly minInsyncReplicas?: number | null | undefined;
  /** For `scale`, the number of voters. */
  readonly voters?: number | null | undefined;
  /** The rate at which each node may copy. Until the operation ends, it overrides `follower.replication.throttled.rate`. */
  readonly throttleBytesPerSec?: number | null | undefined;
  /** The disk usage up to which a node receives copies. Defaults to 85. */
  readonly diskPercentMax?: number | null | undefined;
}

/** The controller starts `replace` for dead nodes, and `repair` when one of them returns to a rack that partitions lack. */
export type ClusterOperationKind = ClusterOperationGoal['kind'] | 'replace' | 'repair';

/** The step that an operation has reached. `done` and `cancelled` are final. */
export type ClusterOperationState =
  'planning' | 'voters' | 'configuring' | 'copying' | 'stopping' | 'cancelling' | 'done' | 'cancelled';

/** Why an operation stands still. It continues by itself once the cause is gone. */
export interface ClusterOperationObstacle {
  /** The cause. The manual's page on scaling explains each. */
  readonly code:
    | 'node-down'
    | 'no-room'
    | 'no-spare'
    | 'no-progress'
    | 'out-of-sync'
    | 'hidden-replicas'
    | 'node-running'
    | 'impossible'
    | 'rejected';
  /** The cause and its remedy, for operators. */
  readonly message: string;
  /** The nodes that the message names. */
  readonly nodes: readonly number[];
}

/** A partition that an operation moves. */
export interface ClusterOperationMove {
  /** The partition's topic. */
  readonly topic: string;
  /** The partition's number. */
  readonly partition: number;
  /** The replicas before the move. */
  readonly from: readonly number[];
  /** The replicas after the move. */
  readonly to: readonly number[];
  /** The size of all new replicas together. */
  readonly totalBytes: number;
}

/** The progress of a move, or of a whole operation. */
export interface CopyProgress {
  /** The bytes to copy, including those that have been copied. It grows with the partitions. */
  readonly totalBytes: number;
  /** The bytes that have arrived. */
  readonly copiedBytes: number;
  /** The rate during the last seconds. */
  readonly bytesPerSec: number;
  /** The estimated time until all bytes have arrived, or null while none arrive. */
  readonly remainingMs: number | null;
}

/** The running operation of a cluster, or else its last one. */
export interface ClusterOperation extends CopyProgress {
  /** Increases by one with each operation. */
  readonly id: number;
  /** What the operation does. */
  readonly kind: ClusterOperationKind;
  /** The nodes that it removes, drains, replaces or moves replicas back to. */
  readonly nodes: readonly number[];
  /** The step that it has reached. */
  readonly state: ClusterOperationState;
  /** Why it stands still, if it does. */
  readonly obstacle: ClusterOperationObstacle | null;
  /** The redundancy that its plan gives up, and what else an operator may not expect. */
  readonly warnings: readonly string[];
  /** The rate at which each node may copy, or null if the operation sets none. */
  readonly throttleBytesPerSec: number | null;
  /** The time of its start. */
  readonly startedMs: number;
  /** The time at which it reached a final state, or null while it runs. */
  readonly endedMs: number | null;
  /** The state in which the previous operation ended. It is not final if this one has taken over. */
  readonly previousState: ClusterOperationState | null;
  /** The partitions to move, including those that have moved and those that wait. */
  readonly totalPartitions: number;
  /** The partitions that have reached their new replicas. */
  readonly movedPartitions: number;
  /** The moves in progress. */
  readonly moves: readonly (ClusterOperationMove & CopyProgress)[];
}

/** What an operation would do in the present state of the cluster. */
export interface ClusterOperationPlan {
  /** The voters afterwards. */
  readonly voters: readonly number[];
  /** The moves that fit on the disks now, including those in progress that the operation would wait for. */
  readonly moves: readonly ClusterOperationMove[];
  /** The redundancy that the plan gives up, and what else an operator may not expect. */
  readonly warnings: readonly string[];
  /** Why the operation would stand still after these moves, unless they free enough space. */
  readonly obstacle: ClusterOperationObstacle | null;
}
