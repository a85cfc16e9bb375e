/** Finds the replicated topics for which one disk can acknowledge a write, although nobody has chosen that. */

import { type MetadataImage, replicationFactorOf, type TopicImage } from '../../metadata/image.ts';
import { MIN_INSYNC_REPLICAS, minIsrForReplicas } from '../../metadata/topic-config.ts';
import type { ControllerConfig } from '../config.ts';
import { Draft } from '../draft.ts';
import { applyTopicConfig } from '../partitions/partitions.ts';
import { markInitialMinIsr } from './topic-defaults.ts';

const MIN_ISR = 2;
/** Bounds the size of a log entry. */
const TOPICS_MAX = 200;

/** Returns some of those topics. It omits one that lacks a second in-sync replica, because its writes would stop. */
export function topicsWithoutMinIsr(image: MetadataImage, config: ControllerConfig): TopicImage[] {
  if (config.defaultMinInsyncReplicas === 1 || image.topicDefaults.has(MIN_INSYNC_REPLICAS)) return [];
  const isFrozen = (id: string) => image.freezes.find(({ topics }) => topics.has(id)) !== undefined;
  return [...image.topics.values()]
    .filter(
      ({ id, configs, partitions, restoreId }) =>
        !configs.has(MIN_INSYNC_REPLICAS) &&
        restoreId === undefined &&
        partitions.every(
          (each) =>
            minIsrForReplicas(replicationFactorOf(each)) >= MIN_ISR &&
            each.isr.length >= MIN_ISR &&
            !each.reassignment,
        ) &&
        !isFrozen(id),
    )
    .slice(0, TOPICS_MAX);
}

export function raiseMinIsr(image: MetadataImage, topics: readonly TopicImage[]): Draft {
  const draft = new Draft(image);
  for (const topic of topics) {
    draft.push(
      { type: 'Config', topicId: topic.id, name: MIN_INSYNC_REPLICAS, value: `${MIN_ISR}` },
      ...markInitialMinIsr(image, topic.id, MIN_ISR),
    );
    applyTopicConfig(draft, topic);
    draft.note({ topic: topic.name }, `Raised ${MIN_INSYNC_REPLICAS} of a topic to ${MIN_ISR}`);
  }
  return draft;
}
