import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { lockDirectory } from '../core/platform/disk/directory-lock.ts';
import { MemoryDisk } from '../core/platform/disk/memory-disk.ts';
import { dataDisk } from '../core/platform/node-platform.ts';
import type { Disk } from '../core/platform/ports.ts';
import type { ClusterOptions } from './cluster-options.ts';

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
  /** Removes temporary data, or unlocks `dataDir`. */
  close(): Promise<void>;
}

export async function openStorage({ storage, dataDir, nodes = 1 }: ClusterOptions): Promise<ClusterStorage> {
  if (storage !== undefined && storage !== 'memory' && storage !== 'folder')
    throw new Error(`storage must be 'memory' or 'folder', not '${storage}'`);
  if (dataDir !== undefined) {
    if (storage === 'memory') throw new Error("dataDir cannot be combined with storage: 'memory'");
    return openDataDir(resolve(dataDir), nodes);
  }
  if (storage !== 'folder') return { of: memory, close: async () => {} };
  const directory = await mkdtemp(join(tmpdir(), 'odradek-testing-'));
  return { of: onDisk(directory), close: () => rm(directory, { recursive: true, force: true }) };
}

async function openDataDir(directory: string, nodes: number): Promise<ClusterStorage> {
  await mkdir(directory, { recursive: true });
  const stored = (await readdir(directory)).filter((name) => /^node-[123]$/.test(name)).length;
  if (stored > 0 && stored > 1 !== nodes > 1)
    throw new Error(
      `${directory} holds a cluster of another size; use nodes: ${stored > 1 ? 3 : 1}, or another dataDir`,
    );
  let unlock: (() => void) | undefined = await lockDirectory(directory);
  return {
    of: onDisk(directory),
    async close() {
      unlock?.();
      unlock = undefined;
    },
  };
}

function onDisk(directory: string): ClusterStorage['of'] {
  return (nodeId) => ({
    disk: dataDisk(),
    dir: `${directory}/node-${nodeId}`,
    isOnDisk: true,
    powerLoss: undefined,
  });
}

function memory(): NodeStorage {
  const disk = new MemoryDisk();
  return { disk, dir: '/data', isOnDisk: false, powerLoss: () => disk.powerLoss() };
}
