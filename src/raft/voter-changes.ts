import type { Progress } from './progress.ts';
import { newProgress } from './progress.ts';
import { NO_OP } from './roles.ts';
import { broadcast } from './sending.ts';
import type { RaftState } from './state.ts';
import type { ReplicaKey, VoterChange, VoterRefusal, VoterSet } from './types.ts';
import { isSame, keyOf } from './types.ts';

/**
 * Returns the voter set that a change leads to, or the reason why it is refused.
 *
 * The voters change one at a time (thesis 4.1). A change is refused while the last one is uncommitted, and
 * until an entry of this epoch is committed. Without the second rule, two leaders could each append a change
 * that the other never saw, and be elected by majorities that share no voter (Ongaro, raft-dev, July 2015).
 */
export function nextVoterSet(s: RaftState, change: VoterChange, nowMs: number): VoterSet | VoterRefusal {
  if (s.role !== 'leader') return 'notLeader';
  if (!s.noOpCommitted) return 'epochOpen';
  if (!s.mayNameVoters) return 'levelTooLow';
  if (s.resignDeadlineMs !== Number.POSITIVE_INFINITY) return 'handingOver';
  if (s.log.voterSetIndex > s.commitIndex) return 'changePending';
  const next = apply(s, change, nowMs);
  if (typeof next === 'string' || change.kind === 'update') return next;
  // If a majority of the new set did not answer, nothing could be committed any more, not even the way back.
  const live = next.voters.filter((voter) => hasAnswered(s, voter, nowMs)).length;
  return live > next.voters.length / 2 ? next : 'majoritySilent';
}

function apply(s: RaftState, change: VoterChange, nowMs: number): VoterSet | VoterRefusal {
  const { voters, vacant } = s.log.voterSet;
  const { id } = change.voter;
  const sitting = voters.find((voter) => voter.id === id);
  const stillVacant = vacant.filter((seat) => seat.id !== id);
  if (change.kind === 'add') {
    // A node has one vote, whatever its disks, because requests find a voter by the id of its node.
    if (sitting) return 'duplicateVoter';
    if (voters.length >= s.limits.votersMax) return 'tooManyVoters';
    const progress = s.replicas.get(keyOf(change.voter));
    if (!progress) return 'notObserving';
    if (!isCaughtUp(s, progress, nowMs)) return 'notCaughtUp';
    return { voters: [...voters, change.voter], vacant: stillVacant };
  }
  if (!sitting) {
    const isSeat = vacant.some((seat) => isSame(seat, change.voter));
    return change.kind === 'remove' && isSeat ? { voters, vacant: stillVacant } : 'unknownVoter';
  }
  if (!isSame(sitting, change.voter)) return 'otherDirectory';
  if (change.kind === 'update') {
    const { voter: moved } = change;
    return { voters: voters.map((voter) => (voter === sitting ? moved : voter)), vacant };
  }
  if (voters.length === 1) return 'lastVoter';
  const remaining = voters.filter((voter) => voter !== sitting);
  return {
    voters: remaining,
    vacant: isManualReplacement(s, sitting) ? [...stillVacant, sitting] : stillVacant,
  };
}

/**
 * True when an operator removes a voter only to add its node again with a new disk. The seat stays vacant in between, as in
 * an automatic replacement, so the node does not report itself as in sync while the quorum is one voter short.
 */
function isManualReplacement(s: RaftState, removed: ReplicaKey): boolean {
  if (s.limits.wipedVoterTimeoutMs !== Number.POSITIVE_INFINITY) return false;
  return [...s.replicas.values()].some(({ key }) => key.id === removed.id && !isSame(key, removed));
}

/** Carries out a change that `nextVoterSet` does not refuse. */
export function changeVoters(s: RaftState, change: VoterChange, nowMs: number): void {
  const next = nextVoterSet(s, change, nowMs);
  if (typeof next === 'string') throw new Error(`the voters cannot be changed: ${next}`);
  appendVoterSet(s, next, nowMs);
  s.note('Changing the voters', { change: change.kind, voter: keyOf(change.voter), index: s.log.lastIndex });
}

/**
 * Appends a voter set. It counts from now on and not from its commit, because an entry that the old majority
 * alone committed could be lost by the new one.
 */
function appendVoterSet(s: RaftState, voterSet: VoterSet, nowMs: number): void {
  s.log.append([{ index: s.log.lastIndex + 1, epoch: s.epoch, payload: NO_OP, voterSet }]);
  for (const voter of voterSet.voters) {
    if (!s.isSelf(voter) && !s.replicas.has(keyOf(voter)))
      s.replicas.set(keyOf(voter), newProgress(voter, true, s.log.lastIndex, nowMs));
  }
  for (const [key, progress] of s.replicas) {
    // A removed voter goes on as an observer and so hears of its removal. One that is gone is dropped.
    if (progress.isVoter && !s.isVoterKey(progress.key) && !isLive(s, progress.key, nowMs))
      s.replicas.delete(key);
    progress.isVoter = s.isVoterKey(progress.key);
  }
  broadcast(s, nowMs);
}

