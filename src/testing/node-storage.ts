import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MemoryDisk } from '../platform/disk/memory-disk.ts';
import { nodeDisk } from '../platform/disk/node-disk.ts';
import type { Disk } from '../platform/ports.ts';

/** The storage of one node, which persists across restarts. */
export interface NodeStorage {
  readonly disk: Disk;
  readonly dir: string;
  /** True if `dir` is a real directory rather than a path on an in-memory disk. */
  readonly isOnDisk: boolean;
  /** Discards data that was not fsynced. Undefined if the storage cannot simulate a power failure. */
  readonly powerLoss: (() => void) | undefined;
}

export interface ClusterStorage {
  of(nodeId: number): NodeStorage;
  /** Removes the data of all nodes. */
  remove(): Promise<void>;
}

export async function openStorage(kind: 'memory' | 'folder'): Promise<ClusterStorage> {
  if (kind === 'memory') return { of: memory, remove: async () => {} };
  if (kind !== 'folder') throw new Error(`storage must be 'memory' or 'folder', not '${kind}'`);
  const directory = await mkdtemp(join(tmpdir(), 'odradek-testing-'));
  return {
    of: (nodeId) => ({
      disk: nodeDisk,
      dir: `${directory}/node-${nodeId}`,
      isOnDisk: true,
      powerLoss: undefined,
    }),
    remove: () => rm(directory, { recursive: true, force: true }),
  };
}

function memory(): NodeStorage {
  const disk = new MemoryDisk();
  return { disk, dir: '/data', isOnDisk: false, powerLoss: () => disk.powerLoss() };
}
