/** The leader's handling of responses and timeouts. */

import { maybeCommit } from './commit.ts';
import { RaftError } from './errors.ts';
import {
  adapt,
  becomeProbe,
  expireInFlight,
  newProgress,
  type Progress,
  reachedByMajority,
} from './progress.ts';
import { resign } from './roles.ts';
import { broadcast, sendAppends, sendHeartbeat } from './sending.ts';
import type { RaftState } from './state.ts';
import {
  type AppendRequest,
  type AppendResponse,
  type HelloRequest,
  keyOf,
  type ReplicaKey,
  type Request,
} from './types.ts';

/**
 * Handles an append response from a replica in the current epoch.
 * @param confirmedIndex the replica's match index when the request was sent, or undefined if the request has
 * expired
 */
export function onAppendResponse(
  s: RaftState,
  progress: Progress,
  request: AppendRequest,
  response: AppendResponse,
  confirmedIndex: number | undefined,
  nowMs: number,
): void {
  if (response.success) onMatch(s, progress, request, response.matchIndex);
  else if (confirmedIndex !== undefined && request.prevIndex <= confirmedIndex)
    onLostEntries(s, progress, response);
  else if (request.prevIndex > progress.matchIndex && progress.mode !== 'snapshot') {
    const hint = s.log.lastAtOrBefore(response.conflictIndex, response.conflictEpoch);
    becomeProbe(progress, Math.min(hint.index + 1, request.prevIndex));
  }
  if (maybeCommit(s)) broadcast(s, nowMs);
  else sendAppends(s, progress, nowMs);
}

/**
 * Handles a replica that lacks entries which it had acknowledged, because its disk ignored an fsync or was
 * restored from an older copy. Raft does not cover this case. The replica's match index is reset, so it
 * counts toward a majority only for entries that it acknowledges again.
 */
function onLostEntries(s: RaftState, progress: Progress, response: AppendResponse): void {
  const { key, matchIndex } = progress;
  s.emit({
    kind: 'lostEntries',
    replicaId: key.id,
    hadConfirmed: matchIndex,
    lastIndex: response.conflictIndex,
  });
  progress.matchIndex = 0;
  becomeProbe(progress, s.log.lastAtOrBefore(response.conflictIndex, response.conflictEpoch).index + 1);
}

function onMatch(s: RaftState, progress: Progress, request: AppendRequest, matchIndex: number): void {
  if (matchIndex > s.log.lastIndex)
    throw new RaftError('RAFT_DIVERGED', `${keyOf(progress.key)} matches ${matchIndex}, beyond the log`);
  progress.matchIndex = Math.max(progress.matchIndex, matchIndex);
  progress.nextIndex = Math.max(progress.nextIndex, progress.matchIndex + 1);
  // A successful append shows that the replica's log matches the leader's up to the request's last entry,
  // even if the replica has not fsynced it yet. The leader can therefore stop probing for the matching
  // position and start pipelining appends.
  const agreed = request.prevIndex + request.entries.length;
  if (progress.mode === 'probe' && agreed >= progress.nextIndex - 1) {
    progress.mode = 'replicate';
    progress.nextIndex = Math.max(progress.nextIndex, agreed + 1);
  }
}

/**
 * Handles the leader's timers: heartbeats, request timeouts, observer expiry, check-quorum and leadership
 * transfer.
 */
export function tickLeader(s: RaftState, nowMs: number): void {
  if (nowMs >= quorumDeadlineMs(s)) {
    resign(s, nowMs, 'Resigning: no response from a majority of the voters');
    return;
  }
  if (nowMs >= s.resignDeadlineMs) {
    resign(s, nowMs, 'Resigning: the leadership transfer timed out');
    return;
  }
  for (const [key, progress] of s.replicas) {
    if (!progress.isVoter && nowMs - progress.lastContactMs >= s.limits.observerTimeoutMs) {
      s.replicas.delete(key);
      s.note('Removed an unresponsive observer', { observerId: progress.key.id });
      continue;
    }
    const lost = expireInFlight(progress, nowMs - s.limits.requestTimeoutMs);
    if (lost && progress.mode === 'replicate') becomeProbe(progress, progress.matchIndex + 1);
    sendAppends(s, progress, nowMs);
    // Compute the heartbeat deadline exactly as `leaderDeadlineMs` does. With `nowMs - lastSentMs` instead,
    // floating-point rounding could make the timer due but not the heartbeat, and the timer would fire in a
    // loop.
    if (nowMs >= progress.lastSentMs + s.limits.heartbeatMs) sendHeartbeat(s, progress, nowMs);
  }
  maybeTransferLeadership(s, nowMs);
}

