import { brokerConfigIn, CLEANER_BACKOFF, CLEANER_RATE } from '../../cluster/metadata/broker-configs.ts';
import { isHeld } from '../../cluster/metadata/frozen-changes.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { isStateTopic } from '../../cluster/metadata/state-topics.ts';
import { boundedDisk } from '../../platform/disk/bounded-disk.ts';
import type { SyncLatency } from '../../platform/disk/sync-latency.ts';
import { timedDisk } from '../../platform/disk/timed-disk.ts';
import type { OverdueErasure } from '../../platform/erasure.ts';
import type { Platform } from '../../platform/ports.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { type CleanerTuning, LogDirectory, type LogPolicy } from '../../storage/log/log-directory.ts';
import type { Tiering } from '../../storage/tiering/tiering.ts';
import type { NodeConfig } from '../config/config.ts';
import type { AgreedSettings } from '../membership/agreed-settings.ts';
import type { ControllerLink } from '../peers/controller-link.ts';
import { erasureOf } from './erasure.ts';
import { laggingGroups } from './lagging-groups.ts';

/**
 * The maximum number of concurrent disk operations for partition logs. It is high enough to keep the I/O
 * threads busy between event loop iterations, and low enough that writes to the metadata log do not wait long
 * for those threads.
 */
const PARTITION_DISK_CALLS_MAX = 256;

/**
 * The maximum number of open log files, further capped at half of the process's file limit. Reopening a file
 * costs several times as much as a write, so the files of about 10,000 partitions are kept open.
 */
const LOG_FILES_MAX = 16_384;

/** The reasons for which a feature keeps records from retention and compaction. */
export type LogHolds = Partial<
  Pick<LogPolicy, 'confirmCompaction' | 'neededOffset' | 'uncompactedSinceMs' | 'uncompactedFromOffset'>
>;

/** What the logs ask their node. Recovery calls only `image`, so the others may be created after it. */
interface LogOwner {
  /** True if the data directory belonged to a cluster before this start, and so had a log directory. */
  readonly wasMember: boolean;
  image(): MetadataImage;
  settings(): AgreedSettings;
  link(): ControllerLink;
  tiering(): Tiering;
  holds(): readonly LogHolds[];
}

function policyOf({ image, settings, link, tiering, holds }: LogOwner, platform: Platform): LogPolicy {
  const lowest = (limitOf: (each: LogHolds) => number | undefined): number | undefined => {
    const limits = holds().flatMap((each) => limitOf(each) ?? []);
    return limits.length > 0 ? Math.min(...limits) : undefined;
  };
  return {
    mayCompact: () => image().featureLevel >= FEATURE_LEVEL.compaction && settings().isKnown,
    mayPad: () => image().featureLevel >= FEATURE_LEVEL.segmentPadding,
    mayShift: () => image().featureLevel >= FEATURE_LEVEL.segmentShifts,
    mayCheckpoint: () => image().featureLevel >= FEATURE_LEVEL.segmentCheckpoints,
    mayJournal: () => image().featureLevel >= FEATURE_LEVEL.journal,
    maySalvage: () => image().featureLevel >= FEATURE_LEVEL.corruptRanges,
    remoteOf: (topicId, partition) => tiering().remoteOf(topicId, partition),
    holdsState: (topicId) => isStateTopic(image(), topicId),
    ...laggingGroups(image, link, platform),
    isHeld: (topicId) => isHeld(image(), topicId),
    neededOffset: (log) => lowest((each) => each.neededOffset?.(log)),
    uncompactedSinceMs: (topicId, nowWallMs) =>
      lowest((each) => each.uncompactedSinceMs?.(topicId, nowWallMs)),
    uncompactedFromOffset: (log, nowWallMs) =>
      lowest((each) => each.uncompactedFromOffset?.(log, nowWallMs)) ?? Number.POSITIVE_INFINITY,
    async confirmCompaction(topicId) {
      for (const each of holds()) if ((await each.confirmCompaction?.(topicId)) === false) return false;
      return true;
    },
  };
}

/** Opens the logs of a node's partitions, and recovers them. The caller starts their periodic jobs. */
export function openLogs(
  config: NodeConfig,
  platform: Platform,
  owner: LogOwner,
  latency: SyncLatency,
): Promise<LogDirectory> {
  const { clock, timers, random, logger, crash, meter, openFilesMax } = platform;
  const { slabs, startDisk, startCompactionThread } = platform;
  const { dataDir, limits } = config;
  const erasure = erasureOf(config);
  return LogDirectory.recover({
    erasure,
    policy: policyOf(owner, platform),
    disk: boundedDisk(timedDisk(platform, 'partitions', latency), PARTITION_DISK_CALLS_MAX),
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
    wasOpened: owner.wasMember,
    limits: {
      tailCacheBytesMax: limits.tailCacheBytesMax,
      readCacheBytesMax: limits.readCacheBytesMax,
      unwrittenBytesMax: limits.unwrittenBytesMax,
      keyIndexMemoryBytesMax: limits.keyIndexMemoryBytesMax,
      directBytesPerSecondMin: limits.directBytesPerSecondMin,
      diskFreeBytesMin: limits.diskFreeBytesMin,
      retentionIntervalMs: limits.retentionCheckMs,
      get producerExpirationMs() {
        const { isKnown, config: agreed } = owner.settings();
        return isKnown ? agreed.limits.producerIdExpirationMs : Number.POSITIVE_INFINITY;
      },
      get producerRetryWindowMs() {
        // Recovery reads the window too, while the image is still empty.
        const isKnown = owner.image().brokers.size > 0 && owner.settings().isKnown;
        return isKnown ? owner.settings().config.limits.producerRetryWindowMs : Number.POSITIVE_INFINITY;
      },
      producerStatesMax: limits.producerStatesMax,
      endUsersProducersMax: limits.endUsersProducersMax,
      trashDelayMs: limits.trashDelayMs,
      compactionIntervalMs: limits.compactionCheckMs,
      journalBytesMax: limits.journalBytesMax,
      recoveryScanBytes: limits.recoveryScanBytes,
      scrubIntervalMs: limits.scrubIntervalMs,
      scrubBytesPerSecondMax: limits.scrubBytesPerSecondMax,
      ...(openFilesMax && { openFilesMax: Math.min(LOG_FILES_MAX, openFilesMax / 2) }),
    },
  });
}

/**
 * The bounds for the log cleaner's backoff, which Kafka does not limit. A shorter backoff would keep the
 * event loop busy, and a longer one would overflow a timer.
 */
const CLEANER_BACKOFF_MS = { min: 100, max: 2 ** 31 - 1 };
/**
 * The lower bound for the log cleaner's rate limit. The cleaner pauses to stay within its limit, and shutdown
 * and topic deletion must wait for a pause to end, so a very low limit would delay them.
 */
const CLEANER_BYTES_PER_SECOND_MIN = 2 ** 20;

/** Returns the log cleaner settings from this broker's dynamic configs, including cluster-wide defaults. */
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

/** Names the partitions that have missed the erasure deadline. */
export function overduePartitions(
  logs: LogDirectory,
  image: MetadataImage,
  nowWallMs: number,
): OverdueErasure[] {
  return Array.from(logs.overdueErasures(nowWallMs), ({ log: { topicId, partition }, reason }) => ({
    what: `partition ${image.topics.get(topicId)?.name ?? topicId}-${partition}`,
    reason,
  }));
}
