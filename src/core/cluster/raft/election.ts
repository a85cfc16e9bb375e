import { lacksCommitted } from './epoch-history.ts';
import { adoptEpoch, armElectionTimer, armRetryTimer, becomeLeader } from './roles.ts';
import type { Ballot, RaftState } from './state.ts';
import {
  type EndEpochRequest,
  keyOf,
  type ReplicaKey,
  type VoteRequest,
  type VoteResponse,
} from './types.ts';

const HINTED_ATTEMPTS_MAX = 10;

/** How many election timeouts a node defers its election to a voter that has not responded to its pre-vote. */
const SILENT_VOTER_TIMEOUTS = 1;
/** The same for a voter that has rejected it. That voter's own election timer takes up to two timeouts. */
const REJECTING_VOTER_TIMEOUTS = 3;
/** A deferral starts again after this many election timeouts without a majority. Pre-votes are at most two apart. */
const DEFERRAL_EXPIRY_TIMEOUTS = 4;

/**
 * Schedules the first pre-vote after startup. Only a short delay is needed, because a pre-vote cannot disrupt
 * an existing leader. There is no delay if this node is the only voter, or if it has just created the
 * cluster, in which case its vote requests notify the other voters that the cluster exists.
 */
export function awaitFirstElection(s: RaftState, isCreator: boolean, nowMs: number): void {
  if (isCreator) s.hintedAttempts = HINTED_ATTEMPTS_MAX;
  armRetryTimer(s, nowMs);
  if (s.isVoter && (isCreator || s.quorumSize === 1)) s.electionDeadlineMs = nowMs;
}

/**
 * Starts a pre-vote, which checks whether an election could be won without raising the epoch (Raft thesis
 * 9.6).
 */
export function startPreVote(s: RaftState, nowMs: number): void {
  s.note('No contact with a leader; starting a pre-vote', {
    lastIndex: s.log.lastIndex,
    lostLeaderId: s.leaderId,
  });
  s.role = 'prospective';
  s.leaderId = undefined;
  s.leaderContactMs = Number.NEGATIVE_INFINITY;
  armRetryTimer(s, nowMs);
  s.votes = new Map([[keyOf(s.self), s.trust === 'confirmed' ? 'granted' : 'unconfirmed']]);
  requestVotes(s, { preVote: true, transfer: false });
  countVotes(s, nowMs);
}

/** Starts an election in the next epoch. */
function campaign(s: RaftState, nowMs: number, transfer: boolean): void {
  s.setHardState(s.epoch + 1, s.self);
  s.note('Starting an election', { lastIndex: s.log.lastIndex, transfer });
  s.role = 'candidate';
  s.leaderId = undefined;
  s.leaderContactMs = Number.NEGATIVE_INFINITY;
  s.hintedAttempts = 0;
  armRetryTimer(s, nowMs);
  // This node's vote for itself counts once it is on disk, see `onHardStateSynced`.
  s.votes = new Map();
  requestVotes(s, { preVote: false, transfer });
}

function requestVotes(s: RaftState, how: { preVote: boolean; transfer: boolean }): void {
  for (const voter of s.voters) {
    if (s.isSelf(voter)) continue;
    const request: VoteRequest = {
      type: 'vote',
      ...how,
      epoch: s.epoch,
      lastIndex: s.log.lastIndex,
      lastEpoch: s.log.lastEpoch,
      epochs: s.log.voterSet.epochs,
    };
    s.send(voter, request, { afterSync: !how.preVote });
  }
}

/** Called when the hard state is durable. Only then may a candidate count its own vote. */
export function onHardStateSynced(s: RaftState, nowMs: number): void {
  if (s.role !== 'candidate' || s.syncedEpoch < s.epoch) return;
  s.votes.set(keyOf(s.self), 'granted');
  countVotes(s, nowMs);
}

