/**
 * Keeps the default retention from deleting the unfinished jobs of a topic that was not created for its queue, as when
 * a Kafka producer has auto-created it. The queue cannot adopt that topic by itself, because adoption also deletes
 * finished records, which a consumer group may still need.
 */

import { limitsRetention, type TopicPolicy } from '../core/cluster/controller/topics/topic-policy.ts';
import type { MetadataImage, TopicImage } from '../core/cluster/metadata/image.ts';
import { topicConfigOf } from '../core/cluster/metadata/topic-config.ts';
import type { PartitionLog } from '../core/storage/log/partition-log.ts';
import { awaitsAdoptionWithJobs, isQueue, queueOf } from './metadata/queue-topics.ts';
import { finishedOffset } from './share/retention.ts';

/** Returns the offset from which retention must keep a log's records as jobs, if there is one. */
export function unfinishedJobsOffset(
  image: MetadataImage,
  policy: TopicPolicy,
  log: PartitionLog,
): number | undefined {
  const topic = image.topics.get(log.topicId);
  if (!topic || topic.config.queueGroup !== undefined) return undefined;
  const { name } = topic;
  const owner = /\.(high|low)$/.test(name) ? queueOf(image, topic) : undefined;
  // A queue's name alone is no reason for a hold, because nothing would ever end that of an unrelated topic. A topic
  // that others read is probably unrelated too.
  const isMain =
    isQueue(image, name) || (awaitsAdoptionWithJobs(image, name) && !hasOtherReaders(image, topic));
  const queue = isMain ? name : owner;
  if (queue === undefined || hasChosenLimit(image, topic) || limitsRetention(policy, name)) return undefined;
  return Math.max(0, finishedOffset(image, log, [queue]));
}

/**
 * A limit that someone has chosen for a topic applies to jobs too, as in a topic that the queue has created. A mirror
 * also stores the source's default as a config, so a copy's limit counts only if it differs from the default.
 */
function hasChosenLimit(image: MetadataImage, { id, configs }: TopicImage): boolean {
  const defaults = image.mirrorTopics.has(id) ? topicConfigOf(new Map(), image.topicDefaults) : undefined;
  const isChosen = (key: string, defaultValue: number | undefined): boolean =>
    Number(configs.get(key)) >= 0 && Number(configs.get(key)) !== defaultValue;
  return (
    isChosen('retention.ms', defaults?.retentionMs) || isChosen('retention.bytes', defaults?.retentionBytes)
  );
}

const hasOtherReaders = (
  { groupIdsByTopic, shareStates }: MetadataImage,
  { id, name }: TopicImage,
): boolean =>
  Boolean(groupIdsByTopic.get(id)?.size) ||
  [...shareStates].some(([groupId, topics]) => groupId !== name && topics.has(id));
