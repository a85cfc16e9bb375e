import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { Partition } from '../../src/core/storage/replication/partition.ts';
import type { PartitionLeader } from '../../src/core/storage/replication/partition-leader.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';

/** The fields of a replica that the invariants depend on. */
interface ReplicaState {
  log: PartitionLog | undefined;
  startOffset: number;
  localStartOffset: number;
  endOffset: number;
  syncedOffset: number;
  highWatermark: number;
  /** A node that misses both the removal and the return of its replica keeps the log, and sees only this change. */
  leaderEpoch: number;
  led: PartitionLeader | undefined;
  maximalIsr: ReadonlySet<number> | undefined;
}

interface Watched {
  readonly partition: Partition;
  readonly state: ReplicaState;
}

/** Detects which replicas an event changed, so that the invariants can skip the rest. */
export class ReplicaChanges {
  readonly #watched = new WeakMap<OdradekNode, Watched[]>();

  /** Starts tracking a node after it has opened its logs. */
  attach(node: OdradekNode): void {
    const { replicas } = node;
    this.#list(node);
    const apply = replicas.applyAssignments.bind(replicas);
    replicas.applyAssignments = (delta) => {
      const applied = apply(delta);
      this.#list(node);
      return applied;
    };
  }

  /** Calls `changed` for each replica that has changed since the last call or whose log has failed. */
  forEach(node: OdradekNode, changed: (partition: Partition, log: PartitionLog) => void): void {
    for (const { partition, state } of this.#watched.get(node) ?? []) {
      const log = partition.log as unknown as PartitionLog | undefined;
      if (log && (isChanged(state, partition, log) || log.failed)) changed(partition, log);
    }
  }

  /** Refreshes the node's list of replicas, which changes only when assignments are applied. */
  #list(node: OdradekNode): void {
    const known = new Map(this.#watched.get(node)?.map((each) => [each.partition, each]));
    const watched = Array.from(
      node.replicas.partitions(),
      (partition) => known.get(partition) ?? { partition, state: nothing() },
    );
    this.#watched.set(node, watched);
  }
}

function nothing(): ReplicaState {
  const offsets = { startOffset: 0, localStartOffset: 0, endOffset: 0, syncedOffset: 0, highWatermark: 0 };
  return { log: undefined, ...offsets, leaderEpoch: -1, led: undefined, maximalIsr: undefined };
}

/** Updates the saved state and returns true if it differed. */
function isChanged(state: ReplicaState, { led, assignment }: Partition, log: PartitionLog): boolean {
  const { logStartOffset, logEndOffset, syncedOffset, highWatermark } = log;
  const maximalIsr = led?.core.maximalIsr;
  if (
    state.endOffset === logEndOffset &&
    state.syncedOffset === syncedOffset &&
    state.highWatermark === highWatermark &&
    state.startOffset === logStartOffset &&
    state.localStartOffset === log.localLogStartOffset &&
    state.maximalIsr === maximalIsr &&
    state.leaderEpoch === assignment.leaderEpoch &&
    state.led === led &&
    state.log === log
  )
    return false;
  state.log = log;
  state.startOffset = logStartOffset;
  state.localStartOffset = log.localLogStartOffset;
  state.endOffset = logEndOffset;
  state.syncedOffset = syncedOffset;
  state.highWatermark = highWatermark;
  state.leaderEpoch = assignment.leaderEpoch;
  state.led = led;
  state.maximalIsr = maximalIsr;
  return true;
}
