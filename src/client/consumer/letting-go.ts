import type { ClientRuntime } from '../cluster/rpc.ts';
import { placeOf } from '../topic-partition.ts';
import { atMostUntil } from '../waiting.ts';
import type { ConsumerCommits } from './commits.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { GroupMembership } from './group-membership.ts';

/** The parts of a consumer that `releaseAssignment` shuts down. */
export interface Holdings {
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly membership: GroupMembership | undefined;
}

/**
 * Commits processed offsets (with `autoCommit`), calls `onRevoked`, drops all partitions and leaves the
 * group. Every step is started, but none is awaited past the deadline (monotonic), because brokers may be
 * unreachable.
 */
export async function letGo(
  runtime: ClientRuntime,
  deadlineMs: number,
  { positions, commits, membership }: Holdings,
): Promise<void> {
  const inTime = (step: Promise<void>) => atMostUntil(runtime, deadlineMs, step);
  const owned = [...positions.all()];
  // Stop a concurrent `poll` from returning more records, which the next owner would consume again.
  for (const state of owned) positions.suspend(state);
  try {
    await inTime(commits.commitDone(owned, deadlineMs));
    const names = owned.map(placeOf);
    if (membership && names.length > 0) await inTime(membership.revokeAll(names));
    await inTime(commits.settled());
  } finally {
    for (const state of [...positions.all()]) positions.remove(state);
    if (membership) await inTime(membership.leave(deadlineMs));
  }
}
