/** Reads a node's `raft/` directory without modifying it. */

import { existsSync } from 'node:fs';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { decodeSnapshot } from '../../core/cluster/metadata/snapshot.ts';
import {
  listSnapshots,
  readSnapshot,
  type SnapshotHeader,
  snapshotName,
} from '../../core/cluster/raft/snapshot-file.ts';
import type { Entry } from '../../core/cluster/raft/types.ts';
import { decodeFrame, isTornFrame, type WalRecord } from '../../core/cluster/raft/wal-format.ts';
import { walName, walSequences } from '../../core/cluster/raft/wal-recovery.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Disk } from '../../core/platform/ports.ts';
import { readIfExists } from '../../core/storage/log/files/file-helpers.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../node/metadata.ts';
import { isMissing, readOnlyDisk } from './read-only-disk.ts';

export interface ReadSnapshot {
  readonly path: string;
  readonly index: number;
  /**
   * The snapshot's header and data. Undefined if the file is corrupt, in which case `problem` holds the
   * reason.
   */
  readonly content: { readonly header: SnapshotHeader; readonly data: Uint8Array } | undefined;
  readonly problem: string;
}

export interface ReadWal {
  readonly path: string;
  readonly sizeBytes: number;
  readonly ranges: readonly WalRange[];
}

export interface RaftDirectory {
  /** The metadata snapshots, oldest first. */
  readonly snapshots: readonly ReadSnapshot[];
  readonly wal: readonly ReadWal[];
}

/** Reads all snapshots and WAL files into memory. The metadata log is at most a few dozen megabytes. */
export async function readRaftDirectory(disk: Disk, dir: string): Promise<RaftDirectory> {
  const snapshots: ReadSnapshot[] = [];
  for (const index of await listSnapshots(disk, dir)) {
    const path = `${dir}/${snapshotName(index)}`;
    try {
      snapshots.push({ path, index, content: await readSnapshot(disk, dir, index), problem: '' });
    } catch (error) {
      if (!isMissing(error))
        snapshots.push({ path, index, content: undefined, problem: asError(error).message });
    }
  }
  const wal: ReadWal[] = [];
  for (const sequence of walSequences(await disk.readDir(dir))) {
    const path = `${dir}/${walName(sequence)}`;
    const bytes = await readIfExists(disk, path);
    // The WAL file may be gone by now, because a running node deletes files that a snapshot covers.
    if (bytes) wal.push({ path, sizeBytes: bytes.length, ranges: [...walkWal(bytes, sequence)] });
  }
  return { snapshots, wal };
}

/** Replays the metadata log up to its last entry, which may be uncommitted, or up to the first corruption. */
export function imageOf({ snapshots, wal }: RaftDirectory): MetadataImage {
  const content = snapshots.at(-1)?.content;
  let image = EMPTY_IMAGE;
  let index = 0;
  try {
    if (content && content.data.length > 0)
      image = decodeSnapshot(content.data, content.header.index, EMPTY_IMAGE);
    index = content?.header.index ?? 0;
    const entries = entriesOf(wal);
    for (let entry = entries.get(index + 1); entry; entry = entries.get(index + 1)) {
      image = image.apply(METADATA_FORMAT.decode(entry.payload), entry.index);
      index = entry.index;
    }
  } catch {
    // Stop the replay at an undecodable entry. `metadata dump` reports such entries when it prints them.
  }
  return image;
}

/** Returns the feature level in a node's data directory, or undefined if it has no metadata. */
export async function storedFeatureLevel(dataDir: string): Promise<number | undefined> {
  const dir = `${dataDir}/raft`;
  if (!existsSync(dir)) return undefined;
  const image = imageOf(await readRaftDirectory(readOnlyDisk, dir));
  return image.brokers.size > 0 ? image.featureLevel : undefined;
}

/** Returns the entries by index. A rewritten entry replaces the old entry and all later ones (Raft 5.3). */
function entriesOf(wal: readonly ReadWal[]): Map<number, Entry> {
  const entries = new Map<number, Entry>();
  let last = 0;
  for (const { ranges } of wal) {
    for (const record of ranges.flatMap(({ records }) => records ?? [])) {
      if (record.kind === 'reset') {
        entries.clear();
        last = record.index;
      }
      if (record.kind !== 'entry') continue;
      for (let index = record.entry.index; index <= last; index++) entries.delete(index);
      last = record.entry.index;
      entries.set(last, record.entry);
    }
  }
  return entries;
}

/** A frame written by one group commit, or a byte range that holds no valid frame. */
type WalRange =
  | { readonly position: number; readonly endPosition: number; readonly records: readonly WalRecord[] }
  | {
      readonly position: number;
      readonly endPosition: number;
      readonly records?: never;
      /** True if the range ends the file, and an interrupted write explains it. */
      readonly isTorn: boolean;
    };

/** Scans one file of the Raft write-ahead log, continuing after corrupt ranges. */
function* walkWal(bytes: Uint8Array, sequence: number): Generator<WalRange> {
  let position = 0;
  while (position < bytes.length) {
    const frame = decodeFrame(bytes, sequence, position);
    if (frame) {
      yield { position, endPosition: frame.end, records: frame.records };
      position = frame.end;
      continue;
    }
    let next = position + 1;
    while (next < bytes.length && !decodeFrame(bytes, sequence, next)) next++;
    yield {
      position,
      endPosition: next,
      isTorn: next === bytes.length && isTornFrame(bytes, sequence, position),
    };
    position = next;
  }
}
