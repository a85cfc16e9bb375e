import { type CleanerTuning, LogDirectory } from '../log/log-directory.ts';
import { brokerConfigIn, CLEANER_BACKOFF, CLEANER_RATE } from '../metadata/broker-configs.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { boundedDisk } from '../platform/disk/bounded-disk.ts';
import { timedDisk } from '../platform/disk/timed-disk.ts';
import type { Platform } from '../platform/ports.ts';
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
    clock,
    timers,
    random,
    logger,
    crash,
    meter,
    slabs,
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

/** Kafka accepts any backoff. A shorter one would keep the node's thread busy, and a longer one overflows a timer. */
const CLEANER_BACKOFF_MS = { min: 100, max: 2 ** 31 - 1 };
/** A shutdown and the deletion of a topic wait for the cleaner's current pause, which grows as its rate falls. */
const CLEANER_BYTES_PER_SECOND_MIN = 2 ** 20;

/** The settings of compaction that were altered for this broker, or for all brokers, while the cluster runs. */
export function cleanerTuningIn(image: MetadataImage, brokerId: number): CleanerTuning {
  const backoff = brokerConfigIn(image, brokerId, CLEANER_BACKOFF);
  const rate = brokerConfigIn(image, brokerId, CLEANER_RATE);
  const { min, max } = CLEANER_BACKOFF_MS;
  return {
    ...(backoff !== undefined && { compactionIntervalMs: Math.min(Math.max(Number(backoff), min), max) }),
    ...(rate !== undefined && {
      compactionBytesPerSecondMax: Math.max(Number(rate), CLEANER_BYTES_PER_SECOND_MIN),
    }),
  };
}
