import { KafkaError } from '../../../protocol/errors/errors.ts';
import { DescribeTopicOrigins } from '../../../protocol/messages/topic-origins.ts';
import { serves } from '../serves.ts';

export const describeTopicOrigins = serves(DescribeTopicOrigins, ({ image }, { topic, topicId }) => {
  // A broker that knows the topic by its name has applied its origins, which precede its publication.
  if (image().topicIds.get(topic) !== topicId) throw new KafkaError('UNKNOWN_TOPIC_ID');
  const { restoredMs = 0, origins = [] } = image().topicOrigins.get(topicId) ?? {};
  return {
    restoredMs,
    origins: origins.map((origin) => ({
      ...origin,
      endOffsets: [...origin.endOffsets],
      resumeOffsets: [...(origin.resumeOffsets ?? [])],
    })),
  };
});
