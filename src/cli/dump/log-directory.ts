/** Reads the partitions and the checkpoint in a node's `log/` directory without modifying them. */

import type { Disk } from '../../core/platform/ports.ts';
import {
  decodeOffsets,
  type OffsetsCheckpoint,
} from '../../core/storage/log/checkpoints/checkpoint-format.ts';
import { readIfExists } from '../../core/storage/log/files/file-helpers.ts';
import { FilePool } from '../../core/storage/log/files/file-pool.ts';
import { LogFiles } from '../../core/storage/log/files/log-files.ts';
import { type Replay, type ReplayedLog, replayJournal } from '../../core/storage/log/journal/replay.ts';

export interface PartitionDirectory {
  readonly topicId: string;
  readonly partition: number;
  readonly path: string;
  readonly checkpoint: OffsetsCheckpoint | undefined;
  /** The newest batches, if they are only in the journal. */
  readonly journaled: ReplayedLog | undefined;
}

export interface LogDirectory {
  /** The partition directories, sorted by topic id and partition number. */
  readonly partitions: readonly PartitionDirectory[];
  readonly journal: Replay;
  /** True if the offsets checkpoint file cannot be decoded, so the node's next start will scan every log. */
  readonly isCheckpointCorrupt: boolean;
  /** True if the machine has rebooted since the log was opened, so unsynced writes may be incomplete. */
  readonly pageCacheLost: boolean;
}

const DIRECTORY_NAME = /^([\w-]{22})-(\d+)$/;
const SEGMENT_NAME = /^(\d{20})\.log$/;
const SNAPSHOT_NAME = /^(\d{20})\.snapshot$/;
const OPEN_FILES_MAX = 4;

export async function readLogDirectory(disk: Disk, dir: string): Promise<LogDirectory> {
  const checkpointBytes = await readIfExists(disk, `${dir}/offsets-checkpoint`);
  const entries = checkpointBytes && decodeOffsets(checkpointBytes);
  const checkpoints = new Map(entries?.map((entry) => [entry.name, entry]));
  const bootId = await readIfExists(disk, `${dir}/.boot`);
  const pageCacheLost = bootId === undefined || new TextDecoder().decode(bootId) !== (await disk.bootId());
  const names = await disk.readDir(dir);
  const replay = await replayJournal(disk, dir, names, pageCacheLost);
  const partitions = names.flatMap((name): PartitionDirectory[] => {
    const [, topicId, partition] = DIRECTORY_NAME.exec(name) ?? [];
    if (topicId === undefined) return [];
    const path = `${dir}/${name}`;
    return [
      {
        topicId,
        partition: Number(partition),
        path,
        checkpoint: checkpoints.get(name),
        journaled: replay.logs.get(name),
      },
    ];
  });
  return {
    partitions: partitions.sort((a, b) =>
      a.topicId === b.topicId ? a.partition - b.partition : a.topicId < b.topicId ? -1 : 1,
    ),
    isCheckpointCorrupt: checkpointBytes !== undefined && entries === undefined,
    journal: replay,
    pageCacheLost,
  };
}

/** Drops the overlay if a running node has written the journal back, because it may since have compacted the segment. */
export async function withCurrentJournal(
  disk: Disk,
  partition: PartitionDirectory,
  { files }: Replay,
): Promise<PartitionDirectory> {
  const newest = partition.journaled && files.findLast(({ entries }) => entries.length > 0);
  return newest && !(await disk.exists(newest.path)) ? { ...partition, journaled: undefined } : partition;
}

/** Lists the base offsets of the segments and the offsets of the producer snapshots in a partition directory. */
export async function listPartition(
  disk: Disk,
  path: string,
): Promise<{ readonly segments: number[]; readonly snapshots: number[] }> {
  const names = await disk.readDir(path);
  const offsets = (pattern: RegExp) => names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map(Number);
  return { segments: offsets(SEGMENT_NAME), snapshots: offsets(SNAPSHOT_NAME) };
}

/** Runs `work` on the files of one partition and closes them. */
export async function withFiles<T>(
  disk: Disk,
  { path, journaled }: PartitionDirectory,
  work: (files: LogFiles) => Promise<T>,
): Promise<T> {
  const pool = new FilePool(disk, OPEN_FILES_MAX, () => {});
  try {
    return await work(
      new LogFiles(disk, pool, path, { overlay: () => journaled?.overlay, discard: async () => {} }),
    );
  } finally {
    await pool.close();
  }
}

export function fileName(offset: number, suffix: string): string {
  return `${String(offset).padStart(20, '0')}${suffix}`;
}
