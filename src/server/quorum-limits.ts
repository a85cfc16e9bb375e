import { DEFAULT_RAFT_NODE_LIMITS, type RaftNodeLimits } from '../raft/raft-node.ts';
import type { NodeConfig } from './config.ts';

/** The limits of the quorum that follow from a node's config. */
export function quorumLimits({ limits, replaceWipedVoters }: NodeConfig): Partial<RaftNodeLimits> {
  // Peers close the connection on an oversized request, which would then be retried forever. A quarter of the
  // limit is reserved for encoding overhead.
  const bytesMax = Math.floor(0.75 * limits.requestBytesMax);
  const { appendBytesMax, snapshotChunkBytes, proposalBytesMax, observerTimeoutMs } =
    DEFAULT_RAFT_NODE_LIMITS;
  return {
    electionTimeoutMs: limits.electionTimeoutMs,
    electionTimeoutMsMax: limits.electionTimeoutMs * 2,
    checkQuorumMs: limits.electionTimeoutMs,
    heartbeatMs: limits.raftHeartbeatMs,
    // Observers only respond to the leader's requests, so their timeout scales with the election timeout.
    observerTimeoutMs: Math.max(observerTimeoutMs, 3 * limits.electionTimeoutMs),
    snapshotEntries: limits.raftSnapshotEntries,
    wipedVoterTimeoutMs: replaceWipedVoters ? limits.wipedVoterTimeoutMs : Number.POSITIVE_INFINITY,
    appendBytesMax: Math.min(appendBytesMax, bytesMax),
    snapshotChunkBytes: Math.min(snapshotChunkBytes, bytesMax),
    proposalBytesMax: Math.min(proposalBytesMax, bytesMax),
  };
}
