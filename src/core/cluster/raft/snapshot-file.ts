import type { Disk } from '../../platform/ports.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { RaftError } from './errors.ts';
import type { SnapshotMeta, Voter } from './types.ts';

/**
 * The header of a snapshot file, whose layout is `u32 crc32c of the header | u32 headerBytes | header |
 * data`. The header is JSON, so that it is human-readable. It holds the last included entry, the voter set at
 * that entry, and the cluster id. A node joins a cluster by writing an empty snapshot at index 0.
 */
export interface SnapshotHeader extends SnapshotMeta {
  readonly clusterId: string;
}

const decoder = new TextDecoder();
const FIXED_BYTES = 8;
const HEADER_BYTES_MAX = 1024 * 1024;
const SUFFIX = '.snapshot';

/** Returns a snapshot's file name, zero-padded so that names sort by index. */
export const snapshotName = (index: number): string => `${String(index).padStart(16, '0')}${SUFFIX}`;

/** Writes a snapshot atomically: writes and fsyncs a temporary file, renames it, and fsyncs the directory. */
export async function writeSnapshot(
  disk: Disk,
  dir: string,
  header: SnapshotHeader,
  data: readonly Uint8Array[],
): Promise<void> {
  // Duplicate the voters in a top-level `voters` field, so that releases before protocol version 3 can still
  // read the snapshot.
  const { voters } = header.voterSet;
  const text = new TextEncoder().encode(JSON.stringify({ ...header, voters }));
  const fixed = new Uint8Array(FIXED_BYTES);
  const view = new DataView(fixed.buffer);
  view.setUint32(0, crc32c(text));
  view.setUint32(4, text.length);
  const path = `${dir}/${snapshotName(header.index)}`;
  const temporary = `${path}.tmp`;
  await disk.remove(temporary);
  const file = await disk.open(temporary, { create: true });
  try {
    await file.write(0, [fixed, text, ...data]);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, path);
  await disk.syncDir(dir);
}

/** Returns the indexes of the snapshots in a directory, in ascending order. */
export async function listSnapshots(disk: Disk, dir: string): Promise<number[]> {
  const names = await disk.readDir(dir);
  return names.filter((name) => name.endsWith(SUFFIX)).map((name) => Number.parseInt(name, 10));
}

/** Reads and verifies a snapshot. Corruption is an error: there is no fallback to an older snapshot. */
export async function readSnapshot(
  disk: Disk,
  dir: string,
  index: number,
): Promise<{ readonly header: SnapshotHeader; readonly data: Uint8Array }> {
  const path = `${dir}/${snapshotName(index)}`;
  const file = await disk.open(path);
  try {
    const { header, dataStart } = await readHeader(file, path);
    const data = await file.read(dataStart, header.sizeBytes);
    if (data.length !== header.sizeBytes || crc32c(data) !== header.crc) {
      throw new RaftError(
        'RAFT_LOG_CORRUPT',
        `snapshot ${path} is corrupt: its data does not match its checksum`,
      );
    }
    return { header, data };
  } finally {
    await file.close();
  }
}

/** Reads a part of a snapshot's data. */
export async function readSnapshotChunk(
  disk: Disk,
  dir: string,
  index: number,
  position: number,
  lengthBytes: number,
): Promise<Uint8Array> {
  const path = `${dir}/${snapshotName(index)}`;
  const file = await disk.open(path);
  try {
    const { dataStart } = await readHeader(file, path);
    return await file.read(dataStart + position, lengthBytes);
  } finally {
    await file.close();
  }
}

async function readHeader(
  file: { read(position: number, length: number): Promise<Uint8Array> },
  path: string,
): Promise<{ readonly header: SnapshotHeader; readonly dataStart: number }> {
  const fixed = await file.read(0, FIXED_BYTES);
  const corrupt = () =>
    new RaftError('RAFT_LOG_CORRUPT', `snapshot ${path} is corrupt: its header cannot be read`);
  if (fixed.length < FIXED_BYTES) throw corrupt();
  const view = new DataView(fixed.buffer, fixed.byteOffset, fixed.byteLength);
  const length = view.getUint32(4);
  if (length > HEADER_BYTES_MAX) throw corrupt();
  const text = await file.read(FIXED_BYTES, length);
  if (text.length !== length || crc32c(text) !== view.getUint32(0)) throw corrupt();
  const { voters = [], ...header }: SnapshotHeader & { voters?: Voter[] } = JSON.parse(decoder.decode(text));
  const voterSet = header.voterSet ?? { voters, vacant: [] };
  return { header: { ...header, voterSet }, dataStart: FIXED_BYTES + length };
}
