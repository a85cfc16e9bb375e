/**
 * Records which deleted or lost topics a restored topic continues. A sink identifies a record by its topic id and
 * offset, so it needs the old id to recognize the records that it has already written.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { topicOrigins as originList } from '../../../protocol/messages/topic-origins.ts';
import { int64, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { topics } from './topics.ts';

const records = {
  TopicOrigins: {
    id: 120,
    since: FEATURE_LEVEL.topicOrigins,
    fields: struct({ topicId: uuid(), restoredMs: int64(), origins: originList() }),
  },
};

export type Lineage = Omit<FieldsOf<typeof records, 'TopicOrigins'>, 'topicId'>;

export const topicOrigins = section({
  empty: {
    /** The time of the restore and the origins of each restored topic, keyed by topic id. */
    topicOrigins: persistentMap<string, Lineage>(),
  },
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    TopicOrigins: ({ topicOrigins }, { type, topicId, ...state }) => ({
      topicOrigins: topicOrigins.set(topicId, state),
    }),
    RemoveTopic: ({ topicOrigins }, { topicId }) => ({ topicOrigins: topicOrigins.delete(topicId) }),
  },

  *recordsOf({ topicOrigins }) {
    for (const [topicId, state] of inOrder(topicOrigins)) yield { type: 'TopicOrigins', topicId, ...state };
  },
});
