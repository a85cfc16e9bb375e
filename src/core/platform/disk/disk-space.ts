import { statfs } from 'node:fs/promises';
import type { DiskSpace } from '../ports.ts';

interface FileSystemStats {
  readonly type: number;
  readonly blocks: number;
  readonly bavail: number;
  /**
   * Nominally the block size in bytes. Linux reports the preferred I/O size here instead, which on virtiofs
   * can be 256 times the block size.
   */
  readonly bsize: number;
  /**
   * The size in bytes of the blocks that `blocks` and `bavail` count. Node.js 24.16 reports this field, but
   * Node.js 20 does not.
   */
  readonly frsize?: number;
}

/**
 * The largest `bsize` from `statfs` that is trusted to be the block size. A larger value may be the file
 * system's preferred I/O size, so the `stat` command is run to get the real block size.
 */
const PAGE_BYTES = 4096;
const STAT_TIMEOUT_MS = 2000;
/** The types that Linux reports for Btrfs, ZFS and bcachefs. */
const COPY_ON_WRITE = new Set([0x9123683e, 0x2fc12fc1, 0xca451a4e]);

/** Caches the block sizes that the `stat` command reported, keyed by the file system's type and `bsize`. */
const blockSizes = new Map<string, Promise<number | undefined>>();

/** Returns the size and the usable space of the file system that holds `path`. */
export async function diskSpace(path: string): Promise<DiskSpace> {
  return spaceFrom(await statfs(path), path);
}

/** Converts the block counts of `statfs(path)` to bytes. */
export async function spaceFrom(stats: FileSystemStats, path: string): Promise<DiskSpace> {
  const blockBytes = stats.frsize || (await blockSizeWithoutFrsize(stats, path)) || stats.bsize;
  return {
    totalBytes: stats.blocks * blockBytes,
    usableBytes: stats.bavail * blockBytes,
    ...(COPY_ON_WRITE.has(stats.type >>> 0) && { isCopyOnWrite: true }),
  };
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

/**
 * Gets the file system's block size in bytes from the `stat` command (coreutils or BusyBox). Resolves with
 * undefined if the command fails.
 */
async function blockSizeFromStat(path: string): Promise<number | undefined> {
  const { execFile } = await import('node:child_process');
  return new Promise((resolve) => {
    execFile('stat', ['-f', '-c', '%S', '--', path], { timeout: STAT_TIMEOUT_MS }, (error, output) =>
      resolve(error ? undefined : Number(output)),
    );
  });
}
