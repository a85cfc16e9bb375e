/** The offsets to which partitions were set back. A replica that was down applies them when it returns. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, bool, int32, int64, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { topics } from './topics.ts';

const records = {
  /** Replaces the rewinds of a partition. The same entry begins the leader epoch of the last one. */
  PartitionRewinds: {
    id: 160,
    since: FEATURE_LEVEL.standbys,
    fields: struct({
      topicId: uuid(),
      partition: int32(),
      /** Both the offsets and the epochs ascend. */
      rewinds: array(
        struct({
          /** The records from this offset on are void, unless `leaderEpoch` or a later epoch wrote them. */
          offset: int64(),
          leaderEpoch: int32(),
          /** True if a mirror continues the log, and can therefore supply all of its records again. */
          isCopied: bool(),
        }),
      ),
    }),
  },
};

type Rewinds = FieldsOf<typeof records, 'PartitionRewinds'>['rewinds'];

export const rewinds = section({
  empty: {
    /** Keyed by topic id, and then by partition. */
    rewinds: persistentMap<string, PersistentMap<number, Rewinds>>(),
  },
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    PartitionRewinds(state, { topicId, partition, rewinds }) {
      const ofTopic = state.rewinds.get(topicId) ?? persistentMap<number, Rewinds>();
      return { rewinds: state.rewinds.set(topicId, ofTopic.set(partition, rewinds)) };
    },
    RemoveTopic: ({ rewinds }, { topicId }) => ({ rewinds: rewinds.delete(topicId) }),
  },

  *recordsOf(state) {
    for (const [topicId, ofTopic] of inOrder(state.rewinds))
      for (const [partition, rewinds] of inOrder(ofTopic))
        yield { type: 'PartitionRewinds', topicId, partition, rewinds };
  },
});
