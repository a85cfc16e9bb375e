/**
 * Remembers the job topics of deleted queues. The id of a job consists of its topic's name, its partition and its
 * offset, so a new topic of that name must start beyond the old offsets. After a forced promotion, the names that the
 * lost primary has used are unknown, so one floor applies to all.
 */

import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { persistentMap } from '../../../core/cluster/metadata/persistent-map.ts';
import { type FieldsOf, section } from '../../../core/cluster/metadata/section.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { int64, string, struct } from '../../../core/protocol/schema.ts';

const records = {
  /** Sets the first offset of the next job topic of this name. With 0, the name is forgotten. */
  RetiredJobTopic: {
    id: 180,
    since: FEATURE_LEVEL.standbys,
    /** `index` is a metadata index, which orders the names by age. */
    fields: struct({ name: string(), firstOffset: int64(), index: int64() }),
  },
  OffsetFloor: { id: 182, since: FEATURE_LEVEL.standbys, fields: struct({ offset: int64() }) },
};

export const retiredJobTopics = section({
  empty: {
    /** The retired job topics, keyed by topic name. */
    retiredJobTopics: persistentMap<string, FieldsOf<typeof records, 'RetiredJobTopic'>>(),
    /** A lost primary may have issued the offsets below this one in logs that this cluster does not have. */
    offsetFloor: 0,
  },
  records,

  apply: {
    RetiredJobTopic: ({ retiredJobTopics }, { type, ...retired }) => ({
      retiredJobTopics:
        retired.firstOffset > 0
          ? retiredJobTopics.set(retired.name, retired)
          : retiredJobTopics.delete(retired.name),
    }),
    OffsetFloor: (_, { offset }) => ({ offsetFloor: offset }),
  },

  *recordsOf({ retiredJobTopics, offsetFloor }) {
    if (offsetFloor > 0) yield { type: 'OffsetFloor', offset: offsetFloor };
    for (const [, retired] of inOrder(retiredJobTopics)) yield { type: 'RetiredJobTopic', ...retired };
  },
});
