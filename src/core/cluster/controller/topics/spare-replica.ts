/** Warns in the log of changes after which a topic rejects writes as soon as one node fails. */

import { lacksSpareReplica, NO_SPARE_REPLICA } from '../../../protocol/recovery/spare-replica.ts';
import { replicationFactorOf, type TopicImage } from '../../metadata/image.ts';
import type { Draft } from '../draft.ts';

/** Returns the replication factor of the first partition whose writes need all of its replicas, if there is one. */
export function factorWithoutSpare(topic: TopicImage | undefined): number | undefined {
  return topic?.partitions
    .map(replicationFactorOf)
    .find((factor) => lacksSpareReplica(factor, topic.config.minInsyncReplicas));
}

/** Call it after the draft has created the topic, or has changed its `min.insync.replicas`. */
export function warnIfNoSpare(draft: Draft, topicId: string): void {
  const topic = draft.image.topics.get(topicId);
  const replicationFactor = factorWithoutSpare(topic);
  if (replicationFactor) draft.note({ topic: topic?.name, replicationFactor }, NO_SPARE_REPLICA, 'warn');
}
