/** Keeps a node's logs from deleting records that a running backup or the next one needs. */

import { erasingConfigOf } from '../core/cluster/metadata/erasing-config.ts';
import { isHeld } from '../core/cluster/metadata/frozen-changes.ts';
import type { MetadataImage } from '../core/cluster/metadata/image.ts';
import { isStateTopic } from '../core/cluster/metadata/state-topics.ts';
import type { ErasureSchedule } from '../core/platform/erasure.ts';
import { boundedLogger } from '../core/platform/logging/bounded-logger.ts';
import type { Platform } from '../core/platform/ports.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';
import type { LogHolds } from '../core/server/partitions/logs.ts';
import type { ControllerLink } from '../core/server/peers/controller-link.ts';
import { queueOf } from '../queues/metadata/queue-topics.ts';
import { BACKUP_MARGIN_MS, nextBackupStartMs } from './metadata/sections/backups.ts';
import { DescribeBackups } from './protocol/messages/backups.ts';

/** Makes retention and compaction skip the topics that a backup holds. */
export function backupHolds(
  image: () => MetadataImage,
  controller: () => ControllerLink,
  { logger, clock }: Pick<Platform, 'logger' | 'clock'>,
  erasure: () => ErasureSchedule | undefined,
): LogHolds {
  const bounded = boundedLogger(logger, clock);
  return {
    uncompactedSinceMs: (topicId, nowWallMs) => uncompactedSinceMs(image(), topicId, nowWallMs, erasure()),
    // A backup notices records that retention deleted, but not those that compaction removed, so stale metadata
    // must not decide. If the controller knows of no hold, every later cut lies beyond the range to compact.
    async confirmCompaction(topicId) {
      if (image().featureLevel < FEATURE_LEVEL.backups) return true;
      if (isHeld(image(), topicId)) return false;
      const response = await controller()
        .send(DescribeBackups, { topicId })
        .catch(() => undefined);
      if (!response) bounded.info({ topicId }, 'Compaction waits until a controller responds');
      return response?.running.length === 0;
    },
  };
}

/**
 * Delay, status and state topics are compacted within minutes, but a restore to a point in time needs the values that
 * they had between two backups. They keep those until the next backup, or as long as their queue keeps its finished jobs.
 * An erasure deadline limits that wait. It also closes the segments of other topics early, so those wait too, but no
 * longer than their `segment.ms` would have kept the values.
 */
function uncompactedSinceMs(
  image: MetadataImage,
  topicId: string,
  nowWallMs: number,
  erasure: ErasureSchedule | undefined,
): number | undefined {
  const topic = image.topics.get(topicId);
  // A topic with `max.compaction.lag.ms` has a deadline for erasing old values.
  if (!topic || Number.isSafeInteger(topic.config.maxCompactionLagMs)) return undefined;
  const queue = queueOf(image, topic);
  const isCompactedEarly = queue !== undefined || topic.config.delay || isStateTopic(image, topicId);
  const { segmentMs } = topic.config;
  if (!isCompactedEarly && (!erasure || segmentMs <= erasure.batchMs)) return undefined;
  const retentionMs = queue === undefined ? undefined : image.topicByName(queue)?.config.finishedRetentionMs;
  if (retentionMs !== undefined) return retentionMs > 0 ? nowWallMs - retentionMs : undefined;
  const backupMs = nextBackupStartMs(image, nowWallMs);
  if (backupMs === undefined) return undefined;
  const holdMs = erasure
    ? erasingConfigOf(topic, image, erasure).erasure.backupHoldMs
    : Number.POSITIVE_INFINITY;
  return Math.max(
    backupMs - BACKUP_MARGIN_MS,
    nowWallMs - (isCompactedEarly ? holdMs : Math.min(holdMs, segmentMs)),
  );
}
