/**
 * Recognizes the topics of job queues. A queue derives the names of its topics from its own name, so an unrelated
 * topic can have one of them. A topic therefore belongs to a queue only if a config marks it.
 */

import type { MetadataImage, TopicImage } from './image.ts';
import { topicConfigOf } from './topic-config.ts';

/** The values that queues have always set on these topics, which have no config of their own as a mark. */
const REPLIES_SEGMENT_MS = '3600000';
const REMOVED_SEGMENT_BYTES = '16777216';

/** Returns the name of the queue that owns a topic, if there is one. */
export function queueOf(image: MetadataImage, topic: TopicImage): string | undefined {
  const { id, name, configs } = topic;
  // A mirror suspends the effect of the marks, but they still name the owner.
  const config = topic.isMirrored ? topicConfigOf(configs) : topic.config;
  if (config.queueGroup !== undefined) return config.queueGroup;
  const isDeadLetters = name.startsWith('dlq.');
  if (isDeadLetters && config.holdsDeadLetters) return name.slice(4);
  const dot = name.lastIndexOf('.');
  if (dot < 0) return undefined;
  const [stem, suffix] = [name.slice(0, dot), name.slice(dot + 1)];
  if (suffix === 'delayed') return config.delay?.targets.includes(stem) ? stem : undefined;
  // Workers of earlier releases consumed any topic with such a name, and it may still hold their jobs.
  if (suffix === 'high' || suffix === 'low') return image.shareStates.get(stem)?.has(id) ? stem : undefined;
  if (suffix === 'replies' && configs.get('segment.ms') === REPLIES_SEGMENT_MS) return stem;
  if (!isDeadLetters) return configs.get('queue.name');
  if (suffix !== 'removed') return undefined;
  return configs.get('segment.bytes') === REMOVED_SEGMENT_BYTES ? stem.slice(4) : configs.get('queue.name');
}

/** True if a topic has the name of a priority of the queue `group`, but does not belong to that queue. */
export function isForeignPriority(image: MetadataImage, group: string, topic: TopicImage): boolean {
  if (topic.name !== `${group}.high` && topic.name !== `${group}.low`) return false;
  const isOwn = (name: string) => {
    const found = image.topicByName(name);
    return found !== undefined && queueOf(image, found) === group;
  };
  // The main topic lacks its mark if a Kafka producer created it.
  const isQueue = isOwn(group) || (isOwn(`${group}.delayed`) && isOwn(`dlq.${group}`));
  return isQueue && !isOwn(topic.name);
}
