/** The state of the mirrors that copy topics into this cluster. The mirror processes store nothing themselves. */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { type PersistentMap, persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, section } from '../../../core/cluster/metadata/section.ts';
import { groups } from '../../../core/cluster/metadata/sections/groups.ts';
import { topics } from '../../../core/cluster/metadata/sections/topics.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, int64, string, struct, uuid } from '../../../core/protocol/schema.ts';
import {
  MIRROR_STATE,
  mirrorFields,
  mirrorTopicFields,
  sourceEpochFields,
} from '../../protocol/messages/mirror.ts';

const since = FEATURE_LEVEL.mirrors;

const records = {
  Mirror: { id: 131, since, fields: struct(mirrorFields) },
  MirrorTopic: { id: 132, since, fields: struct(mirrorTopicFields) },
  MirrorEpoch: { id: 133, since, fields: struct({ topicId: uuid(), ...sourceEpochFields }) },
  /** The offset that the mirror last sent for each partition, or -1. Any other offset is a consumer's own. */
  MirrorOffsets: {
    id: 134,
    since,
    fields: struct({ groupId: string(), topicId: uuid(), offsets: array(int64()) }),
  },
};

type MirrorTopicImage = FieldsOf<typeof records, 'MirrorTopic'>;
type SourceEpoch = Omit<FieldsOf<typeof records, 'MirrorEpoch'>, 'topicId'>;

const empty = {
  /** Keyed by name. */
  mirrors: persistentMap<string, FieldsOf<typeof records, 'Mirror'>>(),
  /** Keyed by topic id. */
  mirrorTopics: persistentMap<string, MirrorTopicImage>(),
  /** Keyed by topic id, and then by partition. */
  mirrorEpochs: persistentMap<string, PersistentMap<number, SourceEpoch>>(),
  /** Keyed by topic id, and then by group id. */
  mirrorOffsets: persistentMap<string, PersistentMap<string, readonly number[]>>(),
};

const withoutPositions = ({ mirrorEpochs, mirrorOffsets }: typeof empty, topicId: string) => ({
  mirrorEpochs: mirrorEpochs.delete(topicId),
  mirrorOffsets: mirrorOffsets.delete(topicId),
});

/** True for the trace of a promoted topic that was deleted. It keeps the mirror from copying the topic again. */
export const isDeletedCopy = ({ state, endOffsets }: MirrorTopicImage): boolean =>
  state === MIRROR_STATE.promoted && endOffsets.length === 0;

/** A mirror keeps traces only while it has topics to copy, so that a rehearsed promotion can be undone by deletion. */
function withoutTopic(all: typeof empty.mirrorTopics, topicId: string): typeof empty.mirrorTopics {
  const topic = all.get(topicId);
  if (topic?.state !== MIRROR_STATE.promoted) return all.delete(topicId);
  const traced = all.set(topicId, { ...topic, endOffsets: [] });
  return all.find(({ mirror, state }) => mirror === topic.mirror && state !== MIRROR_STATE.promoted)
    ? traced
    : traced.filter((each) => each.mirror !== topic.mirror || !isDeletedCopy(each));
}

export const mirrors = section({
  empty,
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic, RemoveGroup: groups.records.RemoveGroup },

  apply: {
    Mirror: ({ mirrors }, { type, ...mirror }) => ({ mirrors: mirrors.set(mirror.name, mirror) }),
    MirrorTopic: (state, { type, ...topic }) => ({
      mirrorTopics: state.mirrorTopics.set(topic.topicId, topic),
      ...(topic.state === MIRROR_STATE.promoted && withoutPositions(state, topic.topicId)),
    }),
    MirrorEpoch({ mirrorEpochs }, { type, topicId, ...epoch }) {
      const ofTopic = mirrorEpochs.get(topicId) ?? persistentMap();
      return { mirrorEpochs: mirrorEpochs.set(topicId, ofTopic.set(epoch.partition, epoch)) };
    },
    MirrorOffsets({ mirrorOffsets }, { topicId, groupId, offsets }) {
      const ofTopic = mirrorOffsets.get(topicId) ?? persistentMap();
      return { mirrorOffsets: mirrorOffsets.set(topicId, ofTopic.set(groupId, offsets)) };
    },
    RemoveTopic: (state, { topicId }) => ({
      mirrorTopics: withoutTopic(state.mirrorTopics, topicId),
      ...withoutPositions(state, topicId),
    }),
    RemoveGroup({ mirrorOffsets }, { groupId }) {
      let left = mirrorOffsets;
      for (const [topicId, ofTopic] of mirrorOffsets)
        if (ofTopic.has(groupId))
          left = ofTopic.size > 1 ? left.set(topicId, ofTopic.delete(groupId)) : left.delete(topicId);
      return { mirrorOffsets: left };
    },
  },

  *recordsOf({ mirrors, mirrorTopics, mirrorEpochs, mirrorOffsets }) {
    for (const [, mirror] of inOrder(mirrors)) yield { type: 'Mirror', ...mirror };
    for (const [, topic] of inOrder(mirrorTopics)) yield { type: 'MirrorTopic', ...topic };
    for (const [topicId, epochs] of inOrder(mirrorEpochs))
      for (const [, epoch] of inOrder(epochs)) yield { type: 'MirrorEpoch', topicId, ...epoch };
    for (const [topicId, ofTopic] of inOrder(mirrorOffsets))
      for (const [groupId, offsets] of inOrder(ofTopic))
        yield { type: 'MirrorOffsets', topicId, groupId, offsets };
  },
});
