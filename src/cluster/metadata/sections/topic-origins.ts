/**
 * Records which deleted or lost topics a restored topic continues. A sink identifies a record by its topic id and
 * offset, so it needs the old id to recognize the records that it has already written.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { MIRROR_STATE } from '../../../protocol/messages/mirror.ts';
import { topicOrigins as originList } from '../../../protocol/messages/topic-origins.ts';
import { gapsOf, type OffsetGap } from '../../../protocol/recovery/offset-gaps.ts';
import { int64, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import type { mirrors } from './mirrors.ts';
import { topics } from './topics.ts';

const records = {
  TopicOrigins: {
    id: 120,
    since: FEATURE_LEVEL.topicOrigins,
    fields: struct({ topicId: uuid(), restoredMs: int64(), origins: originList() }),
  },
};

type Lineage = Omit<FieldsOf<typeof records, 'TopicOrigins'>, 'topicId'>;

const NO_LINEAGE: Lineage = { restoredMs: 0, origins: [] };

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

/** Returns what a topic continues. A copy that is not promoted yet continues what its source does. */
export function lineageOf(image: typeof topicOrigins.empty & typeof mirrors.empty, topicId: string): Lineage {
  const copy = image.mirrorTopics.get(topicId);
  if (copy && copy.state !== MIRROR_STATE.promoted) return copy.lineage;
  return image.topicOrigins.get(topicId) ?? NO_LINEAGE;
}

/** Returns the offsets that a partition has skipped, or undefined if there are none. */
export function gapsIn(
  image: Parameters<typeof lineageOf>[0],
  topicId: string,
  partition: number,
): OffsetGap[] | undefined {
  const { origins } = lineageOf(image, topicId);
  const gaps = origins.length > 0 ? gapsOf(origins, partition) : undefined;
  return gaps?.length ? gaps : undefined;
}
