import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { FaultContext } from './fault.ts';

/** A smaller quorum cannot survive the loss of a disk. */
const VOTERS_MIN = 3;

/**
 * Returns true if the cluster is settled and every partition has several replicas. Destructive faults require this, so
 * that one disk is re-replicated before the next is lost.
 */
export function isHealthy(on: FaultContext): boolean {
  const controller = on.cluster.controller?.node?.controller;
  return (
    isSettled(on) &&
    [...(controller?.speculativeImage().sortedTopics() ?? [])].every(({ partitions }) =>
      partitions.every(({ replicas }) => replicas.length > 1),
    )
  );
}

/** Returns true if every node is up, every ISR is full and every voter has its disk. */
export function isSettled({ cluster }: FaultContext): boolean {
  const { node: leader } = cluster.controller ?? {};
  if (!leader?.raft.canPropose) return false;
  // Below this feature level, a voter that lost its disk cannot be replaced.
  if (leader.store.image.featureLevel < FEATURE_LEVEL.voterSets) return false;
  const { voters } = leader.raft;
  const decided = leader.controller.speculativeImage();
  // A wiped replica stays in the ISR until its node registers with the new directory id.
  const isKnown = ({ id, node }: ClusterNode) => decided.brokers.get(id)?.directoryId === node?.directoryId;
  const votes = (id: number, directoryId: string) => {
    const { node } = cluster.member(id);
    return node?.directoryId === directoryId && node.raft.isVoter;
  };
  return (
    voters.length >= VOTERS_MIN &&
    voters.every(({ id, directoryId }) => votes(id, directoryId)) &&
    cluster.nodes.every(isUp) &&
    cluster.nodes.every(isKnown) &&
    cluster.nodes.every(({ machine }) => !machine.disk.isRotten) &&
    // Include uncommitted ISR changes, which may commit after the disk is lost.
    [...decided.sortedTopics()].every(({ partitions }) =>
      partitions.every(({ isr, replicas }) => isr.length === replicas.length),
    )
  );
}

/** Returns true if no disk has lost data that the committed metadata still counts on. */
export function hasIntactDisks({ cluster, image }: FaultContext): boolean {
  return cluster.nodes.every(
    ({ id, machine, node }) =>
      !machine.disk.isRotten &&
      (!node ||
        // A node that has lost only its log directory keeps its directory id, and reports the loss when it registers.
        (node.waitingFor === undefined &&
          image().brokers.get(id)?.directoryId === node.directoryId &&
          [...node.logs.all()].every((log) => !log.failed))),
  );
}

/** Returns true if all other voters have the whole Raft log, so this node can safely lose its tail. */
export function hasQuorumWithout({ id }: ClusterNode, { cluster }: FaultContext): boolean {
  const quorum = cluster.controller?.node?.raft.describe();
  return quorum?.voters.every((voter) => voter.id === id || voter.matchIndex >= quorum.lastIndex) ?? false;
}

const isUp = ({ machine, node }: ClusterNode): boolean =>
  machine.running && !machine.paused && node?.waitingFor === undefined;
