/**
 * Recognizes the topics of job queues. A queue derives the names of its topics from its own name, so an unrelated
 * topic can have one of them. A topic therefore belongs to a queue only if a config marks it.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { topicConfigOf } from '../../core/cluster/metadata/topic-config.ts';

/** The values that queues have always set on these topics, which have no config of their own as a mark. */
const REPLIES_SEGMENT_MS = '3600000';
const REMOVED_SEGMENT_BYTES = '16777216';

const STATUS_SUFFIX = '.status';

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
  return isQueue(image, group) && !owns(image, group, topic.name);
}

/** True for the status topic of a queue, and for its copy in a mirror. */
export const isStatusTopic = ({ config, configs, isMirrored }: TopicImage): boolean =>
  (isMirrored && configs.has('job.targets') ? topicConfigOf(configs) : config).jobs !== undefined;

/** Returns the main topic of the queue whose status topic has this name, whether or not that exists. */
export function queueOfStatuses(image: MetadataImage, name: string): TopicImage | undefined {
  if (!name.endsWith(STATUS_SUFFIX)) return undefined;
  const queue = name.slice(0, -STATUS_SUFFIX.length);
  return isQueue(image, queue) ? image.topicByName(queue) : undefined;
}

/**
 * Stands for a status topic that its queue has not created yet, which readers see as empty. It has the id of the
 * queue's main topic, so that a reader's position stays valid after the creation, but not in a recreated queue.
 */
export interface AwaitedTopic extends TopicImage {
  readonly isAwaited: true;
}

export function awaitedTopic(image: MetadataImage, name: string): AwaitedTopic | undefined {
  const main = image.topicByName(name) ? undefined : queueOfStatuses(image, name);
  return main && { ...main, name, partitions: main.partitions.slice(0, 1), isAwaited: true };
}

/** The main topic lacks its mark if a Kafka producer created it. */
export const isQueue = (image: MetadataImage, queue: string): boolean =>
  owns(image, queue, queue) || (owns(image, queue, `${queue}.delayed`) && owns(image, queue, `dlq.${queue}`));

function owns(image: MetadataImage, queue: string, name: string): boolean {
  const found = image.topicByName(name);
  return found !== undefined && queueOf(image, found) === queue;
}

/**
 * True if an ordinary topic has the name of a queue that has a status topic, but was never configured. BullMQ leaves
 * this state, and neither writes nor reads that topic, so it does not show whether the topic's records are jobs.
 */
export const awaitsAdoption = (image: MetadataImage, name: string): boolean =>
  owns(image, name, name + STATUS_SUFFIX) && !isQueue(image, name);

/** True if such a topic has received a tracked job. Adding one creates the dead-letter topic, which BullMQ does not. */
export const awaitsAdoptionWithJobs = (image: MetadataImage, name: string): boolean =>
  awaitsAdoption(image, name) && owns(image, name, `dlq.${name}`);