function countVotes(s: RaftState, nowMs: number): void {
  const ballots = s.voters.map((voter) => s.votes.get(keyOf(voter)));
  const granted = ballots.filter((ballot) => ballot === 'granted' || ballot === 'unconfirmed').length;
  if (granted < s.quorumSize) return;
  if (s.role === 'candidate') {
    becomeLeader(s, nowMs);
    return;
  }
  const untilMs = deferredUntilMs(s, ballots, nowMs);
  if (nowMs >= untilMs) campaign(s, nowMs, false);
  else s.electionDeadlineMs = Math.min(s.electionDeadlineMs, untilMs);
}

/**
 * Returns the time until which a node that has won its pre-vote postpones the election.
 *
 * A majority has every committed entry only if none of its disks has lost one. If the majority depends on an
 * unconfirmed log, another voter may have the only copy of such an entry. That voter rejects the pre-vote and
 * wins its own, so this node waits while a voter rejects or is silent. The wait is bounded, because a partial
 * partition can keep the other voter from ever winning.
 */
function deferredUntilMs(s: RaftState, ballots: readonly (Ballot | undefined)[], nowMs: number): number {
  if (ballots.filter((ballot) => ballot === 'granted').length >= s.quorumSize) return nowMs;
  const isRejected = ballots.includes('rejected');
  if (!isRejected && !ballots.includes(undefined)) return nowMs;
  const { electionTimeoutMs } = s.limits;
  if (!s.deferral || nowMs > s.deferral.lastMs + DEFERRAL_EXPIRY_TIMEOUTS * electionTimeoutMs)
    s.deferral = { sinceMs: nowMs, lastMs: nowMs, wasRejected: false };
  const { deferral } = s;
  if (isRejected && !deferral.wasRejected)
    s.note('Deferring the election to a voter that has a longer log or knows a leader');
  deferral.lastMs = nowMs;
  deferral.wasRejected ||= isRejected;
  return (
    deferral.sinceMs +
    (deferral.wasRejected ? REJECTING_VOTER_TIMEOUTS : SILENT_VOTER_TIMEOUTS) * electionTimeoutMs
  );
}

/** Handles a vote request that did not reach the voter's process. A pre-vote does not wait for that voter. */
export function onVoterDown(s: RaftState, voter: ReplicaKey, request: VoteRequest, nowMs: number): void {
  if (s.role !== 'prospective' || !request.preVote || s.votes.has(keyOf(voter))) return;
  s.votes.set(keyOf(voter), 'down');
  countVotes(s, nowMs);
}

export function onVoteResponse(
  s: RaftState,
  from: ReplicaKey,
  request: VoteRequest,
  response: VoteResponse,
  nowMs: number,
): void {
  if (response.epoch > s.epoch) {
    adoptEpoch(s, response.epoch, nowMs);
    return;
  }
  const expected = request.preVote ? 'prospective' : 'candidate';
  if (s.role !== expected || request.epoch !== s.epoch || !s.isVoterKey(from)) return;
  const grant = response.isUnconfirmed ? 'unconfirmed' : 'granted';
  s.votes.set(keyOf(from), response.granted ? grant : 'rejected');
  countVotes(s, nowMs);
}

/** Handles a vote or pre-vote request. */
export function onVoteRequest(
  s: RaftState,
  from: ReplicaKey,
  request: VoteRequest,
  token: number,
  nowMs: number,
): void {
  if (request.preVote) {
    onPreVoteRequest(s, from, request, token, nowMs);
    return;
  }
  // Consider the request even if the local voter set omits this node or the candidate. Either node's log may
  // lack the newest voter set, and the election may need this vote (Raft thesis 4.2.2, KIP-853). This is safe
  // because the candidate counts only votes from its own voter set, matched by directory id.
  //
  // While a leader is alive, however, reject such a request unless it is a leadership transfer. It may come
  // from a removed voter, whose higher epoch would depose the leader (Raft thesis 4.2.3).
  const involvesNonVoter = !s.isVoter || !s.isVoterKey(from);
  const eligible = !involvesNonVoter || request.transfer || !hasLiveLeader(s, from, nowMs);
  if (eligible) adoptEpoch(s, request.epoch, nowMs);
  const granted = eligible && mayVoteFor(s, request);
  if (granted) {
    s.setHardState(s.epoch, from);
    s.role = s.isVoter ? 'unattached' : 'observer';
    s.note('Voted', { candidateId: from.id });
    armElectionTimer(s, nowMs);
  }
  // Raft figure 2: persist the vote before responding, or a node could vote twice after a crash.
  s.reply(token, { type: 'vote', epoch: s.epoch, granted }, { afterSync: true });
}

