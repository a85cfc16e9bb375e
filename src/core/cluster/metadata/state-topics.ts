/**
 * Recognizes the compacted topics whose readers want only the newest state, so that nodes compact them early.
 * No config marks them, because the topics of older clients must benefit too.
 *
 * Captured tables and the outputs of tables are not among them: joins and consistent views read their history.
 */

import { SCHEMAS_TOPIC } from '../../protocol/topics/internal-topics.ts';
import type { MetadataImage, TopicImage } from './image.ts';
import { appOfTopic } from './streams-apps.ts';

const STATE_SUFFIX = /\.(stream-progress|source-state)$/;

export function isStateTopic(image: MetadataImage, topicId: string): boolean {
  const topic = image.topics.get(topicId);
  if (!topic?.config.isCompacted) return false;
  return topic.name === SCHEMAS_TOPIC || STATE_SUFFIX.test(topic.name) || isChangelog(image, topic);
}

/** The name alone proves nothing, because a user's topic may be called `product-changelog`. */
function isChangelog({ groups }: MetadataImage, { name }: TopicImage): boolean {
  const declaresIt = (id: string) =>
    groups.get(id)?.topology?.subtopologies.some(
      ({ stateChangelogTopics, sourceTopics }) =>
        // Kafka Streams can use an input as the changelog of its table.
        stateChangelogTopics.some((each) => each.name === name) && !sourceTopics.includes(name),
    ) ?? false;
  return appOfTopic(name, declaresIt) !== undefined;
}
