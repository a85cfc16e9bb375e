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
  /** The size in bytes of the blocks that `blocks` and `bavail` count. */
  readonly frsize?: number;
}

/** The types that Linux reports for Btrfs, ZFS and bcachefs. */
const COPY_ON_WRITE = new Set([0x9123683e, 0x2fc12fc1, 0xca451a4e]);

/** Returns the size and the usable space of the file system that holds `path`. */
export async function diskSpace(path: string): Promise<DiskSpace> {
  return spaceFrom(await statfs(path));
}

/** Converts the block counts of `statfs` to bytes. */
export function spaceFrom(stats: FileSystemStats): DiskSpace {
  const blockBytes = stats.frsize || stats.bsize;
  return {
    totalBytes: stats.blocks * blockBytes,
    usableBytes: stats.bavail * blockBytes,
    ...(COPY_ON_WRITE.has(stats.type >>> 0) && { isCopyOnWrite: true }),
  };
}
