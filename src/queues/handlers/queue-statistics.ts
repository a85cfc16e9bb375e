/** The counts that `admin.describeQueue` collects from partition leaders, and the lookup of dead letters. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { resolveTopic } from '../../core/cluster/metadata/resolve-topic.ts';
import { mirroredTopicMessage } from '../../core/cluster/metadata/sections/topics.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { CountRecords } from '../../core/protocol/messages/count-records.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { DescribeDelayTopic } from '../protocol/messages/describe-delay-topic.ts';
import { DescribeSharePartition } from '../protocol/messages/describe-share-partition.ts';
import { FindDeadLetters } from '../protocol/messages/find-dead-letters.ts';
import { ListShareKeys } from '../protocol/messages/list-share-keys.ts';

export const describeSharePartition = serves(
  DescribeSharePartition,
  async (context, { groupId, topic, partition }) => {
    const topicId = activeTopicOf(context, topic, partition).id;
    const { waiting, running, retrying, oldestTimestamp, completedPerMinute, failedPerMinute, endOffset } =
      await context.shares.stats(groupId, topicId, partition);
    const oldestAgeMs =
      oldestTimestamp < 0 ? -1 : Math.max(0, Math.round(context.clock.wallMs() - oldestTimestamp));
    return {
      waiting,
      running,
      retrying,
      oldestAgeMs,
      completedPerMinute,
      failedPerMinute,
      endOffset,
      ...context.shares.rejectedWorkers.of(groupId),
    };
  },
);

export const listShareKeys = serves(ListShareKeys, (context, request) =>
  context.shares.listKeys(activeTopicOf(context, request.topic, request.partition).id, request),
);

export const countRecords = serves(CountRecords, (context, { topic, partition, fromOffset }) =>
  context.replicas.countRecords(topicOf(context, topic, partition).id, partition, fromOffset),
);

export const findDeadLetters = serves(FindDeadLetters, async (context, request) => {
  const { topic, partition, idHashes, fromOffset } = request;
  const { id, config, isMirrored } = topicOf(context, topic, partition);
  // A mirror can rewind its log, which would invalidate an index.
  if (!config.holdsDeadLetters || isMirrored) return { offsets: [], endOffset: 0 };
  const found = context.replicas.partition(id, partition);
  if (!found?.log || typeof found.ledFor(-1, -1) !== 'object') throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
  const led = { topic, partition, leaderEpoch: found.assignment.leaderEpoch, log: found.log };
  return await context.deadLetters.find(led, idHashes, fromOffset);
});

export const describeDelayTopic = serves(DescribeDelayTopic, (context, { topic }) => {
  const { id, config } = activeTopicOf(context, topic, 0);
  if (!config.delay) throw new KafkaError('INVALID_REQUEST', `the topic ${topic} has no delay.targets`);
  const stats = context.scheduler.stats(id);
  if (stats === undefined)
    throw new KafkaError(
      'NOT_LEADER_OR_FOLLOWER',
      `this node does not lead ${topic}, or is still loading it`,
    );
  const { delayed, schedules, blocked, endOffset } = stats;
  return { delayed, schedules, blocked, endOffset };
});

/** The state of the jobs in a mirrored topic is not loaded until its promotion. */
function activeTopicOf(context: BrokerContext, name: string, partition: number): TopicImage {
  const topic = topicOf(context, name, partition);
  if (topic.isMirrored) throw new KafkaError('POLICY_VIOLATION', mirroredTopicMessage(topic));
  return topic;
}

function topicOf(context: BrokerContext, name: string, partition: number): TopicImage {
  const topic = resolveTopic(context.image(), ZERO_UUID, name);
  if (topic?.partitions[partition] === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  return topic;
}
