/**
 * Decides where a sink starts to read a partition. There are two candidates: the *position* that the destination stores
 * with its data, and the committed offset of the sink's group. The first rule that applies decides:
 *
 * 1. A restore of the cluster may have lost dead letters: start at the group's offset, but write nothing below the position.
 * 2. The group's offset was committed with dead letters, and the position has not moved since: start at the group's
 *    offset, because dead letters do not advance the position.
 * 3. The destination has a position: start there.
 * 4. Otherwise, start at the group's offset.
 */

import { isSinkCommit, NEXT_FILE_PREFIX, SINK_COMMIT, showsWrite } from '../../core/client/sink-commits.ts';
import type { AssignedPartition, GroupOffset } from './assigned-partition.ts';
import { markOf } from './dead-letters.ts';
import { hasLostMembership } from './retrying.ts';
import type { SinkContext } from './sink-context.ts';

/** Returns the offset to start at, or undefined if the setting `from` decides. It notes its findings in `owned`. */
export async function findStartOffset(
  sink: SinkContext,
  owned: AssignedPartition,
  group: GroupOffset | undefined,
): Promise<number | undefined> {
  const { topic, partition } = owned;
  await sink.callStore(owned, () => sink.checks.beforeStart(owned));
  const position = await sink.callStore(owned, () => sink.store.position(owned));
  if (position === undefined) {
    if (owned.pause) owned.notFound = owned.metadata;
    else if (group) warnOfMissingPosition(sink, owned, group);
  }
  if (group?.metadata === markOf(position)) owned.mark = group.metadata;
  const recheck = await offsetsWithLostDeadLetters(sink, owned, position, group);
  if (recheck)
    sink.ports.logger.info(
      { topic, partition, ...recheck },
      'The destination is ahead of the restored topic; reading these offsets again for their dead letters',
    );
  owned.recheckEnd = recheck?.end ?? 0;
  const offset = recheck?.start ?? (owned.mark === null ? position : undefined) ?? group?.offset;
  if (position === 0 && offset === 0 && group?.offset) await rewindGroup(sink, owned);
  if (!group) await sink.retrying(async () => sink.deletions?.adopt(owned, position));
  await sink.retrying(async () => sink.deletions?.refresh());
  return offset;
}

/**
 * Dead letters are committed with the group's offset, so a restore or a forced promotion sets both back, while the
 * destination stays ahead. Returns the offsets between the group's offset and the position, if their letters may be lost.
 */
async function offsetsWithLostDeadLetters(
  sink: SinkContext,
  { partition, lineage }: AssignedPartition,
  position: number | undefined,
  group: GroupOffset | undefined,
): Promise<{ start: number; end: number } | undefined> {
  const start = group?.offset ?? 0;
  const restoredEnd = lineage.origins.at(-1)?.endOffsets[partition] ?? 0;
  if (position === undefined || start >= position || position > restoredEnd) return undefined;
  // If the sink did not choose the start, an operator did, with an offset reset or `from: latest`. A commit that names
  // the next file needs no check either: a file ends before a rejected record, so it contains none.
  const metadata = group?.metadata ?? '';
  const mayHaveRejected = group
    ? isSinkCommit(metadata) && !metadata.startsWith(NEXT_FILE_PREFIX)
    : sink.settings.from !== 'latest';
  const mayHaveLost = async () => sink.deadLetters?.mayHaveLost(lineage.restoredMs);
  return mayHaveRejected && (await sink.retrying(mayHaveLost)) ? { start, end: position } : undefined;
}

/**
 * A database that was restored from a dump lacks the position of a partition that had no records yet. But so does one
 * for which all records were skipped, so the sink only warns.
 */
function warnOfMissingPosition(
  { settings, ports }: SinkContext,
  { topic, partition }: AssignedPartition,
  { offset, metadata }: GroupOffset,
): void {
  const { group, from } = settings;
  if (!ports.store.position || from === 'latest' || offset === 0 || !showsWrite(metadata)) return;
  ports.logger.warn(
    { group, topic, partition, offset },
    'The database has no position for a partition that the group has read, so the sink continues at the offset of the group. That is expected if none of its records was written. If the table lacks the records of this partition, as after a restore from a dump, stop the sink, and run "odradek groups reset-offsets GROUP --topic TOPIC:PARTITION --to-earliest"',
  );
}

/**
 * Commits offset 0 when the destination needs the whole partition again. The group's offset must follow, because it
 * shows the lag, holds back compaction, and decides which dead letters were already sent.
 */
async function rewindGroup(sink: SinkContext, owned: AssignedPartition): Promise<void> {
  owned.committed = undefined;
  await sink
    .retrying(() => owned.commit(0, SINK_COMMIT))
    .catch((error: unknown) => {
      // The partition's next owner finds the same position, and commits it.
      if (!hasLostMembership(error)) throw error;
    });
}
