import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  OffsetForLeaderEpoch,
  type OffsetForLeaderEpochRequest,
} from '../../../protocol/messages/offset-for-leader-epoch.ts';
import type { EpochEndOffset } from '../../../storage/replication/partition-reader.ts';
import type { BrokerContext } from '../context.ts';
import { serves } from '../serves.ts';

type Requested = OffsetForLeaderEpochRequest['topics'][number]['partitions'][number];

/**
 * Returns the offset at which a leader epoch ends in the log, so that a reader learns whether its position
 * was truncated (KIP-320).
 */
export const offsetForLeaderEpoch = serves(OffsetForLeaderEpoch, async (context, request) => {
  const topics = await Promise.all(
    request.topics.map(async ({ topic, partitions }) => ({
      topic,
      partitions: await Promise.all(partitions.map((requested) => find(context, topic, requested))),
    })),
  );
  return { throttleTimeMs: 0, topics };
});

async function find(context: BrokerContext, name: string, requested: Requested): Promise<EpochEndOffset> {
  const { partition, currentLeaderEpoch, leaderEpoch } = requested;
  const topic = context.image().topicByName(name);
  if (!topic || partition < 0 || partition >= topic.partitions.length) {
    return { errorCode: ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION, partition, leaderEpoch: -1, endOffset: -1 };
  }
  return await context.replicas.offsetForLeaderEpoch(topic.id, partition, leaderEpoch, currentLeaderEpoch);
}
