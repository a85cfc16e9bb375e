/** Tells a node's cleaner how far the groups have read, and reports a group before it loses an unread tombstone. */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import type { Platform } from '../../platform/ports.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { AlterMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import type { LogPolicy } from '../../storage/log/log-directory.ts';
import type { PartitionLog } from '../../storage/log/partition-log.ts';
import type { ControllerLink } from '../peers/controller-link.ts';

/** The groups that had read some of a log at the cleaner's last survey. All times are monotonic. */
interface Readers {
  readonly surveyedMs: number;
  /** The last time at which each group had not begun, or -Infinity if that was before the first survey. */
  readonly beganMs: ReadonlyMap<string, number>;
}

export function laggingGroups(
  image: () => MetadataImage,
  controller: () => ControllerLink,
  { logger, clock }: Pick<Platform, 'logger' | 'clock'>,
): Required<Pick<LogPolicy, 'unreadOffset' | 'confirmPurge'>> {
  const bounded = boundedLogger(logger, clock);
  const readers = new WeakMap<PartitionLog, Readers>();

  /**
   * A tombstone stays for `delete.retention.ms` after its values have gone. A group that began within that time has not
   * read those values, and one at offset 0 has read nothing.
   */
  function mayHoldDeletedKeys(log: PartitionLog, groupId: string, offset: number): boolean {
    const known = readers.get(log);
    const beganMs = known?.beganMs.get(groupId) ?? known?.surveyedMs ?? Number.NEGATIVE_INFINITY;
    return offset > 0 && clock.monotonicMs() - beganMs >= log.config.deleteRetentionMs;
  }

  return {
    unreadOffset(log) {
      const before = readers.get(log);
      const beganMs = new Map<string, number>();
      let lowest = Number.POSITIVE_INFINITY;
      for (const [groupId, offset] of committedOffsetsOf(image(), log)) {
        lowest = Math.min(lowest, offset);
        if (offset > 0)
          beganMs.set(
            groupId,
            before?.beganMs.get(groupId) ?? before?.surveyedMs ?? Number.NEGATIVE_INFINITY,
          );
      }
      readers.set(log, { surveyedMs: clock.monotonicMs(), beganMs });
      return lowest;
    },

    // The report precedes the removal, so that no crash can hide it.
    async confirmPurge(log, endOffset) {
      const { partition } = log;
      const topic = image().topics.get(log.topicId)?.name ?? log.topicId;
      for (const [groupId, offset] of committedOffsetsOf(image(), log)) {
        if (offset >= endOffset || !mayHoldDeletedKeys(log, groupId, offset)) continue;
        if (image().featureLevel >= FEATURE_LEVEL.missedDeletions) {
          const request = { groupId, clears: false, partitions: [{ topic, partition, offset: endOffset }] };
          const isSettled = await controller()
            .send(AlterMissedDeletions, request)
            .then(
              () => true,
              (error: unknown) => error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND',
            );
          if (!isSettled) {
            bounded.info({ topic, partition }, 'Compaction waits until a controller responds');
            return false;
          }
        }
        bounded.warn(
          { groupId, topic, partition, committedOffset: offset, endOffset },
          'Compaction removes tombstones that a group has not read; its consumers may keep deleted keys',
        );
      }
      return true;
    },
  };
}

function committedOffsetsOf(
  { groups, groupIdsByTopic }: MetadataImage,
  { topicId, partition }: PartitionLog,
): [groupId: string, offset: number][] {
  return [...(groupIdsByTopic.get(topicId)?.keys() ?? [])].sort().flatMap((groupId) => {
    const offset = groups.get(groupId)?.offsets.get(topicId)?.get(partition)?.offset ?? -1;
    return offset < 0 ? [] : [[groupId, offset] as [string, number]];
  });
}