/** True once the removal of this leader is committed: it only stands in the way then (thesis 4.2.2). */
export function isRemovedForGood(s: RaftState): boolean {
  return s.role === 'leader' && s.noOpCommitted && s.log.voterSetIndex <= s.commitIndex && !s.isVoter;
}

/**
 * Gives the seat of a wiped voter to the same node with its new disk. With an empty disk the node is another
 * replica: it only observes, and the quorum lacks its vote. Once the node holds the log, and the old replica
 * has been silent for long enough, the old one is removed, which makes a majority no harder to reach. Then
 * the new one is added. The seat is marked as vacant in between, so that the next leader can go on where this
 * one failed. If the old disk returns, nobody counts its vote.
 */
export function maybeReplaceWiped(s: RaftState, nowMs: number): void {
  if (s.role !== 'leader' || s.limits.wipedVoterTimeoutMs === Number.POSITIVE_INFINITY) return;
  // This looks once per heartbeat interval. It does not wait for a tick, because a busy leader has none.
  if (nowMs < s.wipedSoughtMs + s.limits.heartbeatMs) return;
  s.wipedSoughtMs = nowMs;
  for (const progress of s.replicas.values()) {
    const change = progress.isVoter ? undefined : stepOfReplacing(s, progress.key, nowMs);
    if (!change || !isCaughtUp(s, progress, nowMs)) continue;
    const next = nextVoterSet(s, change, nowMs);
    if (typeof next === 'string') continue;
    const { voters, vacant } = s.log.voterSet;
    const left = voters.filter((voter) => voter.id === progress.key.id);
    appendVoterSet(s, change.kind === 'remove' ? { ...next, vacant: [...vacant, ...left] } : next, nowMs);
    s.note(
      change.kind === 'remove'
        ? 'Removing a voter whose node came back with another disk'
        : 'Adding a voter in place of one whose disk was wiped',
      { voter: keyOf(change.voter), newDirectoryId: progress.key.directoryId, index: s.log.lastIndex },
    );
    return;
  }
}

function stepOfReplacing(s: RaftState, wiped: ReplicaKey, nowMs: number): VoterChange | undefined {
  const { voters, vacant } = s.log.voterSet;
  const seat = vacant.find(({ id }) => id === wiped.id);
  if (seat) return { kind: 'add', voter: { ...wiped, endpoint: seat.endpoint } };
  const old = voters.find(({ id }) => id === wiped.id);
  if (!old || s.isSelf(old)) return undefined;
  // It is not enough that another disk claims the id: two nodes may have been given the same one by mistake.
  // The old replica must have been silent as well.
  const heardMs = s.replicas.get(keyOf(old))?.lastContactMs ?? nowMs;
  return nowMs - heardMs >= s.limits.wipedVoterTimeoutMs ? { kind: 'remove', voter: old } : undefined;
}

function isCaughtUp(s: RaftState, progress: Progress, nowMs: number): boolean {
  return (
    progress.matchIndex > 0 &&
    isLive(s, progress.key, nowMs) &&
    progress.matchIndex + s.limits.voterLagEntriesMax >= s.log.lastIndex
  );
}

/**
 * True when the voter is alive and has confirmed entries to this leader. Being alive is not enough: a new
 * leader takes every voter for alive at first, even one that is gone for good.
 */
function hasAnswered(s: RaftState, voter: ReplicaKey, nowMs: number): boolean {
  const matchIndex = s.isSelf(voter) ? s.log.syncedIndex : (s.replicas.get(keyOf(voter))?.matchIndex ?? 0);
  return matchIndex > 0 && isLive(s, voter, nowMs);
}

/**
 * True when the replica was heard lately, and no other disk of its node was heard since. A node has one disk
 * at a time. Once it is back with another one, the replica is gone, however little time has passed.
 */
function isLive(s: RaftState, replica: ReplicaKey, nowMs: number): boolean {
  if (s.isSelf(replica)) return true;
  const heardMs = s.replicas.get(keyOf(replica))?.lastContactMs ?? Number.NEGATIVE_INFINITY;
  if (nowMs - heardMs >= s.limits.checkQuorumMs) return false;
  for (const { key, lastContactMs } of s.replicas.values())
    if (key.id === replica.id && lastContactMs > heardMs) return false;
  return true;
}
