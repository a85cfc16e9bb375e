import { assert } from '../../platform/assert.ts';
import { keepsEpochHistory, withOwnEpoch } from './epoch-history.ts';
import { newProgress, type Progress } from './progress.ts';
import { NO_OP } from './roles.ts';
import { broadcast } from './sending.ts';
import type { RaftState } from './state.ts';
import {
  isSame,
  keyOf,
  type ReplicaKey,
  type VoterChange,
  type VoterRejection,
  type VoterSet,
} from './types.ts';

/**
 * Returns the voter set that results from a change, or the reason for rejecting the change.
 *
 * Voters change one at a time (Raft thesis 4.1). A change is rejected until both the previous change and an
 * entry of this epoch are committed. Without the second rule, two leaders could each append a change that the
 * other never saw, and be elected by disjoint majorities (Ongaro, raft-dev, July 2015).
 */
export function nextVoterSet(s: RaftState, change: VoterChange, nowMs: number): VoterSet | VoterRejection {
  if (s.role !== 'leader') return 'notLeader';
  if (!s.noOpCommitted) return 'epochOpen';
  if (!s.supportsVoterSets) return 'levelTooLow';
  if (s.resignDeadlineMs !== Number.POSITIVE_INFINITY) return 'handingOver';
  if (s.log.voterSetIndex > s.commitIndex) return 'changePending';
  const next = apply(s, change, nowMs);
  if (typeof next === 'string' || change.kind === 'update') return next;
  // Without a responsive majority in the new set, nothing could be committed, not even a reversal of this
  // change.
  const live = next.voters.filter((voter) => hasResponded(s, voter, nowMs)).length;
  return live > next.voters.length / 2 ? next : 'majoritySilent';
}

function apply(s: RaftState, change: VoterChange, nowMs: number): VoterSet | VoterRejection {
  const { voters, vacant } = s.log.voterSet;
  const { id } = change.voter;
  const existing = voters.find((voter) => voter.id === id);
  const stillVacant = vacant.filter((slot) => slot.id !== id);
  if (change.kind === 'add') {
    // A node id may appear only once in the voter set, because requests are routed by node id.
    if (existing) return 'duplicateVoter';
    if (voters.length >= s.limits.votersMax) return 'tooManyVoters';
    const progress = s.replicas.get(keyOf(change.voter));
    if (!progress) return 'notObserving';
    if (!isCaughtUp(s, progress, nowMs)) return 'notCaughtUp';
    return { voters: [...voters, change.voter], vacant: stillVacant };
  }
  if (!existing) {
    const isSlot = vacant.some((slot) => isSame(slot, change.voter));
    return change.kind === 'remove' && isSlot ? { voters, vacant: stillVacant } : 'unknownVoter';
  }
  if (!isSame(existing, change.voter)) return 'otherDirectory';
  if (change.kind === 'update') {
    const { voter: moved } = change;
    return { voters: voters.map((voter) => (voter === existing ? moved : voter)), vacant };
  }
  if (voters.length === 1) return 'lastVoter';
  const remaining = voters.filter((voter) => voter !== existing);
  return {
    voters: remaining,
    vacant: isManualReplacement(s, existing) ? [...stillVacant, existing] : stillVacant,
  };
}

/**
 * True if an operator is removing a voter whose node has rejoined with a new directory id, as after a disk
 * replacement. The caller then reserves a voter slot for that node. The reservation stops the node from
 * reporting itself as in sync until it is a voter again, since the quorum is one voter short until then.
 */
function isManualReplacement(s: RaftState, removed: ReplicaKey): boolean {
  if (s.limits.wipedVoterTimeoutMs !== Number.POSITIVE_INFINITY) return false;
  return [...s.replicas.values()].some(({ key }) => key.id === removed.id && !isSame(key, removed));
}

/** Applies a voter change that `nextVoterSet` has accepted. */
export function changeVoters(s: RaftState, change: VoterChange, nowMs: number): void {
  const next = nextVoterSet(s, change, nowMs);
  assert(typeof next !== 'string', 'a voter change is checked before it is applied', { next });
  appendVoterSet(s, next, nowMs);
  s.note('Changing the voters', { change: change.kind, voter: keyOf(change.voter), index: s.log.lastIndex });
}

/**
 * Appends a new voter set, which takes effect without waiting to be committed. If the leader kept counting
 * the old voters, it could commit entries that a majority of the new voters lacks, and a later election could
 * lose them.
 */
