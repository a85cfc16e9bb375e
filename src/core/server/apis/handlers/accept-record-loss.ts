/** Lists the corrupt ranges of a partition that this broker leads, and accepts their loss. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import { AcceptRecordLoss } from '../../../protocol/messages/accept-record-loss.ts';
import { serves } from '../serves.ts';

export const acceptRecordLoss = serves(
  AcceptRecordLoss,
  async (context, { topic, partition, validateOnly }) => {
    const image = context.image();
    requireLevel(image, FEATURE_LEVEL.corruptRanges, 'accepting a loss requires');
    const found = image.topicByName(topic)?.partitions[partition];
    if (!found) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `${topic}-${partition} does not exist`);
    const replica = context.replicas.partition(found.topicId, partition);
    if (typeof replica?.ledFor(-1, -1) !== 'object' || !replica.log)
      throw new KafkaError(
        'NOT_LEADER_OR_FOLLOWER',
        `the leader of ${topic}-${partition} is offline or has changed`,
      );
    const { gaps } = replica.log;
    if (validateOnly) return { ranges: gaps.pending };
    const ranges = await gaps.accept();
    for (const { baseOffset, endOffset } of ranges)
      context.logger.warn(
        { topic, partition, firstOffset: baseOffset, lastOffset: endOffset - 1 },
        'Accepted the loss of corrupt records',
      );
    return { ranges };
  },
);
