/** What the cluster remembers of an operation. The metadata record `Operation` has these fields. */

import type {
  ClusterOperationGoal,
  ClusterOperationKind,
  ClusterOperationMove,
  ClusterOperationObstacle,
  ClusterOperationState,
} from './types.ts';

export const DISK_PERCENT_MAX = 85;
/** The rate at which `scale` and `remove` copy to a node that has no limit. */
export const DEFAULT_BYTES_PER_SEC = 100 * 2 ** 20;

export interface Goal {
  readonly kind: ClusterOperationKind;
  readonly nodes: readonly number[];
  readonly replicationFactor: number | null;
  readonly minInsyncReplicas: number | null;
  readonly voters: number | null;
  readonly throttleBytesPerSec: number | null;
  readonly diskPercentMax: number | null;
}

export interface Operation {
  readonly id: number;
  readonly goal: Goal;
  readonly state: ClusterOperationState;
  readonly obstacle: ClusterOperationObstacle | null;
  readonly warnings: readonly string[];
  readonly startedMs: number;
  readonly endedMs: number | null;
  readonly previousState: ClusterOperationState | null;
  /** The nodes that this operation has closed to new replicas, and opens again if it is cancelled. */
  readonly cordoned: readonly number[];
  /** The voters that the state `voters` works towards. */
  readonly targetVoters: readonly number[];
  /** The number of further plans that may balance. Sizes keep changing, so balancing would never end by itself. */
  readonly balancesLeft: number;
  /** The moves that have been started, and are not yet counted in `moved`. */
  readonly moves: readonly ClusterOperationMove[];
  readonly moved: Amount;
  /** The planned moves that have not been started. */
  readonly waiting: Amount;
  /** The nodes whose replicas are being replaced, so that a new controller need not wait for them again. */
  readonly dead: readonly number[];
  /** The nodes whose replacement left partitions in fewer racks. Each operation inherits them, until they return. */
  readonly awaited: readonly number[];
}

export interface Amount {
  readonly partitions: number;
  readonly bytes: number;
}

export const NOTHING: Amount = { partitions: 0, bytes: 0 };

export const plus = (amount: Amount, moves: readonly { readonly totalBytes: number }[]): Amount => ({
  partitions: amount.partitions + moves.length,
  bytes: moves.reduce((sum, { totalBytes }) => sum + totalBytes, amount.bytes),
});

export const isFinal = (state: ClusterOperationState): boolean => state === 'done' || state === 'cancelled';

/** Returns the operation unless it has ended. */
export const ifRunning = (operation: Operation | undefined): Operation | undefined =>
  operation && !isFinal(operation.state) ? operation : undefined;

export const leavingOf = ({ kind, nodes }: Goal): readonly number[] =>
  kind === 'remove' || kind === 'drain' ? nodes : [];

export const hasDefaultThrottle = ({ kind }: Pick<Goal, 'kind'>): boolean =>
  kind === 'scale' || kind === 'remove';

export function goalOf(wanted: Omit<ClusterOperationGoal, 'kind'> & Pick<Goal, 'kind'>): Goal {
  return {
    kind: wanted.kind,
    nodes: [...new Set(wanted.nodes)].sort((a, b) => a - b),
    replicationFactor: wanted.replicationFactor ?? null,
    minInsyncReplicas: wanted.minInsyncReplicas ?? null,
    voters: wanted.voters ?? null,
    throttleBytesPerSec: wanted.throttleBytesPerSec ?? null,
    diskPercentMax: wanted.diskPercentMax ?? null,
  };
}

/** Names an operation as its command does, such as "remove 4 5". */
export const nameOf = ({ kind, nodes }: Pick<Goal, 'kind' | 'nodes'>): string => [kind, ...nodes].join(' ');
