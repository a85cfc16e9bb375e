/**
 * Assigns offsets in `__consumer_offsets` to group metadata records. The cluster metadata stores a log offset
 * only for commits, so a group's record reuses the offset of a superseded commit. The coordinator leaves such
 * a gap before the first commit after each membership change, so that a consumer at the end of the log also
 * sees the change.
 */

import type { Commit } from './records.ts';

/** An unused log offset assigned to a group's metadata record. */
export interface GroupRecordOffset {
  readonly logOffset: number;
  /** The newest commit of the group. */
  readonly newest: Commit;
}

/**
 * Finds an unused offset for each group below its newest commit. `commits` must hold all commits from offset
 * `from` onwards, in order. The chosen offsets do not depend on `from`, so a consumer that reads in several
 * fetches misses none.
 */
export function groupRecordOffsets(
  commits: readonly Commit[],
  from: number,
  hasRecord: (groupId: string) => boolean,
): GroupRecordOffset[] {
  const seen = new Set<string>();
  const waiting = new Map<string, Commit>();
  const assigned: GroupRecordOffset[] = [];
  for (let i = commits.length - 1; i >= 0; i--) {
    const next = commits[i] as Commit;
    if (!seen.has(next.groupId) && hasRecord(next.groupId)) waiting.set(next.groupId, next);
    seen.add(next.groupId);
    const below = commits[i - 1]?.committed.logOffset ?? from - 1;
    for (let logOffset = next.committed.logOffset - 1; logOffset > below; logOffset--) {
      const newest = waiting.get(next.groupId) ?? waiting.values().next().value;
      if (!newest) break;
      waiting.delete(newest.groupId);
      assigned.push({ logOffset, newest });
    }
  }
  return assigned;
}
