import { counter, gauge } from '../../platform/metrics/declare.ts';
import type { Sample } from '../../platform/ports.ts';
import type { QuorumDescription } from './describe.ts';
import type { Role } from './types.ts';

export const RAFT_METRICS = {
  epoch: gauge('odradek_raft_epoch', {
    help: 'Epoch of the metadata quorum',
    worry: 'it keeps increasing: the quorum has no stable leader',
  }),
  leader: gauge('odradek_raft_is_leader', {
    help: '1 on the node that leads the metadata quorum',
  }),
  voter: gauge('odradek_raft_is_voter', {
    help: '1 if this node is a voter; 0 if it is an observer',
  }),
  awaitsVote: gauge('odradek_raft_awaits_vote', {
    help: '1 on a former voter that restarted with an empty disk, until it is a voter again',
    worry: 'it stays 1: the quorum tolerates one failure fewer',
  }),
  lastIndex: gauge('odradek_raft_last_index', {
    help: 'Index of the last metadata log entry on this node',
  }),
  commitIndex: gauge('odradek_raft_commit_index', {
    help: 'Index of the last entry that this node knows to be committed',
    worry: 'it lags behind that of the other nodes',
  }),
  commitLag: gauge('odradek_raft_commit_lag_entries', {
    help: 'Metadata log entries on this node that are not known to be committed',
    worry: 'it keeps growing on the leader: a majority of the voters is not acknowledging entries',
  }),
  applyLag: gauge('odradek_raft_apply_lag_entries', {
    help: 'Committed entries that are not yet applied to the metadata image',
    worry: 'it is not near 0',
  }),
  followerLag: gauge('odradek_raft_follower_lag_entries', {
    labels: ['node'],
    help: 'Entries that each voter and observer has not yet written to disk, reported by the leader',
    worry: 'it keeps growing for a voter: one more failure may stop the quorum',
  }),
  elections: counter('odradek_raft_elections_total', {
    help: 'Elections in which this node was a candidate',
    worry: 'it grows although no node is stopping or starting',
  }),
  electionsWon: counter('odradek_raft_elections_won_total', {
    help: 'Elections that this node won',
  }),
  lostEntries: counter('odradek_raft_lost_entries_detected_total', {
    help: 'Times that a node lacked metadata log entries that it had acknowledged to this leader',
    worry:
      'it is above 0: the disk of the node named in the log was restored from an older copy, or ignores fsync',
  }),
  rejectedPeers: counter('odradek_raft_rejected_requests_total', {
    labels: ['reason'],
    help: 'Quorum requests rejected because the peer is in another cluster, is too old, or is a second process of a node',
    worry: 'it keeps growing: the log names the peer',
  }),
  snapshots: counter('odradek_raft_snapshots_total', {
    help: 'Metadata snapshots written by this node',
  }),
} as const;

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
