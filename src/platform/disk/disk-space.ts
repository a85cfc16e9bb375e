import { statfs } from 'node:fs/promises';
import type { DiskSpace } from '../ports.ts';

interface FileSystemStats {
  readonly type: number;
  readonly blocks: number;
  readonly bavail: number;
  /** On Linux this is the preferred size of a transfer, which can be 256 times the size of a block (virtiofs). */
  readonly bsize: number;
  /** The unit of `blocks` and `bavail`. Node.js 24.16 reports it, Node.js 20 does not. */
  readonly frsize?: number;
}

/**
 * A `bsize` of at most one page is assumed to be the block size. File systems whose `bsize` is not their
 * block size report a much larger value.
 */
const PAGE_BYTES = 4096;
const STAT_TIMEOUT_MS = 2000;

/** The block sizes that `stat` reported, by type and `bsize` of the file system. */
const blockSizes = new Map<string, Promise<number | undefined>>();

/** Returns the size and the usable space of the file system that holds `path`. */
export async function diskSpace(path: string): Promise<DiskSpace> {
  return spaceFrom(await statfs(path), path);
}

/** Converts the block counts of `statfs(path)` to bytes. */
export async function spaceFrom(stats: FileSystemStats, path: string): Promise<DiskSpace> {
  const blockBytes = stats.frsize || (await blockSizeWithoutFrsize(stats, path)) || stats.bsize;
  return { totalBytes: stats.blocks * blockBytes, usableBytes: stats.bavail * blockBytes };
}

function blockSizeWithoutFrsize(
  { type, bsize }: FileSystemStats,
  path: string,
): Promise<number | undefined> | undefined {
  if (process.platform !== 'linux' || bsize <= PAGE_BYTES) return undefined;
  const key = `${type} ${bsize}`;
  const blockSize = blockSizes.get(key) ?? blockSizeFromStat(path);
  blockSizes.set(key, blockSize);
  return blockSize;
}

/** Runs `stat` of coreutils or BusyBox. Resolves with undefined if that fails. */
async function blockSizeFromStat(path: string): Promise<number | undefined> {
  const { execFile } = await import('node:child_process');
  return new Promise((resolve) => {
    execFile('stat', ['-f', '-c', '%S', '--', path], { timeout: STAT_TIMEOUT_MS }, (error, output) =>
      resolve(error ? undefined : Number(output)),
    );
  });
}
