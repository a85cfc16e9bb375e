/** ListShareRecords and DiscardShareRecords, which the partition leader serves. */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { DiscardShareRecords, ListShareRecords } from '../protocol/messages/share-records.ts';

export const listShareRecords = serves(ListShareRecords, async (context, request) => ({
  ranges: await context.shares.list(topicIdOf(context, request.topic), request),
}));

export const discardShareRecords = serves(
  DiscardShareRecords,
  async (context, { groupId, topic, partition, ranges, onlyBackoff, failed, onlyUndelivered }) => {
    requireLevel(context.image(), FEATURE_LEVEL.jobLeases, 'discarding jobs requires');
    return {
      discarded: await context.shares.discard(groupId, topicIdOf(context, topic), partition, ranges, {
        onlyBackoff,
        failed,
        onlyUndelivered,
      }),
    };
  },
);

function topicIdOf(context: BrokerContext, name: string): string {
  const topic = context.image().topicByName(name);
  if (topic === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  return topic.id;
}
