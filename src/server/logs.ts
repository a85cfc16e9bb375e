import { LogDirectory } from '../log/log-directory.ts';
import { boundedDisk } from '../platform/bounded-disk.ts';
import type { Platform } from '../platform/ports.ts';
import { timedDisk } from '../platform/timed-disk.ts';
import type { NodeConfig } from './config.ts';

/**
 * Enough to keep all threads busy until the next turn of the event loop hands them more, and few enough that the metadata
 * log does not wait long behind them.
 */
const PARTITION_DISK_CALLS_MAX = 256;

/**
 * To open and close a file for a write costs several times as much as the write. So the files of some ten thousand partitions
 * stay open, unless they would take more than half of what the process may have open.
 */
const LOG_FILES_MAX = 16_384;

/** Opens the logs of a node's partitions, and recovers them. */
export function openLogs({ dataDir, limits }: NodeConfig, platform: Platform): Promise<LogDirectory> {
  const { disk, clock, timers, random, logger, crash, meter, openFilesMax } = platform;
  const { slabs, startDisk, startCompactionThread } = platform;
  return LogDirectory.open({
    disk: boundedDisk(timedDisk(disk, meter, 'partitions'), PARTITION_DISK_CALLS_MAX),
    ...{ clock, timers, random, logger, crash, meter, slabs },
    ...(startDisk && { startDisk }),
    ...(startCompactionThread && { startCompactionThread }),
    dir: `${dataDir}/log`,
    limits: {
      tailCacheBytesMax: limits.tailCacheBytesMax,
      directBytesPerSecondMin: limits.directBytesPerSecondMin,
      diskFreeBytesMin: limits.diskFreeBytesMin,
      retentionIntervalMs: limits.retentionCheckMs,
      trashDelayMs: limits.trashDelayMs,
      compactionIntervalMs: limits.compactionCheckMs,
      scrubIntervalMs: limits.scrubIntervalMs,
      scrubBytesPerSecondMax: limits.scrubBytesPerSecondMax,
      ...(openFilesMax && { openFilesMax: Math.min(LOG_FILES_MAX, openFilesMax / 2) }),
    },
  });
}
