import type { Metric, Sample } from '../../platform/ports.ts';
import type { QuorumDescription } from './describe.ts';
import type { Role } from './types.ts';

export const RAFT_METRICS = {
  epoch: {
    name: 'odradek_raft_epoch',
    type: 'gauge',
    help: 'Epoch of the metadata quorum',
    worry: 'it keeps increasing: the quorum has no stable leader',
  },
  leader: {
    name: 'odradek_raft_is_leader',
    type: 'gauge',
    help: '1 on the node that leads the metadata quorum',
  },
  voter: {
    name: 'odradek_raft_is_voter',
    type: 'gauge',
    help: '1 if this node is a voter; 0 if it is an observer',
  },
  awaitsVote: {
    name: 'odradek_raft_awaits_vote',
    type: 'gauge',
    help: '1 on a former voter that restarted with an empty disk, until it is a voter again',
    worry: 'it stays 1: the quorum tolerates one failure fewer',
  },
  lastIndex: {
    name: 'odradek_raft_last_index',
    type: 'gauge',
    help: 'Index of the last metadata log entry on this node',
  },
  commitIndex: {
    name: 'odradek_raft_commit_index',
    type: 'gauge',
    help: 'Index of the last entry that this node knows to be committed',
    worry: 'it lags behind that of the other nodes',
  },
  commitLag: {
    name: 'odradek_raft_commit_lag_entries',
    type: 'gauge',
    help: 'Metadata log entries on this node that are not known to be committed',
    worry: 'it keeps growing on the leader: a majority of the voters is not acknowledging entries',
  },
  applyLag: {
    name: 'odradek_raft_apply_lag_entries',
    type: 'gauge',
    help: 'Committed entries that are not yet applied to the metadata image',
    worry: 'it is not near 0',
  },
  followerLag: {
    name: 'odradek_raft_follower_lag_entries',
    type: 'gauge',
    labels: ['node'],
    help: 'Entries that each voter and observer has not yet written to disk, reported by the leader',
    worry: 'it keeps growing for a voter: one more failure may stop the quorum',
  },
  elections: {
    name: 'odradek_raft_elections_total',
    type: 'counter',
    help: 'Elections in which this node was a candidate',
    worry: 'it grows although no node is stopping or starting',
  },
  electionsWon: {
    name: 'odradek_raft_elections_won_total',
    type: 'counter',
    help: 'Elections that this node won',
  },
  lostEntries: {
    name: 'odradek_raft_lost_entries_detected_total',
    type: 'counter',
    help: 'Times that a node lacked metadata log entries that it had acknowledged to this leader',
    worry:
      'it is above 0: the disk of the node named in the log was restored from an older copy, or ignores fsync',
  },
  rejectedPeers: {
    name: 'odradek_raft_rejected_requests_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Quorum requests rejected because the peer is in another cluster, is too old, or is a second process of a node',
    worry: 'it keeps growing: the log names the peer',
  },
  snapshots: {
    name: 'odradek_raft_snapshots_total',
    type: 'counter',
    help: 'Metadata snapshots written by this node',
  },
} satisfies Record<string, Metric>;

/** The part of `RaftNode` that the metrics read. */
interface Sampled {
  readonly epoch: number;
  readonly role: Role;
  readonly isVoter: boolean;
  readonly awaitsVote: boolean;
  readonly appliedIndex: number;
  describe(): QuorumDescription | undefined;
}

export function sampleQuorum(node: Sampled, selfId: number, sample: Sample): void {
  const quorum = node.describe();
  const m = RAFT_METRICS;
  sample(m.epoch, node.epoch);
  sample(m.leader, node.role === 'leader' ? 1 : 0);
  sample(m.voter, node.isVoter ? 1 : 0);
  sample(m.awaitsVote, node.awaitsVote ? 1 : 0);
  if (!quorum) return;
  const { lastIndex, commitIndex, voters, observers } = quorum;
  sample(m.lastIndex, lastIndex);
  sample(m.commitIndex, commitIndex);
  sample(m.commitLag, lastIndex - commitIndex);
  sample(m.applyLag, commitIndex - node.appliedIndex);
  if (node.role !== 'leader') return;
  for (const { id, matchIndex } of [...voters, ...observers]) {
    if (id !== selfId) sample(m.followerLag, lastIndex - Math.max(0, matchIndex), String(id));
  }
}
