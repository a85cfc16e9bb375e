/** Keeps a node's logs from deleting records that a running backup needs. */

import type { LogPolicy } from '../log/log-directory.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { isHeldForBackup } from '../metadata/sections/backups.ts';
import { boundedLogger } from '../platform/logging/bounded-logger.ts';
import type { Platform } from '../platform/ports.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import { DescribeBackups } from '../protocol/messages/backups.ts';
import type { ControllerLink } from './controller-link.ts';

/** Makes retention and compaction skip the topics that a backup holds. */
export function backupHolds(
  image: () => MetadataImage,
  controller: () => ControllerLink,
  { logger, clock }: Pick<Platform, 'logger' | 'clock'>,
): Pick<LogPolicy, 'isHeld' | 'confirmCompaction'> {
  const bounded = boundedLogger(logger, clock);
  return {
    isHeld: (topicId) => isHeldForBackup(image(), topicId),
    // A backup notices records that retention deleted, but not those that compaction removed, so stale metadata
    // must not decide. If the controller knows of no hold, every later cut lies beyond the range to compact.
    async confirmCompaction(topicId) {
      if (image().featureLevel < FEATURE_LEVEL.backups) return true;
      if (isHeldForBackup(image(), topicId)) return false;
      const response = await controller()
        .send(DescribeBackups, { topicId })
        .catch(() => undefined);
      if (!response) bounded.info({ topicId }, 'Compaction waits until a controller responds');
      return response?.running.length === 0;
    },
  };
}
