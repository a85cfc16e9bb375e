/** What mirrors and standbys add to the cluster metadata. */

import type { MetadataFeature, MetadataImage } from '../../core/cluster/metadata/image.ts';
import { selectsAll } from '../../core/cluster/metadata/name-patterns.ts';
import { resolveTopic } from '../../core/cluster/metadata/resolve-topic.ts';
import { freezes } from '../../core/cluster/metadata/sections/freezes.ts';
import { Fetch, type FetchRequest } from '../../core/protocol/messages/fetch.ts';
import type { Complete } from '../../core/protocol/schema.ts';
import { SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import { MIRROR_STATE } from '../protocol/messages/mirror.ts';
import { checkNotReserved } from './reserved-names.ts';
import { mirrors } from './sections/mirrors.ts';
import { neededByHeldCut, standbyCuts } from './sections/standby-cuts.ts';
import { standbys } from './sections/standbys.ts';

declare module '../../core/cluster/metadata/sections/index.ts' {
  interface FeatureSections {
    readonly mirrors: typeof mirrors;
    readonly standbys: typeof standbys;
    readonly standbyCuts: typeof standbyCuts;
  }
}

export const MIRROR_METADATA: MetadataFeature = {
  added: [{ after: freezes, sections: [mirrors, standbys, standbyCuts] }],
  rules: {
    checkNewName: checkNotReserved,
    inheritedLineage(image, topicId) {
      const copy = image.mirrorTopics.get(topicId);
      return copy && copy.state !== MIRROR_STATE.promoted ? copy.lineage : undefined;
    },
    hasCopies: (image) => image.mirrorTopics.size > 0,
    *topicsAwaitingClients(image) {
      for (const { mirror, topics } of image.standbyCuts.values()) {
        const patterns = image.mirrors.get(mirror)?.topicPatterns;
        // The source of a partial standby redirects no client.
        if (patterns && selectsAll(patterns)) yield* topics.keys();
      }
    },
    // A standby uploads only what its cut holds, except during its first copy.
    uploadEndOffset(image, topicId, partition) {
      const cutMs = image.standbyCuts.get(image.mirrorTopics.get(topicId)?.mirror ?? '')?.timeMs ?? -1;
      return cutMs >= 0 ? neededByHeldCut(image, topicId, partition) : Number.POSITIVE_INFINITY;
    },
    mirrorOf: (image, api, request) =>
      api === Fetch.name
        ? feederOfAll(request.topics as Complete<FetchRequest>['topics'], image)
        : ((request.mirror as string | undefined) ?? image.mirrorTopics.get(String(request.topicId))?.mirror),
  },
};

/**
 * Returns the mirror that feeds all topics of a fetch. A mirror rereads its copies to detect divergence and to end
 * compacted transactions. After a partial promotion, it also compares the promoted schemas with those of the source.
 */
function feederOfAll(topics: Complete<FetchRequest>['topics'], image: MetadataImage): string | undefined {
  if (image.mirrorTopics.size === 0) return undefined;
  let mirror: string | undefined;
  for (const { topicId, topic: name } of topics) {
    const topic = resolveTopic(image, topicId, name);
    const copy = topic && image.mirrorTopics.get(topic.id);
    if (!copy || (copy.state === MIRROR_STATE.promoted && topic.name !== SCHEMAS_TOPIC)) return undefined;
    mirror ??= copy.mirror;
    if (copy.mirror !== mirror) return undefined;
  }
  return mirror;
}
