/**
 * The partitions in which a group has missed tombstones. An entry outlasts the group's lag, because its consumers keep
 * the deleted keys after they have caught up.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { groups } from './groups.ts';
import { topics } from './topics.ts';

const since = FEATURE_LEVEL.missedDeletions;

const records = {
  MissedDeletions: {
    id: 236,
    since,
    fields: struct({
      groupId: string(),
      topicId: uuid(),
      partition: int32(),
      /** The offset after the last tombstone that was removed. */
      offset: int64(),
      /** The time of the first report. */
      timeMs: int64(),
    }),
  },
  ClearMissedDeletions: { id: 237, since, fields: struct({ groupId: string() }) },
};

type Entries = PersistentMap<string, FieldsOf<typeof records, 'MissedDeletions'>>;

export const missedKeyOf = (topicId: string, partition: number): string => `${topicId}/${partition}`;

const withoutGroup = (
  { missedDeletions }: { readonly missedDeletions: PersistentMap<string, Entries> },
  { groupId }: { readonly groupId: string },
) => ({ missedDeletions: missedDeletions.delete(groupId) });

export const missedDeletions = section({
  empty: {
    /** Keyed by group id, and then by `missedKeyOf`. */
    missedDeletions: persistentMap<string, Entries>(),
  },
  records,
  otherRecords: { RemoveGroup: groups.records.RemoveGroup, RemoveTopic: topics.records.RemoveTopic },

  apply: {
    MissedDeletions({ missedDeletions }, { type, ...entry }) {
      const entries: Entries = missedDeletions.get(entry.groupId) ?? persistentMap();
      const key = missedKeyOf(entry.topicId, entry.partition);
      return { missedDeletions: missedDeletions.set(entry.groupId, entries.set(key, entry)) };
    },
    ClearMissedDeletions: withoutGroup,
    RemoveGroup: withoutGroup,
    RemoveTopic({ missedDeletions: before }, { topicId }) {
      let missedDeletions = before;
      for (const [groupId, entries] of before) {
        let left = entries;
        for (const [key, entry] of entries) if (entry.topicId === topicId) left = left.delete(key);
        if (left === entries) continue;
        missedDeletions =
          left.size > 0 ? missedDeletions.set(groupId, left) : missedDeletions.delete(groupId);
      }
      return { missedDeletions };
    },
  },

  *recordsOf({ missedDeletions }) {
    for (const [, entries] of inOrder(missedDeletions))
      for (const [, entry] of inOrder(entries)) yield { type: 'MissedDeletions', ...entry };
  },
});
