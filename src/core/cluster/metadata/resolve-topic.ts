import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import type { MetadataImage, TopicImage } from './image.ts';
import { OFFSETS_TOPIC_ID, OFFSETS_TOPIC_NAME, offsetsTopicIn } from './offsets-topic.ts';
import { isNamed } from './sections/topics.ts';

/** Finds a topic by id, or by name if the id is zero. Includes the virtual topic `__consumer_offsets`. */
export function resolveTopic(image: MetadataImage, topicId: string, name: string): TopicImage | undefined {
  if (topicId === OFFSETS_TOPIC_ID || (topicId === ZERO_UUID && name === OFFSETS_TOPIC_NAME))
    return offsetsTopicIn(image);
  return topicId === ZERO_UUID ? image.topicByName(name) : image.topics.get(topicId);
}

/** Returns the topics that clients can see, including the virtual topic `__consumer_offsets`. */
export function allTopics(image: MetadataImage): TopicImage[] {
  const offsetsTopic = offsetsTopicIn(image);
  const topics = image.sortedTopics().filter(isNamed);
  return offsetsTopic ? [offsetsTopic, ...topics] : topics;
}

/**
 * Returns the error code for a missing topic, which depends on whether the request used a topic id or a name.
 */
export function unknownTopic(topicId: string): 'UNKNOWN_TOPIC_ID' | 'UNKNOWN_TOPIC_OR_PARTITION' {
  return topicId === ZERO_UUID ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'UNKNOWN_TOPIC_ID';
}

/** Groups a request's partitions by topic, merging topics that are listed more than once. */
export function partitionsByTopic(
  named: readonly (readonly [topic: string, partitions: readonly number[]])[],
): ReadonlyMap<string, ReadonlySet<number>> {
  const byTopic = new Map<string, Set<number>>();
  for (const [topic, partitions] of named) {
    const known = byTopic.get(topic) ?? new Set();
    for (const partition of partitions) known.add(partition);
    byTopic.set(topic, known);
  }
  return byTopic;
}