function mayVoteFor(s: RaftState, request: VoteRequest): boolean {
  if (request.epoch !== s.epoch || s.leaderId !== undefined) return false;
  // Unlike in Raft, the vote is not repeated for the same candidate. A candidate asks once per epoch, so a second
  // request comes from a copy of its disk, which would become a second leader.
  if (s.votedFor !== undefined) return false;
  return maySupport(s, request) && s.log.isUpToDate(request.lastIndex, request.lastEpoch);
}

/** False if this node has lost its log, or if the candidate's log has branched off before a committed entry. */
function maySupport(s: RaftState, request: VoteRequest): boolean {
  return s.trust !== 'lost' && !lacksCommitted(s, request.epochs ?? []);
}

/**
 * Handles a pre-vote request without changing the epoch or the vote. The pre-vote is granted if there is no live leader
 * and the sender's log is up to date.
 */
function onPreVoteRequest(
  s: RaftState,
  from: ReplicaKey,
  request: VoteRequest,
  token: number,
  nowMs: number,
): void {
  const granted =
    request.epoch >= s.epoch &&
    maySupport(s, request) &&
    !hasLiveLeader(s, from, nowMs) &&
    s.log.isUpToDate(request.lastIndex, request.lastEpoch);
  // The sender may now defer to this node, which should not keep it waiting for the end of a long backoff.
  if (!granted && s.role === 'prospective' && !s.log.isUpToDate(request.lastIndex, request.lastEpoch))
    s.electionDeadlineMs = Math.min(s.electionDeadlineMs, nowMs + s.limits.electionRetryMs);
  const isUnconfirmed = s.trust !== 'confirmed';
  s.reply(token, { type: 'vote', epoch: s.epoch, granted, isUnconfirmed }, { afterSync: false });
}

/** True if this node knows a live leader that is not resigning and is not the sender of the request. */
function hasLiveLeader(s: RaftState, sender: ReplicaKey, nowMs: number): boolean {
  if (s.role === 'leader') return s.resignDeadlineMs === Number.POSITIVE_INFINITY;
  if (s.leaderId === undefined || s.leaderId === sender.id) return false;
  return nowMs - s.leaderContactMs < s.limits.electionTimeoutMs;
}

/**
 * Handles a resigning leader's request that this voter take over. The voter starts an election without a
 * pre-vote, which the other followers might reject because they have recently heard from the leader.
 */
export function onEndEpoch(
  s: RaftState,
  from: ReplicaKey,
  request: EndEpochRequest,
  token: number,
  nowMs: number,
): void {
  const epoch = s.epoch;
  // The leader chose this node by its match index, which may date from before a restart with an older disk.
  const isEligible = s.isVoter && s.trust === 'confirmed';
  if (isEligible && request.epoch === s.epoch && s.role === 'follower' && s.leaderId === from.id) {
    campaign(s, nowMs, true);
  }
  s.reply(token, { type: 'endEpoch', epoch }, { afterSync: false });
}

/** Handles a hint that a node's process is down. If that node was the leader, an election starts early. */
export function onUnreachable(s: RaftState, id: number, nowMs: number): void {
  if (s.role === 'leader' || s.leaderId !== id) return;
  s.note('The leader appears to be down', { leaderId: id });
  s.leaderId = undefined;
  s.leaderContactMs = Number.NEGATIVE_INFINITY;
  s.hintedAttempts = HINTED_ATTEMPTS_MAX;
  if (s.isVoter) s.role = 'unattached';
  armRetryTimer(s, nowMs);
}
