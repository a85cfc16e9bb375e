/**
 * The virtual topic `__consumer_offsets`, from which Kafka's clients can read committed offsets. It has no
 * log: the commits are part of the metadata image, so every broker can serve them.
 */

import type { MetadataImage } from './image.ts';
import { persistentMap } from './persistent-map.ts';
import { NO_LEADER, type PartitionImage, type TopicImage } from './sections/topics.ts';
import { topicConfigOf } from './topic-config.ts';

export const OFFSETS_TOPIC_NAME = '__consumer_offsets';
/** The fixed topic id of `__consumer_offsets`: the 16 bytes of the text `consumer_offsets`, in base64url. */
export const OFFSETS_TOPIC_ID = 'Y29uc3VtZXJfb2Zmc2V0cw';

const REPLICAS_SHOWN = 3;
const CONFIGS = persistentMap([['cleanup.policy', 'compact']]);
const CONFIG = topicConfigOf(CONFIGS);

/**
 * Returns the metadata of the virtual topic `__consumer_offsets`, or undefined if the feature level does not
 * support it yet. Any broker can serve any of its partitions, so leaders are derived from the broker list
 * instead of elected, and brokers may disagree on them. The leader epoch is therefore -1, which turns off the
 * clients' leader epoch checks.
 */
export function offsetsTopicIn(image: MetadataImage): TopicImage | undefined {
  if (image.offsetsLogEnds.length === 0) return undefined;
  const brokers = image.sortedBrokers();
  const partitions = image.offsetsLogEnds.map((_, partition): PartitionImage => {
    const first = partition % Math.max(1, brokers.length);
    const chosen = [...brokers.slice(first), ...brokers.slice(0, first)].slice(0, REPLICAS_SHOWN);
    const isr = chosen.filter(({ fenced }) => !fenced).map(({ id }) => id);
    return {
      topicId: OFFSETS_TOPIC_ID,
      partition,
      replicas: chosen.map(({ id }) => id),
      isr,
      elr: [],
      leader: isr.find((id) => !image.isDegraded(id)) ?? isr[0] ?? NO_LEADER,
      leaderEpoch: -1,
      partitionEpoch: 0,
      reassignment: null,
    };
  });
  return { id: OFFSETS_TOPIC_ID, name: OFFSETS_TOPIC_NAME, partitions, configs: CONFIGS, config: CONFIG };
}