function appendVoterSet(s: RaftState, voterSet: VoterSet, nowMs: number): void {
  const { epochs } = s.log.voterSet;
  s.log.append([
    {
      index: s.log.lastIndex + 1,
      epoch: s.epoch,
      payload: NO_OP,
      voterSet: { ...voterSet, ...(epochs && { epochs }) },
    },
  ]);
  for (const voter of voterSet.voters) {
    if (!s.isSelf(voter) && !s.replicas.has(keyOf(voter)))
      s.replicas.set(keyOf(voter), newProgress(voter, true, s.log.lastIndex, nowMs));
  }
  for (const [key, progress] of s.replicas) {
    // Keep replicating to a removed voter as an observer, so that it receives the entry that removes it. If
    // it is unresponsive, stop tracking it instead.
    if (progress.isVoter && !s.isVoterKey(progress.key) && !isLive(s, progress.key, nowMs))
      s.replicas.delete(key);
    progress.isVoter = s.isVoterKey(progress.key);
  }
  broadcast(s, nowMs);
}

/**
 * Starts the epoch history in the middle of an epoch. A leader learns the feature level only when it applies its
 * log, which is after it has written the epoch's first entry.
 */
export function maybeStartEpochHistory(s: RaftState, nowMs: number): void {
  if (!s.noOpCommitted || s.log.voterSet.epochs || !keepsEpochHistory(s)) return;
  s.log.append([{ index: s.log.lastIndex + 1, epoch: s.epoch, payload: NO_OP, voterSet: withOwnEpoch(s) }]);
  broadcast(s, nowMs);
}

/**
 * True once this leader's removal from the voter set is committed. It must then step down (Raft thesis
 * 4.2.2).
 */
export function isRemovalCommitted(s: RaftState): boolean {
  return s.role === 'leader' && s.noOpCommitted && s.log.voterSetIndex <= s.commitIndex && !s.isVoter;
}

/**
 * Automatically replaces a voter whose disk was wiped. Its node rejoins as an observer with a new directory
 * id. Once that observer has caught up and the old replica has timed out, the old replica is removed (which
 * makes a majority no harder to reach) and the new one is added. The slot is marked as vacant in between, so
 * that the next leader can finish the replacement. If the old disk returns, its vote is ignored.
 */
export function maybeReplaceWiped(s: RaftState, nowMs: number): void {
  if (s.role !== 'leader' || s.limits.wipedVoterTimeoutMs === Number.POSITIVE_INFINITY) return;
  // Check for wiped voters at most once per heartbeat interval. This function runs after every input instead
  // of on the heartbeat timer, because a busy leader's appends keep postponing that timer.
  if (nowMs < s.wipedCheckedMs + s.limits.heartbeatMs) return;
  s.wipedCheckedMs = nowMs;
  for (const progress of s.replicas.values()) {
    const change = progress.isVoter ? undefined : nextReplacementStep(s, progress.key, nowMs);
    if (!change || !isCaughtUp(s, progress, nowMs)) continue;
    const next = nextVoterSet(s, change, nowMs);
    if (typeof next === 'string') continue;
    const { voters, vacant } = s.log.voterSet;
    const left = voters.filter((voter) => voter.id === progress.key.id);
    appendVoterSet(s, change.kind === 'remove' ? { ...next, vacant: [...vacant, ...left] } : next, nowMs);
    s.note(
      change.kind === 'remove'
        ? 'Removing a voter whose node rejoined with a new directory id'
        : 'Adding a voter in place of one whose disk was wiped',
      { voter: keyOf(change.voter), newDirectoryId: progress.key.directoryId, index: s.log.lastIndex },
    );
    return;
  }
}

function nextReplacementStep(s: RaftState, wiped: ReplicaKey, nowMs: number): VoterChange | undefined {
  const { voters, vacant } = s.log.voterSet;
  const slot = vacant.find(({ id }) => id === wiped.id);
  if (slot) return { kind: 'add', voter: { ...wiped, endpoint: slot.endpoint } };
  const old = voters.find(({ id }) => id === wiped.id);
  if (!old || s.isSelf(old)) return undefined;
  // Remove the old voter only after it has stopped responding. If it still responds, its disk was not wiped,
  // and the new replica may be a second node that was given the same id by mistake.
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
 * True if the voter is live and has acknowledged entries to this leader. Liveness alone is not enough,
 * because a new leader initially assumes that all voters are live.
 */
function hasResponded(s: RaftState, voter: ReplicaKey, nowMs: number): boolean {
  const matchIndex = s.isSelf(voter) ? s.log.syncedIndex : (s.replicas.get(keyOf(voter))?.matchIndex ?? 0);
  return matchIndex > 0 && isLive(s, voter, nowMs);
}

/**
 * True if the replica responded recently and its node has not appeared with another directory id since. A
 * node has one disk at a time, so a new directory id means that the old replica is gone.
 */
function isLive(s: RaftState, replica: ReplicaKey, nowMs: number): boolean {
  if (s.isSelf(replica)) return true;
  const heardMs = s.replicas.get(keyOf(replica))?.lastContactMs ?? Number.NEGATIVE_INFINITY;
  if (nowMs - heardMs >= s.limits.checkQuorumMs) return false;
  for (const { key, lastContactMs } of s.replicas.values())
    if (key.id === replica.id && lastContactMs > heardMs) return false;
  return true;
}
