/** What queues add to the cluster metadata. */

import type { MetadataFeature, MetadataImage } from '../../core/cluster/metadata/image.ts';
import { groupConfigs } from '../../core/cluster/metadata/sections/group-configs.ts';
import { topicOrigins } from '../../core/cluster/metadata/sections/topic-origins.ts';
import type { TopicImage } from '../../core/cluster/metadata/sections/topics.ts';
import { linksQueues, preparesQueue } from './additions.ts';
import { retireOffsets, skipLostOffsets, skipUsedOffsets } from './job-offsets.ts';
import { isFollower } from './priority-leaders.ts';
import { isQueue, queueOf } from './queue-topics.ts';
import { keyUsage } from './sections/key-usage.ts';
import { queueLimiters } from './sections/queue-limiters.ts';
import { retiredJobTopics } from './sections/retired-job-topics.ts';
import { shareState } from './sections/share-state.ts';
import { ownerValuesOf, shareConfigOf } from './share-config.ts';
import { checkConfigs, checkPartitions, delayDefaultsFor, hasDelayTargets } from './topic-rules.ts';

declare module '../../core/cluster/metadata/sections/index.ts' {
  interface FeatureSections {
    readonly retiredJobTopics: typeof retiredJobTopics;
    readonly shareState: typeof shareState;
    readonly keyUsage: typeof keyUsage;
    readonly queueLimiters: typeof queueLimiters;
  }
}

export const QUEUE_METADATA: MetadataFeature = {
  added: [
    { after: topicOrigins, sections: [retiredJobTopics] },
    { after: groupConfigs, sections: [shareState, keyUsage, queueLimiters] },
  ],
  rules: {
    ownerOf: queueOf,
    isOwner: isQueue,
    placesLeaders: isFollower,
    impliedConfigs: delayDefaultsFor,
    checkConfigs,
    defaultPartitions: (configs) => (hasDelayTargets(configs) ? 1 : undefined),
    checkPartitions,
    afterNewTopic: skipUsedOffsets,
    beforeNewPartitions: skipLostOffsets,
    beforeTopicRemoval: (image, topic) => retireOffsets(image, [topic]),
    beforeGroupRemoval: (image, groupIds) =>
      retireOffsets(
        image,
        groupIds.flatMap((groupId) => jobTopicsOf(image, groupId)),
      ),
    // Without fairness, no leader would ever expire the postponements and intervals of the keys.
    afterGroupConfigs: (image, groupId) =>
      image.keyUsages.has(groupId) && !shareConfigOf(image, groupId).fairness
        ? [
            {
              type: 'ShareKeyUsage',
              groupId,
              keys: [],
              expiry: { nowMs: Number.MAX_SAFE_INTEGER, intervalMs: 0 },
            },
          ]
        : [],
    keepsGroup: (image, groupId) => image.shareStates.has(groupId),
    sharedTopicsOf: (image, groupId) => image.shareStates.get(groupId)?.keys() ?? [],
    usesSessionAge: (image) => image.sharePartitionCount > 0,
    groupConfigFallbacks: ownerValuesOf,
    progressTopicOf: (record) =>
      record.type === 'SharePartition' || record.type === 'RemoveSharePartitions'
        ? record.topicId
        : undefined,
    preparesAddition: (image, api, request) => preparesQueue(api, request, image),
    onlyLinksTopics: linksQueues,
  },
};

/** Returns the topics of a queue in which its group has progress. */
const jobTopicsOf = (image: MetadataImage, groupId: string): TopicImage[] =>
  [...(image.shareStates.get(groupId)?.keys() ?? [])].sort().flatMap((topicId) => {
    const topic = image.topics.get(topicId);
    return topic?.config.queueGroup === groupId ? topic : [];
  });
