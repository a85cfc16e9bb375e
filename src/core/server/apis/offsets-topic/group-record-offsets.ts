/**
 * Assigns offsets in `__consumer_offsets` to group metadata records. Only commits and tombstones have a stored
 * position in that log, so a group's record is placed in a gap between them, such as one left by a superseded
 * commit. After each membership change, the coordinator leaves a gap before the next commit, so that a
 * consumer at the end of the log also receives the updated group record.
 */

import type { Commit } from './records.ts';

/** An unused log offset assigned to a group's metadata record. */
export interface GroupRecordOffset {
  readonly logOffset: number;
  /** The newest commit of the group. */
  readonly newest: Commit;
}

/**
 * Chooses the log offset of each group's metadata record: an unused offset below the group's newest commit.
 * `commits` must hold all commits from offset `from` onwards, in order. The choice does not depend on `from`,
 * so a consumer that reads the log in several fetches misses no group record.
 */
export function groupRecordOffsets(
  commits: readonly Commit[],
  from: number,
  hasRecord: (groupId: string) => boolean,
  tombstoneOffsets: ReadonlySet<number> = new Set(),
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
      if (tombstoneOffsets.has(logOffset)) continue;
      waiting.delete(newest.groupId);
      assigned.push({ logOffset, newest });
    }
  }
  return assigned;
}
