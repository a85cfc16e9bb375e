import { checkLeaderHasCommitted, findReusedEpoch } from './epoch-history.ts';
import { adoptEpoch, followLeader } from './roles.ts';
import type { RaftState } from './state.ts';
import type { AppendRequest, AppendResponse, Entry, EpochStart, ReplicaKey } from './types.ts';

/** Handles entries or a heartbeat from the leader (Raft 5.3). */
export function onAppendRequest(
  s: RaftState,
  from: ReplicaKey,
  request: AppendRequest,
  token: number,
  nowMs: number,
): void {
  if (request.epoch < s.epoch) {
    reject(s, token, 0, 0);
    return;
  }
  const previous = { index: request.prevIndex, epoch: request.prevEpoch };
  checkLeaderHasCommitted(s, from.id, [previous, ...request.entries], request.epochs);
  adoptEpoch(s, request.epoch, nowMs);
  followLeader(s, from.id, nowMs);
  if (request.epochs) truncateReusedEpoch(s, request.epochs);

  // Compare only entries above the commit index with the local log. Raft guarantees that a leader has every
  // committed entry, so the earlier ones match, even those that this node has compacted into a snapshot.
  const uncommitted = request.entries.filter((entry) => entry.index > s.commitIndex);
  if (request.prevIndex > s.commitIndex && s.log.epochAt(request.prevIndex) !== request.prevEpoch) {
    const hint = s.log.lastAtOrBefore(request.prevIndex, request.prevEpoch);
    reject(s, token, hint.index, hint.epoch);
    return;
  }
  appendMissing(s, uncommitted);
  if (uncommitted.length > 0) s.incoming = undefined;

  const agreed = Math.min(request.prevIndex + request.entries.length, s.log.lastIndex);
  if (Math.min(request.commitIndex, agreed) > s.commitIndex) {
    s.setCommitIndex(Math.min(request.commitIndex, agreed));
  }
  if (s.commitIndex >= request.commitIndex && s.log.epochAt(s.commitIndex) === s.epoch) s.trust = 'confirmed';
  acknowledge(s, token, agreed, request.entries.length > 0);
}

/**
 * Truncates the entries that another leader wrote in an epoch that this leader's log has too. Their indexes and
 * epochs could pass the consistency check although their contents differ.
 */
function truncateReusedEpoch(s: RaftState, epochs: readonly EpochStart[]): void {
  const reused = findReusedEpoch(s, epochs);
  if (!reused) return;
  s.note('Truncating uncommitted entries of another leader of the same epoch', {
    fromIndex: reused.index,
    lastIndex: s.log.lastIndex,
  });
  s.log.truncateAfter(reused.index - 1);
  s.settleRole();
}

/** Appends the entries that the log lacks, first truncating any conflicting entries. */
function appendMissing(s: RaftState, entries: readonly Entry[]): void {
  const firstNew = entries.findIndex((entry) => s.log.epochAt(entry.index) !== entry.epoch);
  if (firstNew < 0) return;
  const missing = entries.slice(firstNew);
  const first = missing[0]?.index ?? 0;
  if (first <= s.log.lastIndex) {
    s.note('Truncating uncommitted entries that conflict with the leader', {
      fromIndex: first,
      lastIndex: s.log.lastIndex,
    });
    s.log.truncateAfter(first - 1);
  }
  s.log.append(missing);
  s.settleRole();
}

/**
 * Responds with the index up to which the logs match. Entries are acknowledged only once they are on disk. A
 * heartbeat is acknowledged immediately, with the index already on disk, so that a slow disk does not look
 * like a dead follower.
 */
function acknowledge(s: RaftState, token: number, agreed: number, hasEntries: boolean): void {
  const afterSync = !s.isEpochSynced || (hasEntries && agreed > s.log.syncedIndex);
  const matchIndex = afterSync ? agreed : Math.min(agreed, s.log.syncedIndex);
  const response: AppendResponse = {
    type: 'append',
    epoch: s.epoch,
    success: true,
    matchIndex,
    conflictIndex: 0,
    conflictEpoch: 0,
  };
  s.reply(token, response, { afterSync });
}

function reject(s: RaftState, token: number, conflictIndex: number, conflictEpoch: number): void {
  const response: AppendResponse = {
    type: 'append',
    epoch: s.epoch,
    success: false,
    matchIndex: 0,
    conflictIndex,
    conflictEpoch,
  };
  s.reply(token, response, { afterSync: !s.isEpochSynced });
}
