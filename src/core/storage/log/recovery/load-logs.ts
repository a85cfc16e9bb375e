/** Finds the logs in a directory at startup and recovers them concurrently. */

import { PartitionLogAggregator } from '../../../platform/logging/partition-log-aggregator.ts';
import type { OffsetsCheckpoint } from '../checkpoints/checkpoint-format.ts';
import { forEachConcurrently } from '../files/file-helpers.ts';
import { LogFiles } from '../files/log-files.ts';
import { type Replay, type ReplayedFile, replayJournal } from '../journal/replay.ts';
import type { LogConfig } from '../log-config.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import { recoverLog } from './log-recovery.ts';
import type { ShutdownMarkers } from './stop-marks.ts';

/** Matches the name of a partition directory, `<topicId>-<partition>`. */
export const LOG_NAME = /^([A-Za-z0-9_-]{22})-(\d{1,9})$/;

export function idsOf(name: string): { readonly topicId: string; readonly partition: number } {
  const [, topicId = '', partition = ''] = LOG_NAME.exec(name) ?? [];
  return { topicId, partition: Number(partition) };
}

/** Recovers all logs and calls `add` with each one as soon as it is ready. */
export async function loadLogs(
  context: LogContext,
  found: {
    readonly dir: string;
    /** The entries of the log directory. */
    readonly names: readonly string[];
    readonly checkpoints: ReadonlyMap<string, OffsetsCheckpoint>;
    readonly marks: ShutdownMarkers;
  },
  config: LogConfig,
  add: (name: string, state: LogState) => void,
): Promise<void> {
  const { disk, pool, limits, logger, journal } = context;
  const { dir, checkpoints, marks } = found;
  const names = new Set(found.names.filter((name) => LOG_NAME.test(name)));
  for (const { name, recoveryPoint, logStartOffset } of checkpoints.values()) {
    if (names.has(name) || recoveryPoint <= logStartOffset) continue;
    // The checkpoint shows that this log had records, but its directory is gone. Create an empty directory,
    // so that recovery finds the segments missing and marks the log as corrupt.
    await disk.mkdir(`${dir}/${name}`);
    names.add(name);
  }
  await disk.syncDir(dir);
  const { isClean, pageCacheLost, mustRewrite } = marks;
  const replay = await replayJournal(disk, dir, found.names, pageCacheLost);
  await reportLosses(context, dir, replay, marks);
  await journal.recover(replay, marks.isUnknown);
  const corrupt = new Set(replay.files.flatMap(corruptLogsIn));
  const lines = new PartitionLogAggregator(logger);
  await forEachConcurrently([...names], limits.recoveriesMax, async (name) => {
    const files = new LogFiles(disk, pool, `${dir}/${name}`, journal.of(name));
    const checkpoint = checkpoints.get(name);
    const journaledOffset = replay.logs.get(name)?.endOffset;
    const isJournalSuspect = marks.lostJournal || corrupt.has(name);
    const last = { checkpoint, journaledOffset, isJournalSuspect, isClean, pageCacheLost, mustRewrite };
    add(name, await recoverLog({ ...idsOf(name), context, files, config, lines, ...last }));
  });
  lines.end();
}

const corruptLogsIn = ({ entries }: Pick<ReplayedFile, 'entries'>): string[] => [
  ...new Set(entries.flatMap(({ isCorrupt, name }) => (isCorrupt ? [name] : []))),
];

/**
 * A corrupt batch in the journal makes only its own log corrupt. If whole entries are gone, any log may have lost
 * its last records, so the node reports that to the controller and must catch up before it leads (KIP-966). A torn
 * tail cannot count as a loss, or a power failure of all nodes would leave no replica that can lead.
 */
async function reportLosses(
  { logger, events }: LogContext,
  dir: string,
  { files, isMissing }: Replay,
  marks: ShutdownMarkers,
): Promise<void> {
  if (isMissing) {
    logger.error({ dir }, 'The journal is missing');
    events.corruptions.add();
    await marks.journalLost();
  }
  for (const { path, bytes, entries, lostRanges, corruptHeads, endPosition } of files) {
    const logs = corruptLogsIn({ entries });
    if (logs.length + lostRanges.length + corruptHeads.length > 0) {
      logger.error({ path, logs, lostRanges, corruptHeads }, 'The journal is corrupt');
      events.corruptions.add();
    }
    const tornBytes = bytes.length - endPosition;
    if (tornBytes > 0) {
      logger.warn({ path, endPosition, tornBytes }, 'Truncating the torn tail of the journal');
      events.truncations.add();
    }
    if (lostRanges.length > 0) await marks.journalLost();
  }
}
