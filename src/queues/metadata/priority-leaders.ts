/**
 * The jobs of one key are in the partitions with one number in a queue's three priority topics. If the queue limits its
 * keys, one node must count them all, so the partitions of the other priorities follow those of the main topic.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { shareConfigOf } from './share-config.ts';

/** True if a share group has a concurrency or rate limit per key. */
export function limitsKeys(image: MetadataImage, groupId: string): boolean {
  const { fairness } = shareConfigOf(image, groupId);
  return fairness !== undefined && (fairness.concurrencyLimit > 0 || fairness.rateLimit !== undefined);
}

/** Returns the topics that follow the main topic of a queue. */
export function followersOf(image: MetadataImage, queue: string): TopicImage[] {
  if (!limitsKeys(image, queue)) return [];
  return ['high', 'low'].flatMap((priority) => {
    const topic = image.topicByName(`${queue}.${priority}`);
    return topic?.config.queueGroup === queue ? topic : [];
  });
}

/** True if a topic follows the main topic of its queue. */
export const isFollower = (image: MetadataImage, { name, config: { queueGroup } }: TopicImage): boolean =>
  queueGroup !== undefined && followersOf(image, queueGroup).some((topic) => topic.name === name);
