/**
 * Detects a leader or candidate whose log lacks committed entries. Raft rules that out only while disks keep what they
 * have synced. A voter that returns with an older disk can help to elect such a leader, even in an epoch that was
 * used before, so that different entries have the same index and epoch.
 *
 * Each log therefore lists where its latest epochs start, with a nonce of each leader. The list survives snapshots,
 * so two logs can be compared even after the entries in question were compacted.
 */

import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { CommitConflictError } from './errors.ts';
import type { LogPosition } from './log-view.ts';
import type { RaftState } from './state.ts';
import type { EpochStart, VoterSet } from './types.ts';

/** The length of the history. A node that has missed more leaders than this can no longer be compared. */
const EPOCHS_MAX = 64;

/** True if the feature level allows the history. A log that has one proves that, even before it is applied. */
export function keepsEpochHistory(s: Readonly<RaftState>): boolean {
  return s.log.voterSet.epochs !== undefined || s.featureLevel >= FEATURE_LEVEL.outdatedReplicas;
}

/** Returns the leader's voter set, with its own epoch added to the history. */
export function withOwnEpoch(s: RaftState): VoterSet {
  const { voterSet } = s.log;
  const own = { epoch: s.epoch, index: s.epochStartIndex, nonce: s.nonce };
  return { ...voterSet, epochs: [...(voterSet.epochs ?? []), own].slice(-EPOCHS_MAX) };
}

/** Returns the first epoch that both logs have, but from different leaders. */
export function findReusedEpoch(s: RaftState, theirs: readonly EpochStart[]): EpochStart | undefined {
  return s.log.voterSet.epochs?.find((own) =>
    theirs.some(({ epoch, nonce }) => epoch === own.epoch && nonce !== own.nonce),
  );
}

/** True if another log's history proves that the log lacks an entry that this node knows to be committed. */
export function lacksCommitted(s: RaftState, theirs: readonly EpochStart[]): boolean {
  const [oldest] = theirs;
  if (!oldest) return false;
  const index = s.knownCommitIndex;
  const epoch = s.log.epochAt(index) ?? 0;
  if (theirs.some((start) => start.index <= index && start.epoch > epoch)) return true;
  if ((findReusedEpoch(s, theirs)?.index ?? Number.POSITIVE_INFINITY) <= index) return true;
  const own = s.log.voterSetAt(index).epochs?.at(-1);
  if (!own || (theirs.length >= EPOCHS_MAX && oldest.epoch > own.epoch)) return false;
  return theirs.every((start) => start.epoch !== own.epoch);
}

/** True if a log that has this entry cannot also have the committed entries of this node. */
function contradictsCommitted(s: RaftState, { index, epoch }: LogPosition): boolean {
  const { log, knownCommitIndex } = s;
  if (index > knownCommitIndex) return epoch < (log.epochAt(knownCommitIndex) ?? 0);
  if (index < log.baseIndex) return epoch > (log.epochAt(log.baseIndex) ?? 0);
  return epoch !== log.epochAt(index);
}

/**
 * Checks leader completeness (Raft 5.4), given some of the leader's entries and, if it was sent, its history.
 * @throws CommitConflictError if following the leader would discard committed entries, or mix two logs
 */
export function checkLeaderHasCommitted(
  s: RaftState,
  leaderId: number,
  entries: readonly LogPosition[],
  epochs: readonly EpochStart[] = [],
): void {
  if (!lacksCommitted(s, epochs) && !entries.some((entry) => contradictsCommitted(s, entry))) return;
  const index = s.knownCommitIndex;
  throw new CommitConflictError(
    `the metadata log of leader ${leaderId} lacks committed entry ${index} of epoch ${s.log.epochAt(index)}`,
  );
}
