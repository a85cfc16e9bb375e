import { OFFSETS_TOPIC_ID } from '../../../cluster/metadata/offsets-topic.ts';
import { allTopics, resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import {
  DescribeTopicPartitions,
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponse,
} from '../../../protocol/messages/describe-topic-partitions.ts';
import { topicNameProblem } from '../../../protocol/topics/topic-name.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { authorizedOperations } from '../auth/authorized-operations.ts';
import { type ClusterView, describePartition, viewOf } from '../cluster-view.ts';
import { serves } from '../serves.ts';

type TopicResponse = DescribeTopicPartitionsResponse['topics'][number];

/** The maximum number of partitions per response, like Kafka's `max.request.partition.size.limit`. */
const PARTITIONS_MAX = 2_000;

/**
 * Describes partitions in order of topic name, starting at the cursor. If the limit is reached, the response
 * contains the cursor for the next page. Unknown topics are reported only if the request names them.
 */
export const describeTopicPartitions = serves(DescribeTopicPartitions, (context, request, from) => {
  const view = viewOf(context, from);
  const { cursor, topics: requested } = request;
  const limit = Math.max(1, Math.min(PARTITIONS_MAX, request.responsePartitionLimit));
  const topics: TopicResponse[] = [];
  const respond = (nextCursor: DescribeTopicPartitionsResponse['nextCursor']) => {
    return { throttleTimeMs: 0, topics, nextCursor };
  };
  let left = limit;
  const mayDescribe = deferredPermission(DescribeTopicPartitions, 'describe', context, from);
  const isShown = (name: string) => requested.length > 0 || !mayDescribe || mayDescribe(name);
  for (const topicName of namesFrom(view, request).filter(isShown)) {
    if (left === 0) return respond({ topicName, partitionIndex: 0 });
    const topic = resolveTopic(view.image, ZERO_UUID, topicName);
    if (!topic) {
      if (requested.length > 0) topics.push(missing(topicName));
      continue;
    }
    const start = topicName === cursor?.topicName ? cursor.partitionIndex : 0;
    const partitions = topic.partitions.slice(start, start + left).map((partition) => ({
      ...describePartition(view, partition, 'NONE'),
      errorCode: ERROR_CODE.NONE,
      lastKnownElr: [],
    }));
    const { id: topicId, name } = topic;
    const isInternal = topicId === OFFSETS_TOPIC_ID;
    topics.push({
      errorCode: ERROR_CODE.NONE,
      name,
      topicId,
      isInternal,
      partitions,
      topicAuthorizedOperations: authorizedOperations(context, from, 'topic', name),
    });
    left -= partitions.length;
    const end = start + partitions.length;
    if (end < topic.partitions.length) return respond({ topicName, partitionIndex: end });
  }
  return respond(null);
});

/** Returns the distinct, sorted topic names from the cursor onwards. An empty topic list means all topics. */
function namesFrom({ image }: ClusterView, { topics, cursor }: DescribeTopicPartitionsRequest): string[] {
  const isAll = topics.length === 0;
  const names = isAll ? allTopics(image).map(({ name }) => name) : topics.map(({ name }) => name);
  if (!cursor) return [...new Set(names)].sort();
  if (!isAll && !names.includes(cursor.topicName))
    throw new KafkaError(
      'INVALID_REQUEST',
      `the cursor's topic ${cursor.topicName} is not among the requested topics`,
    );
  if (cursor.partitionIndex < 0)
    throw new KafkaError(
      'INVALID_REQUEST',
      `the cursor's partition must not be negative, but is ${cursor.partitionIndex}`,
    );
  return [...new Set(names)].filter((name) => name >= cursor.topicName).sort();
}

function missing(name: string): TopicResponse {
  const code = topicNameProblem(name) ? 'INVALID_TOPIC_EXCEPTION' : 'UNKNOWN_TOPIC_OR_PARTITION';
  return { errorCode: ERROR_CODE[code], name, topicId: ZERO_UUID, isInternal: false, partitions: [] };
}
