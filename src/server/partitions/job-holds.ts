/**
 * Keeps the default retention from deleting the unfinished jobs of a topic that was not created for its queue, as when
 * a Kafka producer has auto-created it. The queue cannot adopt that topic by itself, because adoption also deletes
 * finished records, which a consumer group may still need.
 */

import { limitsRetention, type TopicPolicy } from '../../cluster/controller/topics/topic-policy.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { isQueue, queueOf } from '../../cluster/metadata/queue-topics.ts';
import { finishedOffset } from '../../queues/share/retention.ts';
import type { PartitionLog } from '../../storage/log/partition-log.ts';

/** Returns the offset from which retention must keep a log's records as jobs, if there is one. */
export function unfinishedJobsOffset(
  image: MetadataImage,
  policy: TopicPolicy,
  log: PartitionLog,
): number | undefined {
  const topic = image.topics.get(log.topicId);
  if (!topic || topic.config.queueGroup !== undefined) return undefined;
  const { name, configs } = topic;
  const owner = /\.(high|low)$/.test(name) ? queueOf(image, topic) : undefined;
  const queue = isQueue(image, name) ? name : owner;
  // A limit that someone has chosen for this topic applies to jobs too, as in a topic that the queue has created.
  const isLimited = ['retention.ms', 'retention.bytes'].some((key) => Number(configs.get(key)) >= 0);
  if (queue === undefined || isLimited || limitsRetention(policy, name)) return undefined;
  return Math.max(0, finishedOffset(image, log, [queue]));
}
