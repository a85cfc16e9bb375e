import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { Partition } from '../../src/core/storage/replication/partition.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';

/**
 * A property that must always hold. Each hook throws `InvariantViolation` if it does not. To add an
 * invariant, create a file in this directory and list it in `index.ts`.
 */
export interface Invariant {
  /** Called after a node has opened its logs and before it starts. */
  attach?(member: ClusterNode, node: OdradekNode): void;
  /** Called when a node's disk is wiped, which erases its votes and acknowledged data. */
  onWiped?(member: ClusterNode): void;
  /** Called after each event on the node, following `onReplicaChanged`. Inspect only what changed. */
  check?(member: ClusterNode, node: OdradekNode): void;
  /** Called after each event that changed the replica, and after every event while its log is corrupt. */
  onReplicaChanged?(member: ClusterNode, node: OdradekNode, partition: Partition, log: PartitionLog): void;
  /** Called when a quorum recovery has replaced the metadata log, before `onCommitted` with the new image. */
  onRecovered?(image: MetadataImage): void;
  /** Called once per metadata entry, when the first node commits it. */
  onCommitted?(before: MetadataImage, after: MetadataImage): void;
}
