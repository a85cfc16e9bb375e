import { reachedByMajority } from './progress.ts';
import type { RaftState } from './state.ts';
import { keyOf } from './types.ts';

/**
 * Returns the leader's own match index, which is its last fsynced entry. An entry that the leader has only in
 * memory could be lost in a crash, so that copy must not count toward a majority.
 */
function ownMatchIndex(s: RaftState): number {
  return s.log.syncedIndex;
}

/**
 * Advances the commit index to the highest entry that a majority of voters has on disk. Returns whether it
 * advanced.
 */
export function maybeCommit(s: RaftState): boolean {
  const matches = s.voters.map((voter) =>
    s.isSelf(voter) ? ownMatchIndex(s) : (s.replicas.get(keyOf(voter))?.matchIndex ?? 0),
  );
  const index = reachedByMajority(matches);
  if (index <= s.commitIndex) return false;
  // Raft 5.4.2: only entries of the current epoch are committed by counting replicas. Older entries are
  // committed indirectly, by a later entry of this epoch (figure 8).
  if (s.log.epochAt(index) !== s.epoch) return false;
  s.setCommitIndex(index);
  s.needsFlush = true;
  if (index >= s.epochStartIndex) s.noOpCommitted = true;
  s.trust = 'confirmed';
  return true;
}