/** The time at which the next tick of a leader is due. */
export function leaderDeadlineMs(s: RaftState): number {
  let deadline = Math.min(quorumDeadlineMs(s), s.resignDeadlineMs);
  for (const progress of s.replicas.values()) {
    deadline = Math.min(deadline, progress.lastSentMs + s.limits.heartbeatMs);
  }
  return deadline;
}

/**
 * Check-quorum (Raft thesis 6.2): the time at which the leader resigns unless it hears from a majority,
 * counting itself.
 */
function quorumDeadlineMs(s: RaftState): number {
  const contacts = s.voters.map((voter) =>
    s.isSelf(voter)
      ? Number.POSITIVE_INFINITY
      : (s.replicas.get(keyOf(voter))?.lastContactMs ?? Number.NEGATIVE_INFINITY),
  );
  return reachedByMajority(contacts) + s.limits.checkQuorumMs;
}

/**
 * Handles a failed request to a replica. If it was a pipelined append, the leader rewinds to the first entry
 * that the replica has not acknowledged, and resends from there at the next heartbeat.
 *
 * The replica may have stopped, and may return with an older disk. Its acknowledgements of uncommitted entries
 * therefore count only once it repeats them.
 */
export function onRequestFailed(s: RaftState, progress: Progress, request: Request): void {
  if (progress.inFlight.delete(request)) adapt(progress, request, false);
  if (request.type !== 'append') return;
  if (progress.mode !== 'replicate' && progress.matchIndex <= s.commitIndex) return;
  progress.matchIndex = Math.min(progress.matchIndex, s.commitIndex);
  becomeProbe(progress, progress.matchIndex + 1);
}

/**
 * Starts replicating to an observer that registered with a `QuorumHello` request. Voters need no
 * registration.
 */
export function registerObserver(s: RaftState, from: ReplicaKey, request: HelloRequest, nowMs: number): void {
  const key = keyOf(from);
  if (s.isVoterKey(from)) return;
  const known = s.replicas.get(key);
  if (known) {
    // A known observer registers again only after a restart or a loss of contact. Stop waiting for responses
    // to earlier requests, and resume after the last entry that it acknowledged.
    known.inFlight.clear();
    known.lastContactMs = nowMs;
    becomeProbe(known, known.matchIndex + 1);
    sendHeartbeat(s, known, nowMs);
    return;
  }
  const observers = [...s.replicas.values()].filter((progress) => !progress.isVoter).length;
  if (observers >= s.limits.observersMax) {
    s.note('Rejected an observer: the observer limit is reached', { observerId: from.id, observers });
    return;
  }
  s.note('Registered an observer', { observerId: from.id, lastIndex: request.lastIndex });
  // Send at least the leader's last entry, even to an observer that already has it. An observer advances its
  // commit index only over entries that an append has shown to match the leader's log, so it would otherwise
  // not learn that its entries are committed.
  const progress = newProgress(from, false, Math.min(request.lastIndex + 1, s.log.lastIndex), nowMs);
  s.replicas.set(key, progress);
  sendAppends(s, progress, nowMs);
}

/**
 * Starts a leadership transfer because this node is shutting down, is no longer a voter, or has another
 * `reason`. Proposals are rejected from now on.
 */
export function startResigning(s: RaftState, nowMs: number, reason?: string): void {
  if (s.role !== 'leader' || s.resignDeadlineMs !== Number.POSITIVE_INFINITY) return;
  if (s.voters.every((voter) => s.isSelf(voter))) {
    resign(s, nowMs, 'Resigning: this node is the only voter and is shutting down');
    return;
  }
  if (reason !== undefined) s.note('Transferring leadership to a healthier node', { reason });
  else if (s.isVoter) s.note('Transferring leadership: this node is shutting down');
  else s.note('Transferring leadership: this node is no longer a voter');
  s.resignDeadlineMs = nowMs + s.limits.handoverTimeoutMs;
  s.transferRequestedMs = Number.NEGATIVE_INFINITY;
  maybeTransferLeadership(s, nowMs);
}

/**
 * During a leadership transfer, requests that a fully caught-up voter start an election. Only one voter is
 * chosen at a time, because two simultaneous candidates could split the vote.
 */
export function maybeTransferLeadership(s: RaftState, nowMs: number): void {
  if (s.role !== 'leader' || s.resignDeadlineMs === Number.POSITIVE_INFINITY) return;
  if (nowMs < s.transferRequestedMs + s.limits.heartbeatMs) return;
  let successor: Progress | undefined;
  for (const progress of s.replicas.values()) {
    if (!progress.isVoter || progress.matchIndex < s.log.lastIndex) continue;
    if (!successor || progress.lastContactMs > successor.lastContactMs) successor = progress;
  }
  if (!successor) return;
  s.transferRequestedMs = nowMs;
  s.send(successor.key, { type: 'endEpoch', epoch: s.epoch }, { afterSync: false });
}
