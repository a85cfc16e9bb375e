/** The transitions of a node between its roles (Raft figure 4), and the timers that belong to them. */

import { keepsEpochHistory, withOwnEpoch } from './epoch-history.ts';
import { RaftError } from './errors.ts';
import { newProgress } from './progress.ts';
import { broadcast } from './sending.ts';
import type { RaftState } from './state.ts';
import { keyOf } from './types.ts';

export const NO_OP = new Uint8Array(0);

/**
 * The range of the random delay before a pre-vote when the leader is known to be unreachable. This short
 * delay replaces the election timeout, to speed up failover.
 */
const HINT_JITTER_MS_MIN = 10;
const HINT_JITTER_MS_MAX = 100;

/** Restarts the election timer. The timeout is randomized only for a node that may become a candidate. */
export function armElectionTimer(s: RaftState, nowMs: number): void {
  const { electionTimeoutMs, electionTimeoutMsMax } = s.limits;
  s.electionDeadlineMs =
    nowMs + s.between(electionTimeoutMs, s.mayCampaign ? electionTimeoutMsMax : electionTimeoutMs);
}

/**
 * Starts the timer with which a former leader waits for its successor. A voter waits for a full election
 * timeout. A non-voter uses the shorter retry delay, because it receives nothing until it has found the new
 * leader and registered as an observer.
 */
function awaitSuccessor(s: RaftState, nowMs: number): void {
  if (s.isVoter) armElectionTimer(s, nowMs);
  else armRetryTimer(s, nowMs);
}

/**
 * Sets the timer for the next pre-vote, election or leader discovery request. Candidates back off
 * exponentially. Observers do not, because their requests are harmless and they should find a new controller
 * quickly.
 */
export function armRetryTimer(s: RaftState, nowMs: number): void {
  if (s.hintedAttempts > 0) {
    s.hintedAttempts--;
    s.electionDeadlineMs = nowMs + s.between(HINT_JITTER_MS_MIN, HINT_JITTER_MS_MAX);
    return;
  }
  const baseMs = Math.min(
    s.limits.electionTimeoutMs,
    s.limits.electionRetryMs * 2 ** (s.mayCampaign ? Math.min(s.electionAttempts, 20) : 0),
  );
  s.electionAttempts++;
  s.electionDeadlineMs = nowMs + s.between(baseMs, 2 * baseMs);
}

/**
 * Moves to a higher epoch seen in another node's message. This node forgets its vote and its leader, and
 * steps down if it was the leader (Raft 5.1).
 */
export function adoptEpoch(s: RaftState, epoch: number, nowMs: number): void {
  if (epoch <= s.epoch) return;
  if (s.role === 'leader') {
    s.note('Stepping down: a higher epoch was seen', { higherEpoch: epoch });
    stopLeading(s);
    awaitSuccessor(s, nowMs);
  }
  s.setHardState(epoch, undefined);
  s.role = s.isVoter ? 'unattached' : 'observer';
  s.leaderId = undefined;
  s.leaderContactMs = Number.NEGATIVE_INFINITY;
}

/** Becomes a follower of the leader that has just sent a request. */
export function followLeader(s: RaftState, leaderId: number, nowMs: number): void {
  acceptLeader(s, leaderId);
  s.leaderContactMs = nowMs;
  s.lastLeader = { id: leaderId, contactMs: nowMs };
  s.electionAttempts = 0;
  s.hintedAttempts = 0;
  s.deferral = undefined;
  armElectionTimer(s, nowMs);
}

/**
 * Follows a leader that another node reported. That leader may already be down, so this node keeps sending
 * leader discovery requests (`QuorumHello`) until the leader contacts it.
 */
export function followReportedLeader(s: RaftState, leaderId: number, nowMs: number): void {
  acceptLeader(s, leaderId);
  armRetryTimer(s, nowMs);
}

function acceptLeader(s: RaftState, leaderId: number): void {
  if (s.role === 'leader' || (s.leaderId !== undefined && s.leaderId !== leaderId)) {
    throw new RaftError(
      'RAFT_DIVERGED',
      `two leaders in epoch ${s.epoch}: ${leaderId} and ${s.leaderId ?? s.self.id}`,
    );
  }
  if (s.leaderId !== leaderId) {
    s.leaderId = leaderId;
    s.note('Following the leader of this epoch', { leaderId });
  }
  s.role = s.isVoter ? 'follower' : 'observer';
}

/** Becomes leader and appends a no-op, so that entries of older epochs can be committed (Raft 8). */
export function becomeLeader(s: RaftState, nowMs: number): void {
  s.role = 'leader';
  s.leaderId = s.self.id;
  s.electionAttempts = 0;
  s.deferral = undefined;
  s.electionDeadlineMs = Number.POSITIVE_INFINITY;
  s.resignDeadlineMs = Number.POSITIVE_INFINITY;
  s.noOpCommitted = false;
  s.round = 0;
  s.replicas = new Map();
  for (const voter of s.voters) {
    if (s.isSelf(voter)) continue;
    s.replicas.set(keyOf(voter), newProgress(voter, true, s.log.lastIndex + 1, nowMs));
  }
  s.epochStartIndex = s.log.lastIndex + 1;
  // Include the voter set in the no-op entry that starts the epoch. A newly joined node starts with a voter
  // set that a peer reported, which may be outdated, and replicating this entry gives it the authoritative
  // one.
  const repeated = s.supportsVoterSets ? s.log.voterSet : undefined;
  const voterSet = keepsEpochHistory(s) ? withOwnEpoch(s) : repeated;
  s.log.append([{ index: s.epochStartIndex, epoch: s.epoch, payload: NO_OP, voterSet }]);
  s.note('Elected leader of the metadata quorum', { epochStartIndex: s.epochStartIndex });
  broadcast(s, nowMs);
}

/** Clears the leader-only state. */
function stopLeading(s: RaftState): void {
  rejectReads(s);
  s.noOpCommitted = false;
  s.needsFlush = false;
  s.replicas = new Map();
  s.resignDeadlineMs = Number.POSITIVE_INFINITY;
}

/** Resigns. The quorum has no leader until one is elected in a higher epoch. */
export function resign(s: RaftState, nowMs: number, message: string): void {
  s.note(message);
  stopLeading(s);
  s.role = s.isVoter ? 'resigned' : 'observer';
  s.leaderId = undefined;
  s.leaderContactMs = Number.NEGATIVE_INFINITY;
  awaitSuccessor(s, nowMs);
}

/** Fails all pending reads because this node is no longer the leader. */
function rejectReads(s: RaftState): void {
  for (const { token } of s.pendingReads) s.emit({ kind: 'confirmed', token, isLeader: false });
  s.pendingReads = [];
}
